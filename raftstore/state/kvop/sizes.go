package kvop

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
)

// CheckTxnSize refuses a transaction that no cluster accepts. It may be nil.
func CheckTxnSize(t *kvv1.Txn) error {
	if commandBytesIn(t) > 0 {
		return txnsize.CheckBulk(MeasureTxn(t))
	}
	return txnsize.Check(MeasureTxn(t))
}

// CommandBytes returns the size of the commands on collections in an operation.
func CommandBytes(op *kvv1.Operation) int {
	if IsCommand(op) {
		return len(op.Value)
	}
	return commandBytesIn(op.Txn)
}

func commandBytesIn(t *kvv1.Txn) (bytes int) {
	for _, leaves := range [...][]*kvv1.Leaf{t.GetThen(), t.GetOtherwise()} {
		for _, l := range leaves {
			if l.GetKind() == kindCollection {
				bytes += len(l.Value)
			}
		}
	}
	return bytes
}
