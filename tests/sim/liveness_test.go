package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// While one node stays faulty, the others serve every client, expire keys, repair shards and reclaim
// space, also with full disks, a slow follower or a hot key.
func TestP11_Liveness(t *testing.T) {
	longest := make(Waits)
	runs := eachSeed(t, func(t *testing.T, seed uint64) { longest.add(runPlan(t, newLivenessPlan(seed)).Waits) })
	for _, what := range slices.Sorted(maps.Keys(longest)) {
		summarize(t, "%10v at most for %s", longest[what], what)
	}
	for _, what := range []string{"the repair", "the buildup of a backlog"} { // the other demands are unconditional
		if _, met := longest[what]; !met && runs >= manyScenarios {
			t.Errorf("%d scenarios never included %s", runs, what)
		}
	}
}

func TestOneStarvedClientIsAViolation(t *testing.T) {
	for name, starve := range map[string]func(context.Context) error{
		"never answered": func(ctx context.Context) error { return clock.Sleep(ctx, forever) },
		"answered late":  func(context.Context) error { return clock.Sleep(context.Background(), requestBound+1) },
		"refused":        func(context.Context) error { return errors.New("try again") },
	} {
		inBubble(t, func(t *testing.T) {
			p := newProgressChecker()
			defer p.start(8, func(running context.Context, _ int) {
				p.repeat(running, "the others", time.Second, func(context.Context) error { return nil })
			})()
			if !p.rest(time.Minute) {
				t.Fatal(p.violation())
			}
			if p.demand(name, requestBound, starve) || p.violation() == nil {
				t.Errorf("a request that is %s passes", name)
			}
		})
	}
}
