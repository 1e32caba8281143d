package executor

import (
	"slices"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestTX13_ARequestThatMayBeAppliedAllowsNoRefusal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for key, want := range map[string][]bool{"": {true, true, false}, "chosen": {false, false, false}} {
			w.script(kinds(kverr.Overloaded), kinds(kverr.OutcomeUnknown), kinds(applied))
			op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Key: []byte(a), Txn: &kvv1.Txn{RefuseOutdated: true}}
			w.want([]*kvv1.Operation{op}, Mode{IdempotencyKey: key}, applied)
			var got []bool
			for _, at := range w.attempts {
				got = append(got, at.ops[0].Txn.RefuseOutdated)
			}
			if !slices.Equal(got, want) {
				t.Errorf("with the key %q, the attempts have the flags %v, want %v", key, got, want)
			}
		}
	})
}
