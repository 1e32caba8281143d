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
			outage(30*time.Second, kverr.OutcomeUnknown)
			w.want(append(ops, puts(a)...), Mode{}, applied, kverr.Deadline)
			outage(40*time.Second, kverr.OutcomeUnknown)
			w.want(ops, Mode{}, kverr.OutcomeUnknown)
			outage(10*time.Second, kverr.Unavailable)
			w.want(ops, Mode{}, kverr.Unavailable)
			outage(time.Second, kverr.OutcomeUnknown)
			w.want(ops, Mode{Abandoned: func() bool { return true }}, kverr.OutcomeUnknown)
		}
		outage(10*time.Second, kverr.OutcomeUnknown)
		w.want(puts(a), Mode{}, kverr.OutcomeUnknown)
	})
}

func TestX2_TheRefusedTailOfABatchIsRetried(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(applied, kverr.Overloaded), kinds(applied))
		w.want(puts(a, b, c), Mode{}, applied, applied, applied)
		w.wantAttempts("1:{bar}a,{bar}b,{bar}c 1:{bar}b,{bar}c")
	})
}
