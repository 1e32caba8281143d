package executor

import (
	"context"
	"iter"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func threeKeys(context.Context, shardmap.Arc) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		_ = yield("{t}1", nil) && yield("{t}2", nil) && yield("{t}3", nil)
	}
}

func TestX4_ARangeDeleteCountsWhatWasAcknowledged(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, tc := range []struct {
			answers []kverr.Kind
			deleted uint64
			want    kverr.Kind
		}{
			{kinds(applied), 3, applied},
			{kinds(kverr.Denied), 0, kverr.Denied},
			{kinds(kverr.Denied, applied), 2, kverr.OutcomeUnknown},
			{kinds(kverr.Denied, kverr.OutcomeUnknown), 0, kverr.OutcomeUnknown},
		} {
			w.script(tc.answers)
			deleted, err := w.executor.deleteKeys(w.ctx, []shardmap.Arc{{To: shardmap.Slots}}, nil, threeKeys)
			if deleted != tc.deleted || kverr.KindOf(err) != tc.want {
				t.Errorf("%v: got %d and %v, want %d and %v", tc.answers, deleted, err, tc.deleted, tc.want)
			}
		}
	})
}

func TestAScanThatGetsNoTurnIsNotedForTheStatus(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		defer w.executor.Close()
		for range maxScans {
			w.executor.scans.running <- struct{}{}
		}
		if _, _, err := w.executor.enterScan(w.ctx); kverr.KindOf(err) != kverr.Overloaded || w.refusedScan != err {
			t.Errorf("the caller got %v, and the status has %v", err, w.refusedScan)
		}
	})
}
