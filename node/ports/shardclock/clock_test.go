package shardclock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestTheLatestReadingCorrectsTheOwnClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead time.Duration // of the shard
		var answers bool
		asked := 0
		c := New(clock.NewVirtual(), func() uint64 {
			if asked++; !answers {
				return 0
			}
			return uint64(time.Now().Add(ahead).UnixMicro())
		})
		for i, step := range []struct {
			name        string
			answers     bool
			ahead, want time.Duration
		}{
			{"no leader has ever answered", false, time.Hour, 0},
			{"the clocks agree", true, tolerance, 0},
			{"the own clock is behind", true, time.Hour, time.Hour},
			{"the own clock is ahead", true, -time.Hour, -time.Hour},
			{"no leader answers any more", false, 0, -time.Hour},
		} {
			ahead, answers = step.ahead, step.answers
			for range 2 {
				if got := time.Until(c.Now()); got != step.want || asked != i+1 {
					t.Errorf("%s: %v ahead after %d questions, want %v after %d", step.name, got, asked, step.want, i+1)
				}
				time.Sleep(maxAge / 2)
			}
		}
	})
}
