package txn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// ifPresent returns a transaction that shares the lock on the key that it compares.
func ifPresent(key []byte, then ...state.Op) *state.Txn {
	return &state.Txn{Compares: []state.Compare{{Kind: state.ComparePresent, Key: key}}, Then: then, Locking: state.Locking{Shared: true}}
}

func prepareOf(attempt byte, t *state.Txn) state.Op {
	return state.Op{Kind: state.OpStep, Key: t.Compares[0].Key, Txn: t, Step: &state.Step{Kind: state.StepPrepare, Attempt: state.AttemptID{attempt}}}
}

func (w *world) releaseAt(attempt byte, slot shardmap.Slot) {
	w.unlock(w.t.Context(), state.AttemptID{attempt}, []state.Part{{Slot: slot}}, shardmap.Arc{})
}

func TestTX5_ASharedLockLastsUntilItsLastHolderEnds(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		key := spread[1]
		changes := []func(){w.restart, func() { w.split(slotOf(1)) }, func() { w.merge(slotOf(1)) }}
		for i := range changes {
			w.wantVerdict(prepareOf(byte(i), ifPresent(key, state.Op{Kind: state.OpGet, Key: key})), state.Applied)
		}
		writesInElse, released := ifPresent(key), ifPresent(key)
		writesInElse.Else, released.Locking = []state.Op{put(key, "v")}, state.Locking{}
		for i, change := range changes {
			w.wantVerdict(put(key, "v"), state.Locked) // before the change rebuilds the lock table
			change()
			w.wantVerdict(state.Op{Kind: state.OpTxn, Key: key, Txn: ifPresent(key)}, state.Applied)
			w.wantVerdict(put(key, "v"), state.Locked)
			w.wantVerdict(prepareOf(9, writesInElse), state.Locked)
			w.wantVerdict(prepareOf(9, released), state.Locked)
			w.wantVerdict(prepareOf(byte(i), ifPresent(key)), state.Locked) // a delayed copy
			w.releaseAt(byte(i), slotOf(1))
		}
		w.wantVerdict(prepareOf(9, writesInElse), state.Applied)
		w.wantVerdict(prepareOf(8, ifPresent(key)), state.Locked)
	})
}

func TestTX5_AnExpiredKeyGetsNoMoreSharers(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.apply(state.Op{Kind: state.OpPut, Key: spread[0], Value: []byte("v"), Expiry: state.ExpireAfter, TTL: 10})
		w.wantVerdict(prepareOf(1, ifPresent(spread[0])), state.Applied)
		w.now += 20
		w.wantVerdict(prepareOf(2, ifPresent(spread[0])), state.Locked)
		w.want("v")
		w.releaseAt(1, slotOf(0))
		w.wantVerdict(prepareOf(2, ifPresent(spread[0])), state.Applied)
		w.want("")
	})
}

func TestTX2_OfTwoAttemptsThatShareTheirHomeOneCommits(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.apply(put(spread[0], "v"))
		txn := ifPresent(spread[0], addOne(2).Then[1])
		w.at(state.StepPrepare, func() { w.wantError(txn, 1, kverr.None) })
		w.wantError(txn, 1, kverr.Unavailable)
		w.want("v", "1")
		w.wantNoLocks()
	})
}

func TestTX8_TheLocksOfADelegatedAttemptAreNotShared(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		delegate := prepareOf(1, ifPresent(spread[0]))
		delegate.Step.Kind, delegate.Step.Home, delegate.Txn.Locking = state.StepDelegate, slotOf(1), state.Locking{}
		w.wantVerdict(delegate, state.Applied)
		w.restart()
		w.wantVerdict(prepareOf(2, ifPresent(spread[0])), state.Locked)
	})
}

func TestEachSharerCountsTowardTheLimitOfLocks(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		gets := slices.Repeat([]state.Op{{Kind: state.OpGet}}, state.MaxLocks/2)
		for i := range gets {
			gets[i].Key = fmt.Appendf(nil, "{%s}%d", spread[0], i)
		}
		for i, want := range []state.Verdict{state.Applied, state.Applied, state.LocksFull} {
			w.wantVerdict(prepareOf(byte(i), ifPresent(gets[0].Key, gets...)), want)
		}
	})
}
