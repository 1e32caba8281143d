package role

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// Shared has the settings and counters that the roles of a node have in common. Its exported fields
// must not change once it is in use.
type Shared struct {
	Self     shardmap.NodeID
	Engine   *storage.Engine
	Clock    clock.Clock
	Logger   *slog.Logger
	Election *electiontimer.Setting
	// DiskStallTimeout is the slowest sync that elections allow for.
	DiskStallTimeout time.Duration
	// Cordoned reports whether a node is the last choice for a leader. It may be nil.
	Cordoned func(shardmap.NodeID) bool
	// OnLeader is called when a replica learns of a leader. It may be nil.
	OnLeader func(shardmap.LeaderHint)
	// Failpoints are nil in production.
	Failpoints *failpoint.Set

	leaderLeases atomic.Bool
	counters     struct{ electionsWon, termChanges, leaseWaits atomic.Uint64 }
}

// SetLeaderLeases allows or forbids leader leases. The caller then has each leadership review its lease.
func (s *Shared) SetLeaderLeases(on bool) { s.leaderLeases.Store(on) }

// Stats are the running totals of a node.
type Stats struct {
	ElectionsWon uint64
	TermChanges  uint64
	LeaseWaits   uint64 // leaderships that began by waiting for a leader lease
}

// Stats returns the current totals.
func (s *Shared) Stats() Stats {
	c := &s.counters
	return Stats{ElectionsWon: c.electionsWon.Load(), TermChanges: c.termChanges.Load(), LeaseWaits: c.leaseWaits.Load()}
}
