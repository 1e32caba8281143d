package contract

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	benchRounds   = flag.Int("contract.bench-rounds", 0, "how often each benchmark is measured; 0 skips them")
	benchDuration = flag.Duration("contract.bench-duration", time.Second, "length of one measurement; those of busy ranges take twice as long")
)

// callers repeat a call, each time with a new number.
type callers struct {
	count int
	every time.Duration // from one call of a caller to its next, or 0 for back to back
	call  func(n int) error
}

// tally is what callers have achieved in one measurement.
type tally struct {
	rate     float64 // of successful calls per second, until the last call has returned
	slowest  time.Duration
	failures []error
}

// run begins calls until the context ends. It interrupts none, so that starved calls are measured.
func (c callers) run(ctx context.Context) (sum tally) {
	var all sync.WaitGroup
	var calls atomic.Int64
	each, began := make([]tally, c.count), time.Now()
	for i := range each {
		all.Go(func() {
			for next := began.Add(c.every / 2); ctx.Err() == nil; next = next.Add(c.every) {
				if c.every > 0 && !harness.Pause(ctx, time.Until(next)) {
					return
				}
				sent := time.Now()
				if err := c.call(int(calls.Add(1))); err != nil {
					each[i].failures = append(each[i].failures, err)
				}
				each[i].slowest = max(each[i].slowest, time.Since(sent))
			}
		})
	}
	all.Wait()
	sum = summarize(each)
	sum.rate = float64(int(calls.Load())-len(sum.failures)) / time.Since(began).Seconds()
	return sum
}

// summarize returns the median rate, the slowest call and all failures.
func summarize(tallies []tally) (sum tally) {
	var rates []float64
	for _, t := range tallies {
		rates = append(rates, t.rate)
		sum.slowest, sum.failures = max(sum.slowest, t.slowest), append(sum.failures, t.failures...)
	}
	sum.rate = median(rates)
	return sum
}

func median(values []float64) float64 {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func (t tally) String() string {
	return fmt.Sprintf("%.0f\t%v\t%d", t.rate, t.slowest.Round(time.Millisecond), len(t.failures))
}

// variant is one row of a comparison. Its setup gets an unused key prefix for each measurement, and
// returns the measured callers and any rivals that run beside them.
type variant struct {
	name  string
	setup func(prefix string) (measured, rivals callers)
}

// measure keeps the measured callers running until the last rival has returned. A starved rival
// would otherwise succeed just because the load has ended.
func (v variant) measure(ctx context.Context, prefix string, d time.Duration) (ofMeasured, ofRivals tally) {
	measured, rivals := v.setup(prefix)
	timed, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if rivals.count == 0 {
		return measured.run(timed), tally{}
	}
	extended, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { ofMeasured = measured.run(extended) })
	ofRivals = rivals.run(timed)
	stop()
	running.Wait()
	return ofMeasured, ofRivals
}

// compare measures all variants in each round, in alternating order, and prints a table. A ratio is
// the median over the rounds of a variant's rate divided by that of the first variant.
func compare(t *testing.T, tag string, d time.Duration, variants ...variant) {
	measured, rivals := make([][]tally, len(variants)), make([][]tally, len(variants))
	for round := range *benchRounds {
		order := slices.All(variants)
		if round%2 == 1 {
			order = slices.Backward(variants)
		}
		for i, v := range order {
			m, r := v.measure(t.Context(), fmt.Sprintf("%s%s/%d.%d/", tag, t.Name(), round, i), d)
			measured[i], rivals[i] = append(measured[i], m), append(rivals[i], r)
		}
	}
	table := tabwriter.NewWriter(t.Output(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\tratio (range)\tcalls/s\tslowest\tfailed\trivals: calls/s\tslowest\tfailed")
	for i, v := range variants {
		var ratios []float64
		for round, m := range measured[i] {
			ratios = append(ratios, m.rate/measured[0][round].rate)
		}
		m, r := summarize(measured[i]), summarize(rivals[i])
		fmt.Fprintf(table, "%s\t%.2f (%.2f-%.2f)\t%v\t%v\n", v.name, median(ratios), slices.Min(ratios), slices.Max(ratios), m, r)
		if failures := slices.Concat(m.failures, r.failures); len(failures) > 0 {
			t.Errorf("%s: %d calls failed, for example: %v", v.name, len(failures), failures[0])
		}
	}
	harness.Check(t, table.Flush())
}
