package admission

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/tokenbucket"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// Disk is the part of diskspace.Guard that admission needs.
type Disk interface {
	Level() diskspace.Level
	Status() diskspace.Status
	InReserve() bool
	TakesFlush() bool
	ReserveSpent() bool
	TakesEssential(bytes int) bool
	TakesRenewal() bool
}

// Options configure a Controller. All are required.
type Options struct {
	Node       shardmap.NodeID
	Name, Dir  string // of the node, for errors
	Disk       Disk
	RenewedKey string      // of the system shard, which is rewritten periodically; may be empty
	Stalling   func() bool // whether the state database is in a write stall
	Now        func() time.Time
	Mono       func() time.Duration
	Logger     *slog.Logger

	Writes, Reads   Limits
	Queued          chan<- struct{} // woken when a request comes while none is queued
	MemTableBytes   uint64
	MaxBacklogBytes int64 // that a follower may store without applying them
}

// Controller admits the writes of one node. It is safe for concurrent use.
type Controller struct {
	Flow *flow.Node

	opts          Options
	writes, reads nodeBound
	// On a critical disk, leaders and followers have separate limiters, because clients may ask for
	// more deletes than there can be, and the node must still follow.
	deletes, entries *rate.Limiter
	copies, saves    *tokenbucket.Bucket
	// The same pair for the system shard. A follower takes more, so that it keeps up with its leader.
	systemWrites, systemEntries *rate.Limiter

	stateNearStall, logsFull atomic.Bool

	hadSpace atomic.Bool // since the last YieldWhenLow, which owns the next two
	lowSince time.Time
	yielded  map[shardmap.ShardID]time.Time
}

// New returns a controller.
func New(o Options) *Controller {
	return &Controller{
		opts: o, Flow: flow.NewNode(o.Node, o.MemTableBytes, o.MaxBacklogBytes),
		deletes: rate.NewLimiter(reserveRate, reserveBurst), entries: rate.NewLimiter(reserveRate, reserveBurst),
		copies:       tokenbucket.New(1, maxCredit.Seconds(), 0),
		saves:        tokenbucket.New(saveRate, reserveBurst, 0),
		systemWrites: rate.NewLimiter(systemRate, systemBurst), systemEntries: rate.NewLimiter(2*systemRate, 2*systemBurst),
		writes: nodeBound{
			Limits: o.Writes, begun: o.Queued, shardFull: "the shard's write queue is full; try again shortly",
			nodeFull: "the node's write queues are full, or this shard has used its share of them; try again shortly",
		},
		reads: nodeBound{
			Limits: o.Reads, begun: o.Queued, shardFull: "too many reads are queued for the shard; try again shortly",
			nodeFull: "too many reads are queued on this node or for this shard; try again shortly",
		},
		yielded: make(map[shardmap.ShardID]time.Time),
	}
}

// Backpressure is what writes and reads of all shards of a node hold now.
type Backpressure struct {
	Writes     int64 // that wait or are in flight
	WriteBytes int64
	ReadKeys   int64 // of reads that wait
	// Refused are the writes and reads, as frames bring them for one shard, that were
	// refused for a bound of the node.
	Refused uint64
	// NearStall: puts are refused because a database is near a stall, or in one.
	NearStall bool
	// LogsFull: writes are refused because the logs are far above their bound.
	LogsFull bool
}

// Backpressure returns what is held and refused now.
func (c *Controller) Backpressure() Backpressure {
	return Backpressure{
		Writes: c.writes.ops.Load(), WriteBytes: c.writes.bytes.Load(), ReadKeys: c.reads.ops.Load(),
		Refused: c.writes.refused.Load() + c.reads.refused.Load(), NearStall: c.NearStall(), LogsFull: c.logsFull.Load(),
	}
}
