package role

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/lease"
)

// Leadership is one term in which this replica leads. It serves once it has asked the
// voters for their clocks and the term's first entry is applied here.
type Leadership struct {
	Term        uint64
	CacheLeases *lease.Table       // of clients
	LeaderLease *leaderlease.Lease // its own
	Flow        flow.Leader
	// Stamping is at most the shard time of the entry that is being proposed, or 0. Scans must not pass it (EV1).
	Stamping atomic.Uint64

	began time.Duration // on clock.Mono, after the election
	ready atomic.Bool
	done  chan struct{} // closed when it ends, at the latest when the group stops
	clock shardClock    // the proposer goroutine's alone
	// published is a copy of the clock as of its last round, for other goroutines than
	// the proposer. What they derive from it is checked at apply.
	published atomic.Pointer[shardClock]
	outwaits  atomic.Bool // it had to wait for a predecessor's lease, or still does
}

// Ready reports whether the leadership serves.
func (t *Leadership) Ready() bool { return t.ready.Load() }

// MarkReady lets the leadership serve.
func (t *Leadership) MarkReady() { t.ready.Store(true) }

// Done returns a channel that is closed when the leadership ends.
func (t *Leadership) Done() <-chan struct{} { return t.done }

// Leadership returns the current leadership, or nil if the replica does not lead.
func (r *Role) Leadership() *Leadership { return r.leadership.Load() }

// Begin starts a leadership that is not ready yet. The previous one must have ended.
func (r *Role) Begin(term uint64, cacheLeases *lease.Table) {
	r.leadership.Store(&Leadership{
		Term: term, began: r.shared.Clock.Mono(), done: make(chan struct{}), CacheLeases: cacheLeases, LeaderLease: leaderlease.New(),
	})
	r.shared.counters.electionsWon.Add(1)
}

// End ends a leadership, and returns false if another call has done so. It calls stopped once the
// replica no longer serves, and before it wakes those who wait for Done.
func (r *Role) End(t *Leadership, stopped func()) bool {
	t.CacheLeases.Close() // before another leadership can begin and answer its reads
	if !r.leadership.CompareAndSwap(t, nil) {
		return false
	}
	t.ready.Store(false)
	stopped()
	close(t.done)
	return true
}

// Leading reports whether this replica leads the term it names. Raft changes
// state before term when it steps down, and S1 keeps both on one goroutine, so
// a leader seen between two equal terms led that term.
func (r *Role) Leading() (term uint64, ok bool) {
	before := r.raft.CurrentTerm()
	state := r.raft.State()
	return before, state == raft.Leader && r.raft.CurrentTerm() == before
}

// IsCurrent reports whether the leadership has not ended. The queue is closed after that.
func (r *Role) IsCurrent(t *Leadership) bool { return r.leadership.Load() == t }

// stillLeads reports whether raft still leads this term: the leadership ends a moment after
// that.
func (r *Role) stillLeads(t *Leadership) bool {
	term, leads := r.Leading()
	return leads && term == t.Term
}

// Leads reports whether this replica leads, whether or not it serves yet.
func (r *Role) Leads() bool { return r.raft.State() == raft.Leader }

// Serves reports whether this replica leads and may serve as the leader.
func (r *Role) Serves() bool {
	t := r.leadership.Load()
	return t != nil && t.ready.Load()
}

// Leases returns the lease table of the current leadership, or nil if this replica does not lead.
func (r *Role) Leases() *lease.Table {
	if t := r.leadership.Load(); t != nil {
		return t.CacheLeases
	}
	return nil
}

// NotServing returns the error for a request whose leadership has ended.
func (r *Role) NotServing() error {
	return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(r.shard), Message: "leadership of the shard was lost"}
}

// PollInterval is how often a change of members looks for its effect.
const PollInterval = 2 * time.Millisecond

// PollUntil waits until something holds, the leadership is over, or ctx is.
func (r *Role) PollUntil(ctx context.Context, t *Leadership, holds func() bool) error {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	for !holds() {
		select {
		case <-t.done:
			return r.NotServing()
		case <-r.closing:
			return kverr.New(kverr.Closed, "shard %d: the node is stopping", r.shard)
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// CancelOldCalls tells the transport which leaderships are over: all of earlier terms,
// and that of this one if this replica follows in it.
func (r *Role) CancelOldCalls() {
	term := r.raft.CurrentTerm() // before the state: it rises before a candidate leads
	if r.raft.State() == raft.Follower {
		r.trans.CancelUpTo(term)
	} else {
		r.trans.CancelUpTo(term - 1)
	}
}
