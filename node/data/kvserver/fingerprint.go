package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
)

// fingerprintOf returns the fingerprint that lets a shard refuse another write with the same ID.
// IDs that are counted automatically are never reused, so they get none.
func fingerprintOf(op *kvv1.Operation, write *state.Op, in *requestBatch) state.Fingerprint {
	unary := in.parked == nil
	switch {
	case op.Number == 0 || len(op.ClientId) == 0:
		return state.NoFingerprint
	case in.caller.port:
		return state.Fingerprint(op.IdempotencyKeyHash).ForKeysOf(write)
	case unary, op.Number == 1: // the Go client sends WithRequestID as number 1
		return write.KeysFingerprint()
	}
	return state.NoFingerprint
}
