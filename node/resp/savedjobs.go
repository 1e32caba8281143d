package resp

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/kvop"
)

// This file lets a worker save a popped job on a low disk. Its next pop gets the refusal instead, which loses
// nothing. Without any, it would run the whole backlog while no result or subtask can be stored (ADR 0091).

var errSavedOnLowDisk = protocol.Errorf("OOM no space left: disk space was low or a storage quota was exceeded when this worker tried to save " +
	"its last job, so no other was popped; kvctl cluster status shows which")

// popJob is block for BLPOP and BRPOP.
func (w *waiter) popJob() protocol.Value {
	if w.credits.Forget(w.id) {
		return errSavedOnLowDisk
	}
	reply := w.block()
	if reply.Kind == protocol.KindArray {
		w.credits.Note(w.id, access.From(w.ctx).Name(), reply.Item(1).Text, time.Now())
	}
	return reply
}

// savesPoppedJob reports whether a recent pop pays for a transaction, which must put its element into a hash.
// Only HSET and ZADD of one element are allowed, because their size bounds what they add.
func (c *conn) savesPoppedJob(txn *kvv1.Txn) bool {
	var saved []byte
	for _, leaf := range txn.Then {
		switch cmd, err := collection.DecodeCommand(leaf.Value); {
		case leaf.Kind != kvv1.OperationKind_OPERATION_KIND_COLLECTION || err != nil || len(cmd.Args) != 2:
			return false
		case cmd.Spec.Name == "hset" && saved == nil:
			saved = cmd.Args[1]
		case cmd.Spec.Name != "zadd":
			return false
		}
	}
	return saved != nil && c.credits.Spend(access.From(c.ctx).Name(), saved, txnsize.Of(kvop.MeasureTxn(txn)), time.Now())
}
