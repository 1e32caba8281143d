package readindex

import (
	"testing"
	"time"
)

func TestOnlyALastingDelayMakesANodeDistant(t *testing.T) {
	var d Distance
	start := time.Unix(1, 0)
	for _, step := range []struct {
		at, took time.Duration
		distant  bool
	}{
		{0, 100 * time.Microsecond, false},
		{time.Second, 10 * time.Millisecond, false}, // a busy processor
		{distanceWindow, 10 * time.Millisecond, false},
		{2 * distanceWindow, 10 * time.Millisecond, true},
		{2*distanceWindow + time.Second, 100 * time.Microsecond, false},
	} {
		d.Observe(start.Add(step.at), step.took)
		if _, distant := d.Interval(); distant != step.distant {
			t.Errorf("after a round trip of %v at %v: distant is %t", step.took, step.at, distant)
		}
	}
}
