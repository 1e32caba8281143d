package raftstore

import (
	"log/slog"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Events tell the owner of a Store what happened. They are called from the
// store's goroutines, must not block and must not call back into the store.
type Events struct {
	// Leader is called when this node learns of a shard's leader.
	Leader func(shardmap.LeaderHint)
	// Degraded is told several times a second whether the disk is stalled or no replica reaches a quorum.
	Degraded func(bool)
	// Ready is called when this node has begun to serve a shard as its leader.
	Ready func(shardmap.ShardID)
	// Applied is called after a batch of the system shard was applied.
	Applied func(shardmap.ShardID)
	// Started is called when the store has started a replica on its own, after a split or a
	// restart in place. Groups lists the replica by then.
	Started func(shardmap.ShardID)
	// LostWrites is called with evidence that the disk has lost entries that this node
	// acknowledged. Unless it returns an error, the replica fetches them again.
	LostWrites func(evidence string) error
	// Tick is called ten times a second by a goroutine that never waits for the disk, with the time at
	// which the call was due and with how long a sync of the log takes at present.
	Tick func(due time.Time, syncTime time.Duration)
}

// Options configure a Store. Zero means the default where one is named.
type Options struct {
	Dir    string          // holds the log and state databases
	FS     vfs.FS          // default: the machine's
	Self   shardmap.NodeID // this node
	Name   string          // this node's for people, in messages; default: the beginning of Self
	Clock  clock.Clock
	Nonce  uint64 // random, new for every process start (rule L6)
	Logger *slog.Logger
	// Budget makes background work yield. The default knows of no requests.
	Budget  *bulk.Budget
	Network *transport.Network
	Events  Events
	Locks   *locks.Monitor // gives each replica its lock table; default: one that nobody watches

	// Fatal is called when the node must not go on (rule P10: a failed log
	// write, a corrupt entry). In production it ends the process; in tests it
	// marks the node dead, and the store answers nobody from then on.
	Fatal func(error)

	// ElectionTimeout is how long a follower waits for a silent leader before
	// it campaigns: between one and three of it, since raft looks for a sign of
	// life after one to two, and after as long again if it finds a late one. It
	// is the heartbeat timeout and the leader's lease as well (rule S1). Default
	// 500 ms. Raising it makes failover slower, lowering it makes a busy disk
	// look like a dead leader.
	ElectionTimeout time.Duration
	// LeaderLeases lets the leaders on this node use leases. They wait
	// for the leases of their predecessors regardless.
	LeaderLeases bool
	// SyncPacing has a log sync wait so long, so that several groups share it. Default 0.
	SyncPacing time.Duration
	// EntriesInFlight is how many small entries a shard has in flight. Default
	// 1: what waits meanwhile is merged into the next, larger entry.
	EntriesInFlight int
	// MaxEntryBytes is where merging stops. Default 256 KiB.
	MaxEntryBytes int
	// MaxQueuedBytes and MaxQueuedOps bound the writes of one shard that wait
	// or are in flight; beyond them writes are refused as Overloaded. Defaults
	// 32 MiB and 16384.
	MaxQueuedBytes int
	MaxQueuedOps   int
	// MaxQueuedReads bounds the keys of one shard's reads that wait. Default 16384.
	MaxQueuedReads int
	// MaxNodeQueuedBytes and MaxNodeQueuedOps bound the same for all shards together,
	// MaxNodeQueuedReads the reads. A shard holds at most as much as it leaves free, so
	// shards that stand still do not keep everything from the others. Defaults 256 MiB,
	// 131072 and 131072; bytes are at least MaxWriteBytes.
	MaxNodeQueuedBytes int64
	MaxNodeQueuedOps   int
	MaxNodeQueuedReads int
	// CacheBytes is for cached blocks of the state database, beside its memtables. Default
	// 128 MiB.
	CacheBytes int64
	// MaxOpenTables bounds the tables that the state database keeps open. Default 1024.
	MaxOpenTables int
	// MemTableBytes is the size of one state memtable. Default 64 MiB. On a large node, this default
	// and those of FlushBytes, FlushInterval and MaxLogBytes are higher (docs/design/storage.md).
	MemTableBytes uint64
	// ReadWorkers execute confirmed reads, and mostly wait for the disk. Default 32, or four
	// per processor if that is more.
	ReadWorkers int
	// WatchBytesPerShard is what a replica remembers of its newest changes, for those who
	// watch, beside the newest log entry; MaxWatchBytes bounds all of a node, which share
	// it equally. With less, watchers that were away have to start again. Defaults 4 MiB
	// and 256 MiB.
	WatchBytesPerShard int64
	MaxWatchBytes      int64
	// HistoryLimits returns the current limits of the history files, and must not block. Zero Bytes
	// stands for 5 % of the disk. By default no files are kept.
	HistoryLimits func() history.Limits
	// HistoryPeers reaches the nodes from which missing history is fetched. By default none is.
	HistoryPeers backfill.Peers
	// PreviousValues returns the prefixes whose previous values new entries record, and must not block.
	// By default there are none.
	PreviousValues func() state.PreviousPrefixes
	// MaybeRolledBack says that Dir may be an old copy. Its saved watch history is then not used.
	MaybeRolledBack bool
	// Purged returns the latest purge of the change history, and must not block. By default there is none.
	Purged func() shardmap.PurgeFloors
	// MaxViews bounds the views open on the node, which scans hold; beyond them they
	// are refused as Overloaded. Each may pin the memtables of its moment. Default 64.
	MaxViews int
	// FlushBytes and FlushInterval bound what a restart replays: the state is
	// flushed after so much new log, all shards together, or after so long.
	// Defaults 64 MiB and 30 s.
	FlushBytes    int64
	FlushInterval time.Duration
	// LogBytesPerShard is how much log a shard keeps behind what is durable in the
	// state, for followers that were away: more saves snapshots, less saves disk.
	// Default 16 MiB, and less where MaxLogBytes asks for it.
	LogBytesPerShard int64
	// MaxLogBytes is what the logs of all shards may take on this node. Past it the
	// state is flushed and logs are cut earlier; at one and a half times it, leaders
	// here refuse writes as Overloaded until the disk has caught up. What lagging members
	// need does not count, see pins. Default 256 MiB.
	MaxLogBytes int64
	// MaxRetainedLogBytes is how much more log a shard keeps while a member needs it, if the shard
	// itself is as large and the disk has room. Zero keeps none.
	MaxRetainedLogBytes int64
	// SnapshotBytesPerSecond limits what is sent to followers that need a snapshot,
	// each. Default 64 MiB/s; negative is no limit.
	SnapshotBytesPerSecond int64
	// ElasticSnapshotRate lets repairs exceed that limit as far as the clients' latency allows.
	ElasticSnapshotRate bool
	// ReplicationFactor returns how many copies each shard should have. By default no shard lacks one.
	ReplicationFactor func() int
	// SnapshotFileBytes is about how much of a snapshot an interruption can cost. Default 32 MiB.
	SnapshotFileBytes int

	// DiskStallTimeout and DiskExitTimeout are rule D1: for how long a log sync, or the
	// oldest committed entry of a shard that is not applied, may be under way before the
	// replicas concerned step down, so that others lead, and before Fatal is called with
	// a *HungDiskError. Both count only while other nodes can take over (rule D3). Defaults
	// 2 s and 15 s. Shorter ones make slow disks look like broken ones.
	DiskStallTimeout time.Duration
	DiskExitTimeout  time.Duration
	// LowSpaceBytes is the free space on the disk of Dir below which leaders here
	// refuse puts; below half of it they take few deletes, and followers decline
	// entries. 0: 5 % of the disk, at least 64 MiB and at most 4 GiB; negative: never.
	LowSpaceBytes int64
	// RenewedKey is a key of the system shard that is rewritten periodically. It may not use up the ballast.
	RenewedKey string
	// BallastBytes is the size of a file in Dir that is deleted at the first write that
	// meets a full disk. 0: 1 % of the disk, at most 16 MiB; negative: none.
	BallastBytes int64
	// FullDiskTimeout is how long a write that met a full disk waits for space when
	// there is no ballast; 0 is not at all. Less than DiskExitTimeout, or a full disk is
	// taken for one that hangs. The wait is below Pebble, with its locks held, so not in
	// bubbles (M1).
	FullDiskTimeout time.Duration
	// Hooks are for tests.
	Hooks Hooks

	// Cordoned reports whether a node is the last choice for a leader. It may be nil, and must not block.
	Cordoned func(shardmap.NodeID) bool
	// CheckLinks asks the cluster for its broken links, before a node that is low on disk space transfers
	// its leaderships. It may be nil.
	CheckLinks func() LinkCheck
	// Alive reports whether a node seems to run, even if this one cannot reach it. Default: never.
	Alive func(shardmap.NodeID) bool
}

// Hooks let tests disturb a store or switch parts of it off. All are zero in production.
type Hooks struct {
	// BeforeSync and BeforeApply inject delays and hangs in tests (M1): before each
	// synced commit of the log, and before each state batch of a shard. They may
	// block and must not call back into the store.
	BeforeSync  func()
	BeforeApply func(shardmap.ShardID)
	// AfterCutRead is like them, but follows the read of a page for a backup or an export.
	AfterCutRead func(bytes int)
	// AfterSnapshotRead follows the read of a piece of a snapshot.
	AfterSnapshotRead func(bytes int)
	// SnapshotPieceBytes, unless it is 0, bounds those pieces, so that a test can scale them with the rate.
	SnapshotPieceBytes int
	// BatchDespiteReaders lets a follower pause again right after a read, so that tests with constant
	// readers cover its batches.
	BatchDespiteReaders bool
	// UnlimitedMemTables prevents write stalls of the state database, which stop virtual time (M1).
	// Admission control still acts at the usual sizes.
	UnlimitedMemTables bool
	// Rules4 proposes entries as cluster version 4 did, so that large collections get no rank index.
	Rules4 bool
	// NoKeyIndex leaves it to the test to enable the key index, which then has to be built.
	NoKeyIndex bool
	// Failpoints let a test crash the node between steps.
	Failpoints *failpoint.Set
	// NoWatchdog leaves the watchdog out, to show what it is needed for.
	NoWatchdog bool
	// CleanupEvery replaces cleanup.Interval, for tests of what reads do with expired keys.
	CleanupEvery time.Duration
}

func (o Options) withDefaults() Options {
	if o.Alive == nil {
		o.Alive = func(shardmap.NodeID) bool { return false }
	}
	if o.CheckLinks == nil {
		o.CheckLinks = func() LinkCheck { return NoBrokenLinks }
	}
	if o.Locks == nil && o.Clock != nil {
		o.Locks = locks.NewMonitor(o.Clock.Mono, nil)
	}
	setDefault(&o.ElectionTimeout, 500*time.Millisecond)
	setDefault(&o.EntriesInFlight, 1)
	setDefault(&o.MaxEntryBytes, 256<<10)
	setDefault(&o.MaxQueuedBytes, 32<<20)
	setDefault(&o.MaxQueuedOps, 16384)
	setDefault(&o.MaxQueuedReads, 16384)
	setDefault(&o.MaxNodeQueuedBytes, 256<<20)
	setDefault(&o.MaxNodeQueuedOps, 131072)
	setDefault(&o.MaxNodeQueuedReads, 131072)
	setDefault(&o.CacheBytes, 128<<20)
	setDefault(&o.MemTableBytes, defaultMemTableBytes)
	setDefault(&o.MaxOpenTables, 1024)
	setDefault(&o.ReadWorkers, max(32, 4*runtime.GOMAXPROCS(0)))
	setDefault(&o.MaxViews, 64)
	setDefault(&o.WatchBytesPerShard, 4<<20)
	setDefault(&o.MaxWatchBytes, 256<<20)
	setDefault(&o.FlushBytes, 64<<20)
	setDefault(&o.FlushInterval, 30*time.Second)
	setDefault(&o.LogBytesPerShard, 16<<20)
	setDefault(&o.MaxLogBytes, 256<<20)
	setDefault(&o.SnapshotBytesPerSecond, 64<<20)
	if o.ReplicationFactor == nil {
		o.ReplicationFactor = func() int { return 0 }
	}
	setDefault(&o.DiskStallTimeout, 2*time.Second)
	setDefault(&o.DiskExitTimeout, 15*time.Second)
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// rowCacheShare is how many times smaller than CacheBytes the row cache is, which comes on top.
const rowCacheShare = 4

func (o Options) validate() error {
	switch {
	case o.Dir == "":
		return kverr.New(kverr.Invalid, "raftstore: no directory given")
	case o.Self == "":
		return kverr.New(kverr.Invalid, "raftstore: no node id given")
	case o.Clock == nil || o.Network == nil || o.Fatal == nil:
		return kverr.New(kverr.Invalid, "raftstore: clock, network and fatal handler are required")
	case o.DiskStallTimeout < 0 || o.DiskExitTimeout <= o.DiskStallTimeout:
		return kverr.New(kverr.Invalid, "raftstore: the disk stall timeout (%s) must be shorter than the disk exit timeout (%s)",
			o.DiskStallTimeout, o.DiskExitTimeout)
	case o.MaxNodeQueuedBytes < replica.MaxWriteBytes:
		return kverr.New(kverr.Invalid, "raftstore: the node's write queue limit of %d bytes is too small: one write can be %d bytes", o.MaxNodeQueuedBytes, replica.MaxWriteBytes)
	case o.Nonce == 0:
		return kverr.New(kverr.Invalid, "raftstore: the process nonce must be random, not 0")
	}
	return nil
}
