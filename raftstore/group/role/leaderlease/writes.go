package leaderlease

import (
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/raftstore/state"
)

// Writes knows which keys the leader's unapplied entries may change. A successor can commit such an
// entry, and a watch can show it, without this leader knowing. The lease does not cover these keys (LL5).
//
// Entries are identified by numbers that rise in the order of the log.
type Writes struct {
	applied atomic.Uint64
	anyKey  atomic.Uint64            // the latest entry whose keys were not recorded
	keys    atomic.Pointer[keyTable] // nil until leases are first used
	track   bool                     // belongs to the proposer
}

// keyTable holds the latest entry for each hash of a key. A collision only costs a read a round.
type keyTable [1024]atomic.Uint64

func (t *keyTable) of(key []byte) *atomic.Uint64 { return &t[xxhash.Sum64(key)%uint64(len(t))] }

// trackKeys spares writes the hashing while leases are off.
func (w *Writes) trackKeys(on bool) {
	if w.track = on; on && w.keys.Load() == nil {
		w.keys.Store(new(keyTable))
	}
}

// Proposed records an entry. The proposer calls it before it hands the entry to Raft. Keys that the
// entry only reads or compares count too, because it expires those that are due.
func (w *Writes) Proposed(entry uint64, ops []state.Op) {
	if !w.track {
		w.anyKey.Store(entry)
		return
	}
	keys := w.keys.Load()
	for i := range ops {
		switch op := &ops[i]; op.Kind {
		case state.OpGet, state.OpPut, state.OpDelete, state.OpAdd, state.OpExpire, state.OpSweep, state.OpEvict, state.OpCollection, state.OpReclaim, state.OpUnindex, state.OpBuildRanks:
			keys.of(op.Key).Store(entry)
		case state.OpTxn:
			for j := range op.Txn.Compares {
				keys.of(op.Txn.Compares[j].Key).Store(entry)
			}
			w.Proposed(entry, op.Txn.Then)
			w.Proposed(entry, op.Txn.Else)
		default: // a step of a transaction need not name the keys that it writes
			w.anyKey.Store(entry)
		}
	}
}

// Applied records that an entry is applied, so that all earlier ones are applied or lost.
func (w *Writes) Applied(entry uint64) { w.applied.Store(entry) }

// InFlight reports whether an unapplied entry may change one of the keys.
func (w *Writes) InFlight(keys [][]byte) bool {
	applied, table := w.applied.Load(), w.keys.Load()
	if table == nil || w.anyKey.Load() > applied {
		return true
	}
	for _, key := range keys {
		if table.of(key).Load() > applied {
			return true
		}
	}
	return false
}
