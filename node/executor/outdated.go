package executor

import (
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// withoutRefusal returns the operation for a request that may have been applied already. Its own writes
// would make it look outdated (TX13). An earlier attempt may still be reading op.
func withoutRefusal(op *kvv1.Operation) *kvv1.Operation {
	if op.Txn.GetRefuseOutdated() {
		op = proto.CloneOf(op)
		op.Txn.RefuseOutdated = false
	}
	return op
}
