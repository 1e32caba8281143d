package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Observer is told about the operations that are answered here, whichever port they came from. Its
// methods are called concurrently on the request path, and must not block.
type Observer interface {
	// Served reports that a local replica has executed the operations [from, to) of a batch. An operation
	// that is redirected or forwarded is reported only by the node that finally executes it. The keys
	// are borrowed for the call.
	Served(shard shardmap.ShardID, write bool, keys Keys, from, to int)
	// Failed reports that an operation was answered with an error.
	Failed()
}

// Keys gives access to the keys of a batch.
type Keys interface {
	// Key returns the key of an operation. A transaction is represented by one of its keys.
	Key(i int) []byte
	// Txn returns the transaction of an operation, or nil if it is none.
	Txn(i int) *state.Txn
}

// Observe sets the observer. It must be called before the server takes requests.
func (s *Server) Observe(o Observer) { s.observer = o }

// countFailure counts an operation that was answered with an error.
func (s *Server) countFailure(op Op, kind kvv1.ErrorKind) {
	s.measures.failed(op, kind)
	if s.observer != nil {
		s.observer.Failed()
	}
}

// Key implements Keys.
func (b *writeBatch) Key(i int) []byte { return b.write.Ops[i].Key }

// Key implements Keys.
func (b *readBatch) Key(i int) []byte { return b.read.Keys[i] }

// Txn implements Keys.
func (b *writeBatch) Txn(i int) *state.Txn { return b.write.Ops[i].Txn }

// Txn implements Keys.
func (b *readBatch) Txn(int) *state.Txn { return nil }

// observe reports each run of executed operations, which is usually the whole batch.
func (b *batch) observe(keys Keys, write bool) {
	observer := b.server.observer
	if observer == nil {
		return
	}
	for from, to := 0, 0; from < len(b.answers); from = to + 1 {
		for to = from; to < len(b.answers) && executed(&b.answers[to]); {
			to++
		}
		if from < to {
			observer.Served(b.shard, write, keys, from, to)
		}
	}
}

// executed reports whether the shard has looked at the key. A failed condition counts, because a
// contended lock is a typical hot key.
func executed(a *kvv1.Answer) bool {
	switch kverr.Kind(a.Error.GetKind()) {
	case kverr.None, kverr.CondFailed, kverr.Conflict, kverr.NotANumber, kverr.Overflow, kverr.TxnTooLarge, kverr.WrongType:
		return true
	}
	return false
}
