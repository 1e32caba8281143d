package storage

import (
	"cmp"
	"context"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure an Engine. They have no defaults, and mean the same as those of raftstore.
type Options struct {
	Dir    string
	FS     vfs.FS
	Self   shardmap.NodeID
	Nonce  uint64
	Logger *slog.Logger
	Budget *bulk.Budget // it may be nil
	Fatal  func(error)
	// LogEvents and StateEvents count what the two databases report.
	LogEvents, StateEvents *dbevents.Counter

	CacheBytes    int64
	MemTableBytes uint64
	MaxOpenTables int
	SyncPacing    time.Duration

	LowSpaceBytes, BallastBytes int64
	FullDiskTimeout             time.Duration

	SnapshotBytesPerSecond int64
	SnapshotFileBytes      int

	// These are zero in production.
	BeforeSync         func()
	SnapshotPieceBytes int
	AfterSnapshotRead  func(bytes int)
	UnlimitedMemTables bool
	NoKeyIndex         bool
	Failpoints         *failpoint.Set
}

// Engine is the storage of one node. Once it is open, it is safe for concurrent use.
//
// It starts with New, OpenDisk and OpenDatabases, and ends with BeginStop, Drain and Close. The steps
// are separate so that its owner can build and stop the users of the engine in between.
type Engine struct {
	opts  Options
	large bool // see EnlargeMemTables

	unguarded vfs.FS
	space     *diskspace.Guard
	cache     *pebble.Cache
	files     *pebble.FileCache
	log       *logstore.DB
	state     *statedb.DB
	index     *keyindex.Index
	history   *history.Store

	source       *snapshot.Source
	sending      *snapshot.Views
	staging      *snapshot.Staging
	snapshotRate *snapshot.Limiter

	sampled      appliedSample // at the latest call of UpdateBudget
	appliedBytes atomic.Uint64
	compacting   atomic.Bool

	dead      atomic.Bool
	died      chan struct{}
	stopping  chan struct{}
	running   context.Context
	cancel    context.CancelFunc
	lateReads sync.RWMutex // see Acquire
}

// New returns an engine that has not touched the disk yet.
func New(o Options) *Engine {
	e := &Engine{opts: o, died: make(chan struct{}), stopping: make(chan struct{})}
	e.opts.Budget = cmp.Or(o.Budget, bulk.NewBudget(new(bulk.Activity), runtime.GOMAXPROCS(0)))
	e.running, e.cancel = context.WithCancel(context.Background())
	return e
}

// Log returns the database of the Raft logs.
func (e *Engine) Log() *logstore.DB { return e.log }

// State returns the database of the shards' data.
func (e *Engine) State() *statedb.DB { return e.state }

// Index returns the ordered key index.
func (e *Engine) Index() *keyindex.Index { return e.index }

// History returns the history files.
func (e *Engine) History() *history.Store { return e.history }

// Space returns the guard of the free disk space.
func (e *Engine) Space() *diskspace.Guard { return e.space }

// UnguardedFS bypasses that guard, for files that must neither use the ballast nor wait for space.
func (e *Engine) UnguardedFS() vfs.FS { return e.unguarded }

// Source returns the source of outgoing snapshots.
func (e *Engine) Source() *snapshot.Source { return e.source }

// Sending returns the snapshots that are being sent, or whose transfers may be resumed.
func (e *Engine) Sending() *snapshot.Views { return e.sending }

// Staging returns the directory of incoming snapshots.
func (e *Engine) Staging() *snapshot.Staging { return e.staging }

// SnapshotRate returns the rate limit of outgoing snapshots.
func (e *Engine) SnapshotRate() *snapshot.Limiter { return e.snapshotRate }

// Budget returns what background work may take.
func (e *Engine) Budget() *bulk.Budget { return e.opts.Budget }

// AddAppliedBytes counts a batch that a replica writes to the state database.
func (e *Engine) AddAppliedBytes(n uint64) { e.appliedBytes.Add(n) }

// AppliedBytes returns the total size of those batches.
func (e *Engine) AppliedBytes() uint64 { return e.appliedBytes.Load() }

// BeginCompaction notes a manual compaction, and returns false if one is already running.
func (e *Engine) BeginCompaction() bool { return e.compacting.CompareAndSwap(false, true) }

// EndCompaction notes that the manual compaction has finished.
func (e *Engine) EndCompaction() { e.compacting.Store(false) }

// Compacting reports whether a manual compaction is running.
func (e *Engine) Compacting() bool { return e.compacting.Load() }
