package clientmem

import (
	"errors"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
)

func TestCM4_OnlyARequestThatCanFitIsToldToRetry(t *testing.T) {
	const limit = 90 << 20
	busy := func() error { return kverr.New(kverr.Overloaded, "busy") }
	for name, tc := range map[string]struct {
		others, share, step int
		want                kverr.Kind
	}{
		"at once, on a full node":     {others: limit, step: limit / 8, want: kverr.TooLarge},
		"in steps, beside others":     {others: limit / 3, step: 1000, want: kverr.TooLarge},
		"in steps, in a user's share": {share: 4 << 20, step: 1000, want: kverr.TooLarge},
		"while memory is scarce":      {others: limit / 2, step: 1000, want: kverr.Overloaded},
	} {
		pool := NewPool(limit, busy)
		pool.Adjust(tc.others)
		share := pool.NewShare(busy)
		share.SetLimit(int64(tc.share))
		account := share.NewRequestAccount()
		var err error
		for err == nil {
			err = account.Reserve(tc.step)
		}
		if !errors.Is(err, tc.want) || share.InUse() > limit/9 {
			t.Errorf("%s: %v after %d bytes", name, err, share.InUse())
		}
	}
}
