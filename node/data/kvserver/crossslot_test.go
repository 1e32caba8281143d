package kvserver

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// A proposal cannot hold such a transaction, even if it only removes keys and so does not grow.
func TestATransactionOverSeveralSlotsSharesNoProposal(t *testing.T) {
	for _, ifPresent := range []bool{false, true} {
		txn := &kvv1.Txn{CrossSlot: true}
		for _, key := range []string{"a", "b"} {
			txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: []byte(key), IfPresent: ifPresent})
		}
		in := requestBatch{ops: []*kvv1.Operation{put(1, "a", "v"), {Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: txn}, put(3, "a", "v")}}
		for _, writes := range [][]int32{{0, 1, 2}, {1, 2}} {
			if n := writesInOneProposal(writes, in); n != 1 {
				t.Errorf("with if_present %t, %d of the writes %v go together", ifPresent, n, writes)
			}
		}
	}
}
