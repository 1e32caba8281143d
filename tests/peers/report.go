package main

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// figure picks one number from a result.
type figure func(result) float64

func perSecond(r result) float64 { return r.PerSecond }
func p50(r result) float64       { return r.P50 }
func p99(r result) float64       { return r.P99 }
func serverCPU(r result) float64 { return r.ServerCPU }
func clientCPU(r result) float64 { return r.ClientCPU }

// named picks one of a result's Figures.
func named(name string) figure { return func(r result) float64 { return r.Figures[name] } }

// total is the sum over all rounds, for events that a median could hide.
func (r row) total(of figure) (sum float64) {
	for _, round := range r.Rounds {
		sum += of(round)
	}
	return sum
}

func (r row) median(of figure) float64 {
	var values []float64
	for _, round := range r.Rounds {
		values = append(values, of(round))
	}
	return median(values)
}

// ratio is the median of the per-round ratios to base, or a dash if there is none.
func (r row) ratio(base row, of figure) string {
	var ratios []float64
	for i := range min(len(r.Rounds), len(base.Rounds)) {
		if b := of(base.Rounds[i]); b > 0 {
			ratios = append(ratios, of(r.Rounds[i])/b)
		}
	}
	if len(ratios) == 0 || base.Error != "" {
		return "-"
	}
	return fmt.Sprintf("%.2f", median(ratios))
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func printHeader(columns ...string) {
	printCells(columns...)
	fmt.Println(strings.Repeat("|---", len(columns)) + "|")
}

func printCells(cells ...string) { fmt.Println("| " + strings.Join(cells, " | ") + " |") }

// print prints the row's labels and then its figures, or why it has none.
func (r row) print(figures ...string) {
	r.printAs([]string{r.Load + ", " + string(r.Distribution), r.Shape, r.System}, figures...)
}

// printAs is print with other labels.
func (r row) printAs(labels []string, figures ...string) {
	if r.Error != "" {
		clear(figures)
		figures[0] = fmt.Sprintf("failed: %.80s", strings.NewReplacer("\n", "; ", "|", "/").Replace(r.Error))
	}
	printCells(append(labels, figures...)...)
}

func (o *options) printConditions(fleet []*contender) {
	fmt.Printf("%d processors, %s, values of %d bytes, TLS %v, medians of %d rounds of %s\n\n",
		runtime.NumCPU(), runtime.Version(), o.ValueSize, o.TLS, o.Rounds, o.Duration)
	if o.Delay > 0 {
		fmt.Printf("A round trip (RTT) takes %v on an idle connection.\n\n", o.RoundTrip.Round(10*time.Microsecond))
	}
	for _, c := range fleet {
		fmt.Printf("- %s: %s\n", c.name, strings.TrimSuffix(fmt.Sprintf("%d keys, %s", c.keys, c.version), ", "))
	}
}

// printUnsettled says how many measurements may have shared the machine with background work.
func printUnsettled(rows []row) {
	var all, busy int
	for _, r := range rows {
		for _, round := range r.Rounds {
			if all++; !round.Settled {
				busy++
			}
		}
	}
	if busy > 0 {
		fmt.Printf("\n%d of %d measurements began before all servers were idle; see -settle.\n", busy, all)
	}
}

// writeJSON saves results with their conditions, unless path is empty.
func writeJSON(path string, settings, results any) error {
	if path == "" {
		return nil
	}
	text, err := json.MarshalIndent(map[string]any{
		"processors": runtime.NumCPU(), "go": runtime.Version(), "settings": settings, "results": results,
	}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func printCosts(rows []row, load, unit string, of figure) {
	for i, r := range rows {
		cells := []string{fmt.Sprintf("%.1f %s", r.median(of), unit), "-", "-"}
		if i > 0 {
			cells[1], cells[2] = spread(perRound(r, rows[0], of, quotient)), spread(perRound(r, rows[i-1], of, quotient))
		}
		r.printAs([]string{load, r.System}, cells...)
	}
}

// perRound compares a figure of r with that of base in each round that both completed.
func perRound(r, base row, of figure, compare func(a, b float64) float64) (values []float64) {
	for i := range min(len(r.Rounds), len(base.Rounds)) {
		values = append(values, compare(of(r.Rounds[i]), of(base.Rounds[i])))
	}
	return values
}

func quotient(a, b float64) float64 { return a / b }

// spread formats the median and the range of values, or a dash if there are none.
func spread(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.3f (%.2f to %.2f)", median(values), slices.Min(values), slices.Max(values))
}
