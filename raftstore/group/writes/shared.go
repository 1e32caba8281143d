package writes

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
)

// Shared has the settings and counters that the writers of a node have in common. Its exported fields
// must not change once it is in use.
type Shared struct {
	Engine *storage.Engine
	Roles  *role.Shared
	Clock  clock.Clock
	// Nonce is random, and new for every process start (L6).
	Nonce uint64
	// EntriesInFlight is how many small entries a shard may have in flight.
	EntriesInFlight int
	// MaxEntryBytes is the size at which writes are no longer merged.
	MaxEntryBytes int
	// PreviousValues returns the prefixes whose previous values new entries record. It may be nil.
	PreviousValues func() state.PreviousPrefixes
	// Rules4 is raftstore.Hooks.Rules4.
	Rules4 bool

	proposalCount atomic.Uint64 // for their IDs, which must not repeat after a restart in place
	counters      struct{ entriesProposed, writesProposed, overloaded atomic.Uint64 }
}

// Stats are the running totals of a node.
type Stats struct {
	Entries    uint64 // proposed
	Operations uint64 // in those entries
	Overloaded uint64 // operations that were refused as Overloaded
}

// Stats returns the current totals.
func (s *Shared) Stats() Stats {
	c := &s.counters
	return Stats{Entries: c.entriesProposed.Load(), Operations: c.writesProposed.Load(), Overloaded: c.overloaded.Load()}
}
