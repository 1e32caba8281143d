package snapshot

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOtherTransfersYieldToASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 32 << 20, 10
		l := NewLimiter(rate)
		ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
		defer cancel()
		go func() {
			for l.wait(ctx, maxPiece) == nil {
			}
		}()
		sent := 0
		for n, err := 0, error(nil); err == nil; n, err = l.TakeSpare(ctx, 2*maxPiece) {
			sent += n
		}
		time.Sleep(time.Second)
		if share := float64(sent) / (rate * seconds); share < 0.01 || share > 0.05 {
			t.Errorf("the other transfer got %.1f %% of the rate", 100*share)
		}
	})
}
