//go:build unix

package apps

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

var (
	before   = flag.String("apps.before", "", "the absolute path of another kvnode for TestBullMQRates to measure")
	duration = flag.Duration("apps.duration", 3*time.Second, "how long TestBullMQRates adds jobs, and at most how long it completes them")

	bullMQRates = application{"BullMQ", "node", "bullmq_rates.js", ""}
)

// rateCase says which prefix a queue has, and to which nodes its clients connect: the leader of its list
// of waiting jobs, a follower of that list, or all nodes.
type rateCase struct{ name, prefix, clients string }

var rateCases = []rateCase{
	{"tag-leader", "{bull}", "leader"}, {"tag-follower", "{bull}", "follower"}, {"tag-all", "{bull}", "all"},
	{"default-leader", "bull", "leader"}, {"default-follower", "bull", "follower"}, {"default-all", "bull", "all"},
}

// rates has the jobs per second of each round.
type rates map[series][]float64

type series struct{ store, rateCase, action string }

// TestBullMQRates alternates between the stores, so that a change in the machine's speed affects all.
func TestBullMQRates(t *testing.T) {
	r := make(rates)
	for range *rounds {
		t.Run("Redis", func(t *testing.T) {
			address := testbed.StartDurableRedis(t).Address
			r.measure(t, "Redis", slices.Repeat([]string{address}, *nodes), func(string) (string, string) { return address, address })
		})
		onRingfort := func(store, kvnode string) {
			t.Run(store, func(t *testing.T) {
				c := startRingfort(t, kvnode)
				r.measure(t, store, c.PlainPorts(), c.PlainPortsFor)
			})
		}
		onRingfort("Ringfort", "")
		if *before != "" {
			onRingfort("Before", *before)
		}
	}
	r.print()
}

func (r rates) measure(t *testing.T, store string, all []string, locate func(key string) (leader, follower string)) {
	for _, c := range rateCases {
		t.Run(c.name, func(t *testing.T) {
			leader, follower := locate(c.prefix + ":" + c.name + ":wait")
			added, completed := c.measure(t, map[string][]string{"leader": {leader}, "follower": {follower}, "all": all}[c.clients])
			t.Logf("%.0f jobs added and %.0f completed per second", added, completed)
			r.add(series{store, c.name, "added"}, added)
			r.add(series{store, c.name, "completed"}, completed)
		})
	}
}

func (c rateCase) measure(t *testing.T, addresses []string) (added, completed float64) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout+3**duration)
	defer cancel()
	p := bullMQRates.prepare(ctx, t, c.name, addresses[0])
	p.Args = slices.Concat(p.Args, []string{c.prefix, fmt.Sprint(duration.Milliseconds())}, addresses)
	var result strings.Builder
	p.Stdout = &result
	harness.Check(t, p.start().Wait())
	if errors := p.output(); len(errors) > 0 {
		t.Logf("the clients reported errors:\n%.1000s", errors)
	}
	_, err := fmt.Sscan(result.String(), &added, &completed)
	harness.Check(t, err)
	return added, completed
}

func (r rates) add(s series, rate float64) { r[s] = append(r[s], rate) }

func (r rates) print() {
	fmt.Printf("\nBullMQ's jobs per second on %d nodes with a delay of %v, as medians of %d rounds:\n\n", *nodes, *delay, *rounds)
	fmt.Print("| Case | Jobs | Ringfort | Redis | Ratio | Before | Ratio |\n|---|---|---|---|---|---|---|\n")
	for _, c := range rateCases {
		for _, action := range []string{"added", "completed"} {
			ours := r[series{"Ringfort", c.name, action}]
			if ours == nil {
				continue
			}
			fmt.Printf("| %s | %s | %.0f |", c.name, action, median(ours))
			for _, store := range []string{"Redis", "Before"} {
				if theirs := r[series{store, c.name, action}]; theirs != nil {
					fmt.Printf(" %.0f | %.3f |", median(theirs), median(ours)/median(theirs))
				} else {
					fmt.Print(" | |")
				}
			}
			fmt.Println()
		}
	}
}

func median(samples []float64) float64 {
	sorted := slices.Sorted(slices.Values(samples))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
