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

// These tests cover attempts that meet a silent or full shard.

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

// silentHome is a leader that has lost its quorum and does not know it yet.
type silentHome struct{ home }

func (silentHome) Apply(ctx context.Context, _ state.Op) (state.Result, error) {
	<-ctx.Done()
	return state.Result{}, errLost
}

func TestTX11_ATransactionThatStartsDuringAnOutageLeavesNoLock(t *testing.T) {
	for shards := 2; shards <= 3; shards++ {
		for silent := range shards {
			for _, life := range []time.Duration{prepareTimeout / 2, time.Hour} { // of the coordinator
				t.Run(fmt.Sprintf("shard %d of %d, %v", silent+1, shards, life), func(t *testing.T) {
					inFastWorld(t, func(t *testing.T, w *world) {
						w.wantError(addOne(shards), 1, kverr.None) // the shard has answered a moment ago
						w.runDuringOutage(addOne(shards), slotOf(silent), life)
					})
				})
			}
		}
	}
}

func (w *world) runDuringOutage(txn *state.Txn, silent shardmap.Slot, life time.Duration) {
	defer w.silence(silent)()
	var first Shard = home{w, slotOf(0)}
	if silent == slotOf(0) {
		first = silentHome{home{w, silent}}
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), life)
	defer cancel()
	w.Run(ctx, first, state.Op{Txn: txn}, time.Now().Add(5*time.Second), func(_ Outcome, err error) {
		if silent != slotOf(0) && kverr.KindOf(err) != kverr.Unavailable {
			w.t.Errorf("%v, want a definite failure", err)
		}
	})
	w.recoverFor(2 * inquireAfter)
	w.wantNoLocks()
	w.want("1", "1")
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
	for _, timeout := range []time.Duration{prepareTimeout / 2, prepareTimeout} {
		inFastWorld(t, func(t *testing.T, w *world) {
			defer func() { w.opts.Shards = w }()
			w.at(state.StepAbort, func() { w.silence(slotOf(2)) })
			w.lock(put(spread[1], "v"))
			deadline := time.Now().Add(timeout)
			w.Run(t.Context(), home{w, slotOf(0)}, state.Op{Txn: addOne(3)}, deadline, func(_ Outcome, err error) {
				if late := time.Since(deadline); late > 0 || kverr.KindOf(err) != kverr.Unavailable {
					t.Errorf("%v, %v after the deadline", err, late)
				}
			})
			w.wantVerdict(put(spread[0], "v"), state.Applied)
		})
	}
}

func TestAFullLockTableFallsBack(t *testing.T) {
	for full := 1; full < 3; full++ {
		inFastWorld(t, func(t *testing.T, w *world) {
			ops := make([]state.Op, state.MaxLocks)
			for i := range ops {
				ops[i] = put(fmt.Appendf(nil, "{%s}%d", spread[full], i), "")
			}
			w.lock(ops...)
			w.at(state.StepAbort, func() {
				w.unlock(t.Context(), state.AttemptID{1}, []state.Part{{Slot: slotOf(full)}}, shardmap.Arc{})
			})
			w.wantError(addOne(3), 1, kverr.None)
			w.want("1", "1", "1")
		})
	}
}
