package stalls

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// slowBound is how long a slow node may delay calls.
const slowBound = 30 * time.Second

var slowFaults = []fault{
	{name: "slow CPU", inject: func(c *cluster) { c.victim.Throttle(160*time.Millisecond, 200*time.Millisecond) }},
	{name: "slow disk", inject: func(c *cluster) { c.victim.SlowLog(100 * time.Millisecond) }},
}

// longestCalls runs all callers for some time. They make too few calls for a percentile.
func longestCalls(t *testing.T, callers []*caller) []time.Duration {
	longest := make([]time.Duration, len(callers))
	var running sync.WaitGroup
	for i, k := range callers {
		running.Go(func() {
			for _, o := range k.run(1500 * time.Millisecond) {
				if o.err != nil {
					t.Errorf("%s, deadline %v: %v", k.name, k.deadline, o.err)
				}
				longest[i] = max(longest[i], o.took())
			}
		})
	}
	running.Wait()
	return longest
}

func TestEveryCallRecoversFromASlowNode(t *testing.T) {
	for i, l := range layouts {
		for j, f := range slowFaults {
			t.Run(fmt.Sprint(l, "/", f.name), func(t *testing.T) {
				if i+j > 0 {
					testtier.Require(t, testtier.Soak)
				}
				synctest.Test(t, func(t *testing.T) {
					c := start(t, l)
					callers := newCallers(c, rand.New(rand.NewPCG(*seed, 0)), rows(), []time.Duration{longDeadline})
					healthy := longestCalls(t, callers)
					f.inject(c)
					writer := &caller{deadline: longDeadline, call: using(put)(c, "")}
					until := time.Now().Add(slowBound)
					writer.run(slowBound - 5*time.Second)
					longestCalls(t, callers) // the clients learn of the new leaders
					time.Sleep(time.Until(until))
					for i, longest := range longestCalls(t, callers) {
						k := callers[i]
						if longest > 2*max(healthy[i], k.rarely)+k.overhead && !k.asksAll {
							t.Errorf("%s: a call took %v, against %v when healthy", k.name, longest, healthy[i])
						} else if testing.Verbose() {
							t.Logf("%-36s healthy %-12v now %v", k.name, healthy[i], longest)
						}
					}
				})
			})
		}
	}
}
