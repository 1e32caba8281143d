package flow

import (
	"sort"
	"sync"
	"time"
)

const (
	// smallAppend is the size of the appends that no budget holds up, such as a new leader's first
	// entries. They pass while fewer than smallQueue entries wait for the apply loop.
	smallAppend, smallQueue = 512, 32
	// Raft keeps committed entries in memory until they are applied, and stops answering its leader
	// when 128 batches of 1 to 64 entries wait. A queue of longQueue entries is still safe, and so is
	// a portion of maxPortionEntries that is added to an empty one.
	longQueue, maxPortionEntries = 64, 4096
	// maxQueueBytes is how much of a long queue is read into memory at once, for example after a restart.
	maxQueueBytes = 128 << 20
)

// Log estimates the sizes of a replica's entries.
type Log interface {
	// BytesAfter returns the size of the entries after an index.
	BytesAfter(index uint64) int64
}

// Append is a leader's request, together with the state in which it finds the follower.
type Append struct {
	At     time.Duration
	Bytes  int    // of its entries
	Commit uint64 // the commit index that it carries
	Needed bool   // the shard cannot commit without this follower

	// The follower's entries are applied up to Applied, given to its apply loop up to Released, and
	// stored up to Stored.
	Applied, Released, Stored uint64
	Applying                  bool // the apply loop is at work
	NearStall                 bool // the state database is in or near a write stall
}

// GateOptions configure a Gate.
type GateOptions struct {
	Log    Log
	Intake *Intake
	// PortionBytes is how much of a backlog is released at once. At MaxBacklogBytes, even a needed
	// follower declines entries.
	PortionBytes, MaxBacklogBytes int64
	// Vital is for the system shard, whose few entries are applied even near a write stall.
	Vital bool
}

// Gate decides what a follower does with entries that it cannot apply yet. Normally it declines them
// (FC3). If the quorum needs it, it stores them and defers applying them, by telling Raft a lower commit
// index than the leader's (FC4). Later appends release that backlog in portions. A Gate is safe for
// concurrent use.
type Gate struct {
	opts GateOptions

	mu        sync.Mutex
	deferring bool // the replica is working off a backlog
}

// NewGate returns the gate of a replica without a backlog.
func NewGate(opts GateOptions) *Gate { return &Gate{opts: opts} }

// Admit reports whether the follower accepts an append, and the commit index that Raft may learn from it.
func (g *Gate) Admit(a Append) (commit uint64, accepted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a.Released >= a.Stored {
		g.deferring = false
	}
	if !g.deferring {
		absorbed := g.absorbs(a)
		switch {
		case !absorbed && !a.Needed:
			return 0, false
		case absorbed && !g.overfillsQueue(a):
			return a.Commit, true
		}
		g.deferring = true
	}
	if a.Commit <= a.Released {
		return a.Commit, true
	}
	// Only accepted appends reach Raft, so one that can release a portion is never declined.
	if g.readyForPortion(a) {
		return g.releasePortion(a), true
	}
	hasRoom := g.opts.Log.BytesAfter(a.Released) < g.opts.MaxBacklogBytes
	return a.Released, a.Bytes == 0 || a.Needed && hasRoom
}

// absorbs reports whether the state database can take the append's entries, and charges them if so.
func (g *Gate) absorbs(a Append) bool {
	switch {
	case a.Bytes == 0:
		return true
	case a.Bytes <= smallAppend || g.opts.Vital:
		return !a.NearStall || a.Released < a.Applied+smallQueue
	}
	return !a.NearStall && g.opts.Intake.Takes(a.At, a.Bytes)
}

func (g *Gate) overfillsQueue(a Append) bool {
	long := a.Commit >= a.Applied+longQueue
	return long && (a.Needed || g.opts.Log.BytesAfter(a.Applied) > maxQueueBytes)
}

func (g *Gate) readyForPortion(a Append) bool {
	return !a.Applying && (g.opts.Vital || !a.NearStall && g.opts.Intake.Takes(a.At, 0))
}

// releasePortion returns the index up to which the backlog is applied next. A portion is a second of
// the budget, but at least twice what the append adds, so that the backlog shrinks.
func (g *Gate) releasePortion(a Append) uint64 {
	log := g.opts.Log
	backlog := log.BytesAfter(a.Released)
	size := max(int64(min(g.opts.Intake.allowedRate(), float64(g.opts.PortionBytes))), 2*int64(a.Bytes))
	committed := max(min(a.Commit, a.Stored), a.Released)
	fitting := sort.Search(int(min(committed-a.Released, maxPortionEntries)), func(n int) bool {
		return backlog-log.BytesAfter(a.Released+uint64(n)) >= size
	})
	end := a.Released + uint64(fitting)
	released := int(backlog - log.BytesAfter(end))
	if end == committed {
		g.deferring = false
		end, released = a.Commit, released+a.Bytes
	}
	g.opts.Intake.Takes(a.At, released)
	return end
}
