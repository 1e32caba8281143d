package txn

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// refuseOutdated makes the shards look for replaced versions, as leaders do, and calls then after a refusal.
func (w *world) refuseOutdated(then func()) {
	w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
		if op.Txn == nil || !op.Txn.RefuseOutdated {
			return deliver()
		}
		for i, c := range op.Txn.Compares {
			if now := w.value(c.Key).Version; c.Kind == state.CompareVersionEqual && now > c.Version {
				then()
				return state.Result{}, (&kverr.Outdated{Compare: i + 1, Version: now}).Refusal()
			}
		}
		return deliver()
	})
}

func (w *world) unchanged(i int) state.Compare {
	return state.Compare{Kind: state.CompareVersionEqual, Key: spread[i], Version: w.value(spread[i]).Version}
}

func TestTX13_AnOutdatedTransactionKeepsItsAnswer(t *testing.T) {
	for _, parallel := range []bool{false, true} {
		for hot := range 3 {
			synctest.Test(t, func(t *testing.T) {
				w, txn := newWorld(t, 4), addOne(3)
				w.parallel = parallel
				w.apply(put(spread[hot], "0"))
				w.refuseOutdated(func() {})
				txn.Compares = []state.Compare{{Kind: state.CompareAbsent, Key: spread[3]}, w.unchanged(hot)}
				want := func(what string, number uint64, failed, slots int) {
					t.Helper()
					out, err := w.run(txn, number)
					if err != nil || out.Detail.Part != failed || out.Detail.Else != (failed > 0) {
						t.Fatalf("key %d, %s: %+v, %v", hot, what, out.Detail, err)
					}
					for n := range slots {
						i := (hot + n) % 3
						shows := func(v ArcVersion) bool { return v.Arc.Contains(slotOf(i)) && v.Version >= w.value(spread[i]).Version }
						if !slices.ContainsFunc(out.Versions, shows) {
							t.Errorf("key %d, %s: a session could miss key %d", hot, what, i)
						}
					}
				}
				want("the first attempt", 1, 0, 3)
				want("its retry", 1, 0, 3)
				want("another request", 2, 2, 1)
				w.apply(put(spread[3], ""))
				want("after an earlier comparison", 3, 1, 0)

				txn.RefuseOutdated = true
				_, err := w.run(txn, 4)
				if o, ok := errors.AsType[*kverr.Outdated](err); !ok || o.Compare != 2 {
					t.Errorf("key %d, with the flag: %v", hot, err)
				}
				w.want("1", "1", "1")
				w.wantNoLocks()
			})
		}
	}
}

func TestTX13_AKeyMayBeAbsentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, txn := newWorld(t, 4), addOne(2)
		w.apply(put(spread[0], "0"))
		txn.Compares = []state.Compare{w.unchanged(0), w.unchanged(1)}
		w.apply(put(spread[1], "5"))
		w.refuseOutdated(func() { w.apply(state.Op{Kind: state.OpDelete, Key: spread[1]}) })
		_, err := w.run(txn, 1)
		w.must(err)
		w.want("1", "1")
	})
}

func TestTX4_TheAnswerPrecedesReleasesButNotWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for written := 1; written <= 2; written++ {
			w, txn, resolved := newWorld(t, 4), addOne(written), false
			txn.Compares = []state.Compare{w.unchanged(1)}
			w.at(state.StepResolve, func() { resolved = true })
			w.Run(t.Context(), home{w, slotOf(0)}, state.Op{Kind: state.OpTxn, Txn: txn}, time.Now().Add(time.Second), func(_ Outcome, err error) {
				if err != nil || resolved != (written == 2) {
					t.Errorf("%d shards written: resolved before the answer: %t, %v", written, resolved, err)
				}
			})
			w.wantNoLocks()
		}
	})
}
