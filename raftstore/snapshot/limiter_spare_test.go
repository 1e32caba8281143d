package snapshot

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOtherTransfersYieldToASnapshot(t *testing.T) {
	for _, rate := range []int64{64 << 10, 4 << 20, 32 << 20, DefaultRate} {
		yieldToSnapshot(t, rate)
	}
}

func yieldToSnapshot(t *testing.T, rate int64) {
	synctest.Test(t, func(t *testing.T) {
		const seconds = 10
		l := NewLimiter(rate)
		ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
		defer cancel()
		go func() {
			for snapshot := l.begin(Route{}, 0); snapshot.wait(ctx, maxPiece) == nil; {
			}
		}()
		sent := 0
		for n, err := 0, error(nil); err == nil; n, err = l.TakeSpare(ctx, 2*maxPiece) {
			sent += n
		}
		time.Sleep(time.Second)
		if share := float64(sent) / float64(rate*seconds); share < 0.01 || share > 0.05 {
			t.Errorf("the other transfer got %.1f %% of %d bytes per second", 100*share, rate)
		}
	})
}
