package executor

import (
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestX5_APopInDoubtIsRetriedWhileItsIDIsValid(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		outage := func(length time.Duration, kind kverr.Kind) {
			end := time.Now().Add(length)
			w.serve = func(at attempt) ([]*kvv1.Answer, error) {
				if time.Now().Before(end) {
					return at.answer(kind), nil
				}
				return at.answer(applied), nil
			}
		}
		pop := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte(a), Value: collection.NewCommand("lpop").Encode()}
		txn := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: &kvv1.Txn{Then: []*kvv1.Leaf{{Kind: pop.Kind, Key: pop.Key, Value: pop.Value}}}}
		w.batchLen = 1
		for _, ops := range [][]*kvv1.Operation{{pop}, {txn}} {
			outage(popTimeout-time.Second, kverr.OutcomeUnknown)
			w.want(append(ops, puts(a)...), Mode{}, applied, kverr.Deadline)
			outage(popTimeout+time.Second, kverr.OutcomeUnknown)
			w.want(ops, Mode{}, kverr.OutcomeUnknown)
			outage(10*time.Second, kverr.Unavailable)
			w.want(ops, Mode{}, kverr.Unavailable)
			outage(time.Second, kverr.OutcomeUnknown)
			w.attempts = nil
			w.want(ops, Mode{Abandoned: func() bool { return len(w.attempts) > 0 }}, kverr.OutcomeUnknown)
			outage(0, applied)
			w.want(append(puts(a), ops...), Mode{Abandoned: func() bool { return true }}, applied, kverr.Unavailable)
		}
		outage(10*time.Second, kverr.OutcomeUnknown)
		w.want(puts(a), Mode{}, kverr.OutcomeUnknown)
	})
}

func TestALongDoubtDoesNotFillTheRequestTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		pop := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte(a), Value: collection.NewCommand("lpop").Encode()}
		began, during, after := time.Now(), puts(b), puts(b)
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			if time.Since(began) < 2*Timeout {
				return at.answer(kverr.OutcomeUnknown), nil
			}
			if Pops(at.ops[0]) {
				w.want(during, Mode{}, applied)
			}
			return at.answer(applied), nil
		}
		w.want([]*kvv1.Operation{pop}, Mode{}, applied)
		if during[0].LowestOpen != during[0].Number {
			t.Error("the shard must keep the results of later writes")
		}
		if w.want(after, Mode{}, applied); string(after[0].ClientId) != string(pop.ClientId) {
			t.Error("the client ID is not used again")
		}
	})
}

func TestX2_TheRefusedTailOfABatchIsRetried(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(applied, kverr.Overloaded), kinds(applied))
		w.want(puts(a, b, c), Mode{}, applied, applied, applied)
		w.wantAttempts("1:{bar}a,{bar}b,{bar}c 1:{bar}b,{bar}c")
	})
}

func TestX6_WritesOutliveAnAbandonedPop(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, first := range kinds(kverr.Unavailable, kverr.OutcomeUnknown) {
			ops := puts(a, b, c)
			ops[1].Kind, ops[1].Value = kvv1.OperationKind_OPERATION_KIND_COLLECTION, collection.NewCommand("lpop").Encode()
			w.script(kinds(first), kinds(applied))
			w.want(ops, Mode{Abandoned: func() bool { return len(w.attempts) > 0 }}, applied, first, applied)
			w.wantAttempts("1:{bar}a,{bar}b,{bar}c 1:{bar}a,{bar}c")
		}
	})
}

func TestX2_ReadsBehindAnExpensiveOneAreRepeatedInOrder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ops := gets(a, b, c)
		ops[1].Value = collection.NewCommand("llen").Encode()
		w.script(kinds(kverr.TxnTooLarge, kverr.Overloaded, applied), kinds(applied))
		w.want(ops, Mode{}, kverr.TxnTooLarge, applied, applied)
		w.wantAttempts("1:{bar}a,{bar}b,{bar}c 1:{bar}b,{bar}c")
	})
}

func TestX5_APopInDoubtOutlastsAFullDisk(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		pop := []*kvv1.Operation{{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte(a), Value: collection.NewCommand("lpop").Encode()}}
		w.script(kinds(kverr.OutcomeUnknown), kinds(kverr.NoSpace), kinds(applied))
		w.want(pop, Mode{}, applied)
		w.script(kinds(kverr.NoSpace), kinds(applied))
		w.want(pop, Mode{}, kverr.NoSpace)
	})
}
