package keeper

import (
	"log/slog"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Keeper.
type Options struct {
	Self    shardmap.NodeID
	Dir     string
	FS      vfs.FS
	Clock   clock.Clock
	Logger  *slog.Logger
	Network *transport.Network
	// Groups lists the running replicas, and Group finds one.
	Groups func() []*group.Group
	Group  func(shardmap.ShardID) (*group.Group, bool)
	// Views and Cuts are the open readers, which may still show purged values.
	Views *applied.Views
	Cuts  *cut.Set

	// Limits returns the configured limits. If it is nil, no files are kept.
	Limits func() history.Limits
	// Purged returns the latest purge. It may be nil.
	Purged func() shardmap.PurgeFloors
	// MaybeRolledBack says that Dir may be an old copy, whose history must not be used.
	MaybeRolledBack bool
	// WatchShare is how many bytes each change buffer may hold, and MaxWatchBytes bounds them all.
	WatchShare    *atomic.Int64
	MaxWatchBytes int64
}

// Keeper manages the change history of one node. It is safe for concurrent use.
type Keeper struct {
	engine    *storage.Engine
	opts      Options
	backfill  *backfill.Filler
	lastPurge atomic.Pointer[reachedPurge]
	// lastFound says where in Groups to begin the search for a slot, which each status does for all replicas.
	lastFound [shardmap.Slots + 1]atomic.Int32
}

// New returns a keeper. It comes before the engine opens, because the history files ask for its limits.
func New(engine *storage.Engine, o Options) *Keeper { return &Keeper{engine: engine, opts: o} }
