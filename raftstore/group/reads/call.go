package reads

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// A read moves through these phases. Whoever swaps it out of a phase owns the next step, so Done runs
// exactly once and never while the caller's buffers are being read.
const (
	phaseWaiting = iota // the sweeper may answer it
	phaseBusy           // its buffers are being read; nobody else may answer it
	phaseAnswered
)

// withheldFrom returns the part of a budget that each command of the read may not use.
func (c *readCall) withheldFrom(budget collection.Cost) collection.Cost {
	if !c.expensive {
		return collection.Cost{Steps: budget.Steps - cheapSteps, Returned: budget.Returned - cheapBytes}
	}
	return collection.Cost{Returned: max(0, budget.Returned-max(c.MaxReplyBytes, collection.MaxPopBytes))}
}

// readCall is one Read on its way.
type readCall struct {
	*replica.Read
	phase atomic.Int32
	// led: a ReadIndex round or the lease of this replica proves it. Guarded by the backlog's lock
	// until the read runs.
	led bool
	// asked: the leader's index proves it. Guarded likewise.
	asked bool
	// leaderClock is the shard time that the leader has given in a poll, or 0. Guarded likewise.
	leaderClock uint64
	// giveUpAt is when a follower sends the read on to the leader; zero until its MaxLag has started.
	// Guarded by the backlog's lock.
	giveUpAt time.Time
	// index, if not nil, is told the round's index at once: it is a peer's question.
	index func(uint64)
	// age is how old the index was by which a BoundedStale read was let run without a
	// question, when it was handed over.
	age time.Duration
	// repeated: the expiry of due keys was seen to, so that what is still due is
	// answered as it is.
	repeated bool
	// expensive: it has been passed to the workers for expensive reads.
	expensive bool
	// checked: it has looked for locks, when the shard had the slots in arc. It knows nothing about
	// those of other slots, which a merge may bring in before it reads.
	checked  bool
	arc      shardmap.Arc
	taken    uint64 // the count of locks before it looked
	progress readProgress
}

// weight is what the read counts in the backlog.
func (c *readCall) weight() int { return max(1, len(c.Keys)) }

// served is how the read was proven.
func (c *readCall) served() replica.ServedBy {
	switch {
	case c.led:
		return replica.ByLeader
	case c.asked:
		return replica.ByFollower
	}
	return replica.ByReplica
}

// proven reports whether the read relied on how far the shard is.
func (c *readCall) proven() bool {
	return c.led || c.asked || c.Level == replica.Linearizable || c.Level == replica.BoundedStale
}

// ageIn is how old the answer is out of a view of what is applied here. A question for
// the index that was asked after the read had come leaves no age (R3). The other reads
// are as old as the newest index that the view has: Boot is read after they were handed
// over, so they are made no younger.
func (c *readCall) ageIn(rd *Reader, applied uint64) time.Duration {
	if c.led || c.asked {
		return 0
	}
	if c.Level == replica.BoundedStale {
		return c.age
	}
	if known := rd.readIndex.Load(); known != nil && known.index <= applied {
		return rd.shared.Clock.Boot() - known.at
	}
	return replica.AgeUnknown
}

func (c *readCall) move(from, to int32) bool { return c.phase.CompareAndSwap(from, to) }

func (c *readCall) refuse(from int32, err error) bool {
	if !c.move(from, phaseAnswered) {
		return false
	}
	c.progress.copyTo(&c.Timeline)
	c.Done(nil, 0, err)
	return true
}

// readProgress is how far a read has come, since the start of its timeline.
type readProgress struct{ begun, confirmed replica.Milestone }

// copyTo fills in the timeline of the read.
func (p *readProgress) copyTo(t *replica.Timeline) {
	t.Confirmed, t.Begun = p.confirmed.Get(), p.begun.Get()
	if t.Begun == 0 { // it needed no round
		t.Begun = t.Confirmed
	}
	t.Synced = t.Begun
}

// noteAsked records that a ReadIndex round, or a request to the leader, begins for these reads. If
// it fails and they join another one, the first one counts.
func noteAsked(calls []*readCall) {
	now := time.Now()
	for _, c := range calls {
		c.progress.begun.Reach(c.Timeline.Offset(now))
	}
}

// noteConfirmed records that these reads need nothing more from other replicas than the log.
func noteConfirmed(calls ...*readCall) {
	now := time.Now()
	for _, c := range calls {
		c.progress.confirmed.Reach(c.Timeline.Offset(now))
	}
}
