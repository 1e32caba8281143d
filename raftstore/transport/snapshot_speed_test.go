package transport

import (
	"testing"
	"time"
)

func TestTheSpeedOfASnapshotForgetsEarlierAttemptsAndWaits(t *testing.T) {
	var speed snapshotSpeed
	now, sent := time.Unix(0, 0), uint64(1<<30) // it is resumed
	speed.note(now, sent)
	for _, rate := range []uint64{100, 5000} {
		for range 2 * speedSpan / time.Second {
			now = now.Add(time.Second)
			sent += rate
			speed.note(now, sent)
		}
		if got := speed.perSecond(now, sent); got != rate {
			t.Errorf("the speed is %d, want %d", got, rate)
		}
	}
}
