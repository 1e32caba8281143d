package txn

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// These tests cover parallel and delegated attempts that meet a silent or full shard.

// outage is a world in which the steps for one slot get no answer.
type outage struct {
	*world
	slot shardmap.Slot
}

func (o outage) Apply(ctx context.Context, slot shardmap.Slot, build func(shardmap.Arc) state.Op) (state.Result, error) {
	if slot != o.slot {
		return o.world.Apply(ctx, slot, build)
	}
	build(o.ArcOf(slot))
	<-ctx.Done()
	return state.Result{}, errLost
}

func (w *world) silence(slot shardmap.Slot) (end func()) {
	w.opts.Shards = outage{w, slot}
	return func() { w.opts.Shards = w }
}

// lock has a rival prepare some writes in one slot.
func (w *world) lock(ops ...state.Op) {
	w.wantVerdict(state.Op{Kind: state.OpStep, Key: ops[0].Key, Txn: &state.Txn{Then: ops},
		Step: &state.Step{Kind: state.StepPrepare, Attempt: state.AttemptID{1}}}, state.Applied)
}

func TestADecisionThatCannotCommitKeepsNoLocks(t *testing.T) {
	for name, txn := range map[string]*state.Txn{
		"only reads": {Then: []state.Op{{Kind: state.OpGet, Key: spread[0]}, {Kind: state.OpGet, Key: spread[1]}}},
		"a compare has failed": {Compares: []state.Compare{{Kind: state.ComparePresent, Key: spread[0]}},
			Then: addOne(2).Then, Else: []state.Op{{Kind: state.OpGet, Key: spread[1]}}},
	} {
		t.Run(name, func(t *testing.T) {
			inFastWorld(t, func(_ *testing.T, w *world) {
				defer w.silence(slotOf(1))()
				w.wantError(txn, 1, kverr.Unavailable)
				w.wantNoLocks()
			})
		})
	}
}

func TestASilentShardDoesNotDecideUntilItAnswers(t *testing.T) {
	inFastWorld(t, func(t *testing.T, w *world) {
		end := w.silence(slotOf(2))
		w.wantError(&state.Txn{Then: []state.Op{put(spread[0], "v"), put(spread[2], "v")}}, 1, kverr.OutcomeUnknown)
		later := &state.Txn{Then: addOne(3).Then[1:]}
		for range 2 {
			w.wantError(later, 2, kverr.Unavailable)
			w.wantVerdict(put(spread[1], "0"), state.Applied)
		}
		end()
		w.wantError(later, 2, kverr.None)
		w.failAll(state.StepTryPrepare) // only a delegated attempt can commit now
		w.wantError(later, 3, kverr.None)
		w.want("", "2", "2")
	})
}

func TestAConflictBesideASilentShardDoesNotFallBack(t *testing.T) {
	inFastWorld(t, func(_ *testing.T, w *world) {
		defer w.silence(slotOf(2))()
		w.lock(put(spread[1], "v"))
		w.wantError(addOne(3), 1, kverr.Unavailable)
		w.wantFallbacks(0)
	})
}

func TestTheCleanupBeforeAFallbackDoesNotDelayTheAnswer(t *testing.T) {
	for _, timeout := range []time.Duration{prepareTimeout / 2, prepareTimeout * 3 / 2} {
		inFastWorld(t, func(t *testing.T, w *world) {
			defer w.silence(slotOf(2))()
			w.lock(put(spread[0], "v"))
			deadline := time.Now().Add(timeout)
			w.Run(t.Context(), home{w, slotOf(0)}, state.Op{Txn: addOne(3)}, deadline, func(_ Outcome, err error) {
				if late := time.Since(deadline); late > 0 || kverr.KindOf(err) != kverr.Unavailable {
					t.Errorf("%v, %v after the deadline", err, late)
				}
			})
			w.wantVerdict(put(spread[1], "v"), state.Applied)
		})
	}
}

func TestAFullLockTableFallsBack(t *testing.T) {
	for full := range 2 {
		inFastWorld(t, func(t *testing.T, w *world) {
			ops := make([]state.Op, state.MaxLocks)
			for i := range ops {
				ops[i] = put(fmt.Appendf(nil, "{%s}%d", spread[full], i), "")
			}
			w.lock(ops...)
			w.at(state.StepBegin, func() {
				w.unlock(t.Context(), state.AttemptID{1}, []state.Part{{Slot: slotOf(full)}}, shardmap.Arc{})
			})
			w.wantError(addOne(3), 1, kverr.None)
			w.want("1", "1", "1")
		})
	}
}
