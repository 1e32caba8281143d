package main

import (
	"fmt"
	"slices"
	"time"
)

// The ports are the columns of the table.
const (
	viaEtcd  = "etcd"
	viaGo    = "Go client"
	viaHTTP  = "HTTP"
	viaRedis = "Redis"
)

var stallColumns = []string{viaEtcd, viaGo, viaHTTP, viaRedis}

// stallResults has the outcomes of one kind of fault by port. A port that failed has nil.
type stallResults map[string][]outcome

// fail discards a system's outcomes, because they lack the worst one.
func (r stallResults) fail(system string) {
	if system == "etcd" {
		r[viaEtcd] = nil
	} else {
		r[viaGo], r[viaHTTP], r[viaRedis] = nil, nil, nil
	}
}

func (r stallResults) row(fault, figure string, cell func(port string) string) []string {
	cells := []string{fault, figure}
	for _, port := range stallColumns {
		switch outcomes, measured := r[port]; {
		case !measured:
			cells = append(cells, "-")
		case outcomes == nil:
			cells = append(cells, "failed")
		default:
			cells = append(cells, cell(port))
		}
	}
	return cells
}

func (r stallResults) stallRow(fault, figure string, of func([]float64) float64) []string {
	seconds := func(port string) float64 {
		var stalls []float64
		for _, o := range r[port] {
			stalls = append(stalls, o.stall().Seconds())
		}
		return of(stalls)
	}
	return r.row(fault, figure, func(port string) string {
		if port == viaEtcd || r[viaEtcd] == nil {
			return fmt.Sprintf("%.2f s", seconds(port))
		}
		return fmt.Sprintf("%.2f s (%.2f)", seconds(port), seconds(port)/seconds(viaEtcd))
	})
}

func (b *stallBench) rows(f nodeFault, r stallResults) [][]string {
	if !f.slow {
		return [][]string{
			r.stallRow(f.title, fmt.Sprint("Median stall of ", b.times(f)), median),
			r.stallRow("", "Longest stall", slices.Max),
		}
	}
	return [][]string{
		r.row(f.title, "Healthy p99", func(port string) string {
			return fmt.Sprintf("%.1f ms", micros(r[port][0].healthyP99())/1e3)
		}),
		r.row("", fmt.Sprintf("p99 after %g s", b.slowFor.Seconds()), func(port string) string {
			healthy, late := micros(r[port][0].healthyP99()), micros(r[port][0].p99(b.slowFor))
			return fmt.Sprintf("%.1f ms (%.1f)", late/1e3, late/healthy)
		}),
		r.row("", "Back within twice after", func(port string) string {
			if after, ok := r[port][0].recovery(b.slowFor); ok {
				return fmt.Sprintf("%g s", after.Seconds())
			}
			return fmt.Sprintf("over %g s", b.slowFor.Seconds())
		}),
	}
}

func printStalls(rows [][]string) {
	fmt.Print("\nIn parentheses is a stall's ratio to etcd's, or a percentile's ratio to its healthy value.\n\n")
	printHeader(append([]string{"Fault of a leader", "Figure"}, stallColumns...)...)
	for _, cells := range rows {
		printCells(cells...)
	}
}

// details describes one outcome for -v.
func (b *stallBench) details(f nodeFault, o outcome) string {
	var stalls, percentiles []int64
	for _, t := range o.traces {
		stalls = append(stalls, t.stall(o.fault).Milliseconds())
	}
	text := fmt.Sprintf("%5d ms, by key %v, %d failed attempts", o.stall().Milliseconds(), stalls, o.failedAttempts())
	if !f.slow {
		return text
	}
	for after := time.Duration(0); after <= b.slowFor; after += time.Second {
		percentiles = append(percentiles, o.p99(after).Milliseconds())
	}
	return fmt.Sprintf("%s, p99 from each second %v", text, percentiles)
}
