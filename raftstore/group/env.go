package group

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/group/logging"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Host is what a replica needs from the owner of all replicas on its node.
type Host interface {
	// Group returns the running replica of a shard.
	Group(shardmap.ShardID) (*Group, bool)
	// Go runs f on a goroutine that may outlast the replica. Raft's goroutines must use it for the next
	// four methods, which may wait for the replica to stop.
	Go(f func())
	// Quarantine stops a replica permanently, because its data or log cannot be trusted.
	Quarantine(g *Group, reason error)
	// Restart stops a replica and opens it again.
	Restart(g *Group, why string) error
	// StartChild starts the replica that a split has created, with its recent changes if they are known.
	StartChild(parent *Group, made state.Lineage, known *changes.Buffer)
	// RetireMerged removes the right replica of a merge that left has applied.
	RetireMerged(left *Group, m state.Merge)
	// FreezeNeighbour brings the right replica up to its freeze, before left applies the merge.
	FreezeNeighbour(left *Group, m state.Merge) error
	// KeepFree reserves slots for g, or fails at once if another replica has any of them.
	KeepFree(g *Group, slots shardmap.Arc) (release func(), err error)
	// Verify is called by the apply loop after each batch, with the verifications that end it.
	Verify(g *Group, index uint64, ids []state.VerifyID)
	// RetainedLogBytes returns how much log each shard keeps for lagging followers.
	RetainedLogBytes() int64
}

// Env has the resources that all replicas of a node share. It must not change once it is in use.
type Env struct {
	Self   shardmap.NodeID
	Nonce  uint64 // random, and new for every process start
	Clock  clock.Clock
	Logger *slog.Logger
	Lines  *logging.Limiter
	Host   Host

	Engine  *storage.Engine
	Network *transport.Network
	Views   *applied.Views
	Roles   *role.Shared
	Reads   *reads.Shared
	Writes  *writes.Shared

	// Each of these gives a replica its own part.
	Admission *admission.Controller
	Health    *diskhealth.Detector
	Rows      *rowcache.Cache
	Locks     *locks.Monitor
	Ephemeral *ephemeral.Registry

	// WatchShare is how many bytes each change buffer may hold, and WatchReserve how many are free for
	// Watch.Retain.
	WatchShare, WatchReserve *atomic.Int64

	// MaybeRolledBack says that the data directory may have been an old copy at the time Opened, on the
	// monotonic clock.
	MaybeRolledBack bool
	Opened          time.Duration

	// These may be nil. See raftstore.Events.
	OnReady, OnApplied func(shardmap.ShardID)
	OnLostWrites       func(evidence string) error

	// These are zero in production. See raftstore.Hooks.
	BeforeApply         func(shardmap.ShardID)
	BatchDespiteReaders bool
	Failpoints          *failpoint.Set
}
