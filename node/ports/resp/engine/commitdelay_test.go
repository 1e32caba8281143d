package engine

import (
	"testing"
	"time"
)

func TestTheCommitDelayIsBounded(t *testing.T) {
	const ms, served = time.Millisecond, 16
	ended := time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		took, since time.Duration
		pending     int
		want        time.Duration
	}{
		"the first script of a round": {20 * ms, ms, 1, 4 * ms},
		"after a stalled commit":      {time.Second, 0, 1, maxCommitDelay},
		"after a quick commit":        {4 * ms, 0, 1, 0},
		"after a pause":               {20 * ms, 6 * ms, 1, 0},
		"a whole pipeline":            {20 * ms, 0, served, 0},
	} {
		delay := delayAfter(served, ended.Add(-tc.took), ended)
		if got := delay.wait(tc.pending, ended.Add(tc.since)); got != tc.want {
			t.Errorf("%s: the delay is %v, want %v", name, got, tc.want)
		}
	}
}
