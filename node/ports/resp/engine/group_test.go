package engine

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// appends needs a view for each command. Three of them are a job.
func appends(n int) []string { return slices.Repeat([]string{"APPEND k x"}, n) }

func TestGC2_OutcomesOfACommitAloneAndShared(t *testing.T) {
	type fault = func(*world, *kvv1.Txn) kverr.Kind
	refuse := func(kind kverr.Kind, times int) fault {
		return func(w *world, _ *kvv1.Txn) kverr.Kind {
			if w.txns > times {
				return kverr.None
			}
			return kind
		}
	}
	overtake := func(times int) fault {
		return func(w *world, _ *kvv1.Txn) kverr.Kind {
			if w.txns <= times {
				w.put("k", "other")
			}
			return kverr.None
		}
	}
	refuseSecondBranch := func(_ *world, txn *kvv1.Txn) kverr.Kind {
		if len(txn.Otherwise) > 0 {
			return kverr.TxnTooLarge
		}
		return kverr.None
	}
	const always = 1 << 30
	for _, tc := range []struct {
		name     string
		pipeline []string
		fault    fault
		want     string
		txns     int // 0 if it depends on a timeout
	}{
		{"alone", appends(1), overtake(0), "1", 1},
		{"shared", appends(3), overtake(0), "1 2 3", 1},
		{"alone after conflicts", appends(1), overtake(2), "6", 3},
		{"shared after conflicts", appends(3), overtake(2), "6 7 8", 3},
		{"alone with endless conflicts", appends(1), overtake(always), "TRYAGAIN", 0},
		{"shared with endless conflicts", appends(3), overtake(always), "TRYAGAIN TRYAGAIN TRYAGAIN", 0},
		{"alone and refused", appends(1), refuse(kverr.NoSpace, 1), "OOM", 1},
		{"shared and refused", appends(3), refuse(kverr.NoSpace, 2), "OOM 1 2", 4},
		{"alone and too large", appends(1), refuseSecondBranch, "1", 2},
		{"shared and too large", appends(3), refuseSecondBranch, "1 2 3", 2},
		{"alone in doubt", appends(1), refuse(kverr.OutcomeUnknown, always), "OUTCOMEUNKNOWN", 0},
		{"shared in doubt", append(appends(3), "GET k"), refuse(kverr.OutcomeUnknown, always), strings.Repeat("OUTCOMEUNKNOWN ", 3) + "TRYAGAIN", 0},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.before = func(op *kvv1.Operation) kverr.Kind {
				if op.Txn == nil {
					return kverr.None
				}
				return tc.fault(w, op.Txn)
			}
			if got := w.run(tc.pipeline...); got != tc.want || tc.txns > 0 && w.txns != tc.txns {
				t.Errorf("%s: got %q after %d transactions, want %q after %d", tc.name, got, w.txns, tc.want, tc.txns)
			}
		})
	}
}

func TestGC1_SingleCommandsThatWaitTogetherShareACommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		replies := make([]string, 5)
		var sessions sync.WaitGroup
		for i := range replies {
			sessions.Go(func() { replies[i] = w.run("APPEND k x") })
			synctest.Wait()
		}
		sessions.Wait()
		if got := strings.Join(replies, " "); got != "1 2 3 4 5" || w.txns != 2 {
			t.Errorf("got %q after %d transactions", got, w.txns)
		}
	})
}

func TestRP5_RP7_ReadsAreConfirmedWithoutATransaction(t *testing.T) {
	const both = "GET {bar} & GET {foo}"
	for _, pipeline := range [][]string{
		{"MGET {bar} {foo}"},
		{both},
		{both, both, both},
		{"GET {bar}", "GET {foo}", "GET {bar}"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.put("{bar}", "old")
			w.put("{foo}", "old")
			reads := 0
			w.before = func(*kvv1.Operation) kverr.Kind {
				reads++
				if reads == 2 {
					w.put("{bar}", "new")
					w.put("{foo}", "new")
				}
				return kverr.None
			}
			got := w.run(pipeline...)
			if !slices.Equal(slices.Compact(strings.Fields(got)), []string{"new"}) || w.txns > 0 {
				t.Errorf("%q returned %q after %d transactions", pipeline, got, w.txns)
			}
		})
	}
}

func TestEveryAttemptIsChargedTheSameMemory(t *testing.T) {
	large := strings.Repeat("x", 500_000)
	for _, pipeline := range [][]string{appends(1), appends(3)} {
		inWorld(t, func(t *testing.T, w *world) {
			w.put("k", large)
			var charged []int // in copies of the value
			w.before = func(op *kvv1.Operation) kverr.Kind {
				if op.Txn != nil && w.txns <= 5 {
					charged = append(charged, w.memory.InUse()/len(large))
					w.put("k", large)
				}
				return kverr.None
			}
			w.run(pipeline...)
			if want := slices.Repeat([]int{1 + len(pipeline)}, 5); !slices.Equal(charged, want) {
				t.Errorf("the attempts held %v copies, want %v", charged, want)
			}
		})
	}
}

func TestGC4_AKeyThatWasNotReadIsNotTakenForAbsent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.before = func(op *kvv1.Operation) kverr.Kind {
			if op.Txn == nil {
				return kverr.Unavailable
			}
			return kverr.None
		}
		if got := w.run(appends(3)...); got != "TRYAGAIN TRYAGAIN TRYAGAIN" || w.txns > 0 {
			t.Errorf("got %q after %d transactions", got, w.txns)
		}
	})
}
