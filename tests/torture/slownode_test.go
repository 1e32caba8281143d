package torture

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/tests/fault"
)

func TestASlowNodeIsInjectedOnlyOnRequest(t *testing.T) {
	for list, want := range map[string]bool{"": false, "kill,slow node": true} {
		kinds, err := ParseFaults(list)
		if err != nil {
			t.Fatal(err)
		}
		o := Options{Nodes: 3, Duration: time.Hour, Dir: "run", Faults: kinds}
		if err := o.Validate(); err != nil {
			t.Fatal(err)
		}
		if p := drawPlan(o); p.has(fault.SlowNode) != want {
			t.Errorf("--faults %q: a slow node is planned: %v, want %v", list, !want, want)
		}
	}
}

func TestASlowNodeKeepsItsCycleAndIsLeftRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var pauses, resumes []int64
		record := func(times *[]int64) func() error {
			return func() error {
				*times = append(*times, time.Since(began).Milliseconds())
				time.Sleep(5 * time.Millisecond)
				return nil
			}
		}
		end := fault.Stutter(t.Context(), record(&pauses), record(&resumes))
		time.Sleep(450 * time.Millisecond)
		if err := end(); err != nil || !slices.Equal(pauses, []int64{0, 200, 400}) || !slices.Equal(resumes, []int64{160, 360, 450}) {
			t.Errorf("paused at %v ms and resumed at %v ms: %v", pauses, resumes, err)
		}
	})
}
