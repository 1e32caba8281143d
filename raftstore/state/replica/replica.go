// Package replica is the contract between who serves requests (package kvserver) and who
// replicates shards (package raftstore): what is handed over, what comes back, and what
// that promises. It needs neither Raft nor Pebble.
package replica

import (
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Write is the writes of one frame for one shard: handed over once, waited for
// once, answered once.
type Write struct {
	// Ops are borrowed until Done; at most MaxWriteBytes encoded in all, and
	// MaxGrowingOps of those that grow.
	Ops []state.Op
	// Indivisible keeps the operations in one entry, and so in order: if cache leases block one of
	// them, all are Blocked. For locks to do the same, all but the first must be Chained.
	Indivisible bool
	// Lazy lets the write wait up to MaxLazyWait for another one, whose log entry it then shares.
	Lazy bool
	// Check, if set, is called when the write leaves the queue, and its error refuses the write. It runs in
	// the shard's proposer, so it must not block.
	Check func() error
	// Deadline is when the caller stops waiting. A write still queued then is
	// answered Deadline, one already proposed OutcomeUnknown.
	Deadline time.Time
	// Done is called exactly once: with one result per operation and the shard's
	// last applied version, or with an error that holds for all of them (a
	// *kverr.Error: NotLeader, Unavailable, Overloaded, Deadline, Closed mean
	// "not applied", OutcomeUnknown means what it says). It may be called before
	// Propose returns and from the group's apply loop, so it must not block.
	Done func(results []state.Result, shardVersion uint64, err error)
	// Timeline says where the time went.
	Timeline Timeline
}

// Blocked is the verdict of an operation that was left out of the log because clients hold cache
// leases on its keys. The caller waits with the shard's lease table and proposes it again.
const Blocked state.Verdict = 255

const (
	// MaxWriteBytes bounds the encoded operations of one Write. A single one may have txnsize.MaxBulkBytes.
	MaxWriteBytes = 12 << 20
	// MaxGrowingOps bounds the operations of one Write, and of one entry, that may be
	// far larger applied than proposed (see state.Op.Grows). What an entry writes is one
	// batch, which Pebble bounds at 4 GiB by a panic, and its answers are in memory at
	// once: on every replica, and again at every start until it is durable.
	MaxGrowingOps = 64
	// MaxLazyWait is how long a Lazy write waits before it gets a log entry of its own.
	MaxLazyWait = 20 * time.Millisecond
)

// ReadLevel says what a read must show. All of them show whole entries and never
// go back on one replica.
type ReadLevel uint8

// The levels.
const (
	// Linearizable: every write acknowledged before the read was handed over.
	Linearizable ReadLevel = iota
	// Session: the version MinVersion.
	Session
	// BoundedStale: every write acknowledged MaxAge before the read was handed over.
	BoundedStale
	// Any: whatever is applied here.
	Any
)

// ReadSpec is a level with what belongs to it.
type ReadSpec struct {
	Level ReadLevel
	// MinVersion is the shard version that a Session read waits for. One that the
	// shard has not given out is not waited for for ever: the answer's shard version
	// is then below it. A BoundedStale read that finds a lower version asks for a read index.
	MinVersion uint64
	// MaxAge bounds a BoundedStale read, on a clock that goes on while the machine is
	// suspended (R4). It reads as if linearizable when that is shorter than the way to
	// the leader.
	MaxAge time.Duration
	// AnyReplica lets a replica that does not lead serve a Linearizable read. Those
	// of other levels always may.
	AnyReplica bool
	// Spread lets a follower serve a Linearizable Read of plain values exactly as the leader would. The
	// follower refuses it with NotLeader if a key is due. It is not combined with AnyReplica.
	Spread bool
	// MaxLag is how long a replica that does not lead may keep the read after learning the leader's index.
	// It then refuses it with NotLeader. Zero is for callers that need this very replica, and sets no limit.
	MaxLag time.Duration
	// Range, for a view, is the keys that will be read. A Linearizable one waits for the
	// transactions that may write them.
	Range *KeyRange
	// DuringRestore lets a view show a shard that is closed for a restore.
	DuringRestore bool
}

// KeyRange is the keys in [From, To). An empty To has no bound.
type KeyRange struct{ From, To []byte }

// Validate says what is wrong with the spec.
func (r *ReadSpec) Validate() error {
	switch {
	case r.Level > Any:
		return kverr.New(kverr.Invalid, "consistency level %d is not supported by this node", r.Level)
	case r.MaxAge < 0:
		return kverr.New(kverr.Invalid, "the maximum age of a read must not be negative: %s", r.MaxAge)
	}
	return nil
}

// ServedBy says how it was known that an answer is as new as its level asks.
type ServedBy uint8

// The ways.
const (
	ByLeader   ServedBy = 1 // by a ReadIndex round or the lease of this replica, which leads
	ByFollower ServedBy = 2 // by the leader, which was asked for its index
	ByReplica  ServedBy = 3 // by what was applied here already
)

// ErrExpensive is the error of a Read with OnlyCheap.
var ErrExpensive = kverr.New(kverr.TooLarge, "the read passes or returns many elements")

// Read is the point reads of one frame for one shard, at one level.
type Read struct {
	ReadSpec
	// Keys are borrowed until Done. A read without keys only confirms its level.
	Keys [][]byte
	// Commands is nil or parallel to Keys. Where it has a collection.Command, Data is the reply to that.
	Commands [][]byte
	// MaxBytes bounds the Data of all values together, but for the first one; 0 for no
	// bound. What does not fit is Omitted.
	MaxBytes int
	// MaxReplyBytes lowers what each command may return, but not below collection.MaxPopBytes.
	MaxReplyBytes int
	// OnlyCheap fails the read with ErrExpensive if its commands pass or return many elements.
	OnlyCheap bool
	// WantTime asks for ShardTime.
	WantTime bool
	// WantLocks asks for LockedMeanwhile, which says that the values of a Linearizable read may lack a
	// transaction that is ordered before one of them. Each by itself is still linearizable.
	WantLocks, LockedMeanwhile bool
	// AllowLease lets the leader serve a Linearizable read under its lease. That proves that the values
	// are current, but not that the replica still leads, so nothing else may be concluded from it (LL6).
	AllowLease bool
	// Leased is set before Done is called, and says that the lease was used.
	Leased   bool
	Deadline time.Time
	// Done is called exactly once, with one value per key from a single view, or
	// with an error as in Write (never OutcomeUnknown). It must not block. Data
	// is the caller's to keep, and not to change.
	Done func(values []Value, shardVersion uint64, err error)
	// Served, Record and Age are set before Done is called without an error.
	Served ServedBy
	// Record is the shard's in the view that the values are from.
	Record shardmap.Record
	// Age, of a read with keys: every write that had been acknowledged, to anybody, so
	// long before the read was handed over is in the answer (R4). AgeUnknown when nobody
	// can tell.
	Age time.Duration
	// ShardTime is the shard's time in µs, if it was wanted and the leader has served the read.
	ShardTime uint64
	// Timeline says where the time went.
	Timeline Timeline
}

// AgeUnknown is the Age of an answer that may be of any age.
const AgeUnknown time.Duration = -1

// Value is the answer to one point read.
type Value struct {
	Found      bool
	WrongShard bool // the key's slot is outside the shard's arc in this view
	Ephemeral  bool
	Collection bool          // Data is the head of a collection, unless there is a Verdict
	Verdict    state.Verdict // of a command
	Incomplete bool          // the Verdict is WrongType because the collection is incomplete
	Version    uint64
	Expires    uint64 // shard time in µs from which the key is due; 0 for never
	Data       []byte
	Omitted    bool // found, and Data left out for MaxBytes
}

// ViewInfo is what a view is a view of.
type ViewInfo struct {
	Record  shardmap.Record
	Version uint64 // the shard's last version in it
	// ShardTime is by what deadlines are due: on a leader its clock's, elsewhere that
	// of the last entry applied.
	ShardTime uint64
	Served    ServedBy
	Locked    map[string]bool // keys that transactions hold, which do not expire meanwhile
}
