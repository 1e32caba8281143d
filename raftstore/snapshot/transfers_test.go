package snapshot

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// sending is a transfer that builds each piece in some time.
type sending struct {
	repair bool
	left   int64
	build  time.Duration
}

// sendAll returns what each transfer achieves, as a multiple of the default rate.
func sendAll(t *testing.T, elastic bool, speedup float64, transfers ...sending) []float64 {
	const length = 10 * time.Second
	shares := make([]float64, len(transfers))
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(DefaultRate)
		l.SetElastic(elastic)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for i, s := range transfers {
			transfer := l.begin(Route{Group: uint64(i)}, s.left)
			l.SetRepair(uint64(i), s.repair)
			running.Go(func() {
				defer transfer.end()
				for last := time.Now(); transfer.wait(ctx, maxPiece) == nil; time.Sleep(s.build) {
					if time.Since(last) > 5*time.Second {
						t.Errorf("transfer %d paused for %v", i, time.Since(last))
					}
					last = time.Now()
					shares[i] += maxPiece / length.Seconds() / DefaultRate
				}
			})
		}
		l.SetSpeedup(speedup)
		time.Sleep(length)
		cancel()
		running.Wait()
		if l.Rate() != DefaultRate {
			t.Errorf("the rate is %.0f after the last transfer", l.Rate())
		}
	})
	return shares
}

func wantShares(t *testing.T, what string, got []float64, want ...float64) {
	t.Helper()
	for i := range want {
		if got[i] == 0 || math.Abs(got[i]-want[i]) > 0.06 {
			t.Errorf("%s: the transfers got %.3f times the rate, want %v", what, got, want)
			return
		}
	}
}

func TestSN10_OnlyARepairExceedsOnlyAnElasticRate(t *testing.T) {
	repair := sending{repair: true}
	wantShares(t, "a repair", sendAll(t, true, 4, repair), 4)
	wantShares(t, "an explicit rate", sendAll(t, false, 4, repair), 1)
	wantShares(t, "a move", sendAll(t, true, 4, sending{}), 1)
	wantShares(t, "the floor", sendAll(t, true, 0.5, repair), 1)
}

func TestSN11_RepairsGoFirstButStarveNoTransfer(t *testing.T) {
	large, small := sending{repair: true, left: 1 << 40}, sending{repair: true, left: 1 << 30}
	wantShares(t, "two moves", sendAll(t, true, 1, sending{}, sending{}), 0.5, 0.5)
	wantShares(t, "a move and a repair", sendAll(t, true, 2, sending{}, large), 0, 2)
	wantShares(t, "two repairs", sendAll(t, false, 1, large, small), 0, 1)
	small.build = 4 * time.Second * maxPiece / DefaultRate
	wantShares(t, "the first is slow", sendAll(t, false, 1, large, small), 0.78, 0.22)
}
