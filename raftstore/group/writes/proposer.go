package writes

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// largeEntry is the size from which more entries are put in flight: their
	// transfer then costs more than their sync, so overlapping pays.
	largeEntry = 128 << 10
	// largeInFlight is how many large entries are in flight at most.
	largeInFlight = 4
)

// firstEntryTimeout is how long the first entry of a term is waited for before another
// is proposed. The wait doubles up to maxFirstEntryTimeout, since slow disks need longer for each.
const (
	firstEntryTimeout    = time.Second
	maxFirstEntryTimeout = time.Minute
)

// deposedGrace is how long a deposed leader waits for the log to tell what
// became of its proposals before it answers "outcome unknown".
const deposedGrace = 500 * time.Millisecond

// CommitFirstEntry returns once an empty entry of the leadership is applied, or false if that ends
// first. Raft may refuse the entry through the future that nobody reads, while a transfer of an earlier
// term still counts as in progress, so it is proposed until one is applied.
func (w *Writer) CommitFirstEntry(t *role.Leadership) bool {
	waits := backoff.Policy{First: max(firstEntryTimeout, w.shared.Roles.ElectionTime()), Longest: maxFirstEntryTimeout}
	timeouts := 0
	for committed := false; !committed; {
		p := w.propose(t, nil, 0, 0, time.Now())
		if p == nil {
			return false
		}
		select {
		case <-p.done:
			committed = p.committed
		case <-time.After(waits.Pause(timeouts + 1)):
			w.proposals.forget(p) // it carries no writes, so nobody waits for its outcome
			timeouts++
		case <-t.Done():
			return false
		}
	}
	return true
}

// Run proposes what waits, merged, until the leadership ends.
func (w *Writer) Run(t *role.Leadership) {
	for {
		onlyUrgent, ok := w.awaitWrites(t)
		if !ok || !w.awaitRoom(t) {
			return
		}
		begun := time.Now() // callers are told that the wait for the log is part of the sync
		if !w.awaitLog(t) {
			return
		}
		take, limit := w.queue.take, t.Flow.EntryBytes(w.shared.MaxEntryBytes)
		if onlyUrgent {
			take, limit = w.queue.takeUrgent, w.shared.MaxEntryBytes
		}
		calls, bytes := take(limit)
		calls, ticket := w.gate(t, w.check(calls))
		if len(calls) == 0 {
			continue
		}
		p := w.propose(t, calls, bytes, ticket, begun)
		if p == nil {
			return
		}
		t.Flow.Charge(p.bytes, onlyUrgent)
	}
}

// check refuses the calls that have become pointless while they waited, and returns the others.
func (w *Writer) check(calls []*writeCall) []*writeCall {
	return slices.DeleteFunc(calls, func(c *writeCall) bool {
		if c.Check == nil {
			return false
		}
		err := c.Check()
		if err != nil {
			w.queue.release([]*writeCall{c})
			c.refuse(phaseBusy, err)
		}
		return err != nil
	})
}

// awaitWrites waits until there may be writes to propose. While flow control delays the shard, those
// are only urgent ones (FC1, FC2).
func (w *Writer) awaitWrites(t *role.Leadership) (onlyUrgent, ok bool) {
	for {
		ready, delay := w.queue.ready, w.paceDelay(t)
		var paced <-chan time.Time
		if delay > 0 {
			ready, paced = w.queue.urgent, time.After(min(delay, pacePoll))
		}
		select {
		case <-t.Done():
			return false, false
		case h := <-w.holds:
			w.rest(t, h)
		case <-t.LeaderLease.Due():
			w.proposeLeaseSwitch(t)
		case <-ready:
			ok = true
		case <-paced:
		}
		if delay > 0 && len(w.queue.ready) > 0 {
			t.Flow.NoteDelay()
		}
		if ok {
			return delay > 0, true
		}
	}
}

// awaitRoom waits until another entry may be in flight. While it waits, what
// arrives is merged: small entries in flight are worse than one larger entry.
func (w *Writer) awaitRoom(t *role.Leadership) bool {
	for {
		entries, bytes := w.proposals.InFlight(t.Term)
		if entries < w.shared.EntriesInFlight ||
			entries < largeInFlight && bytes >= entries*largeEntry {
			return true
		}
		select {
		case <-t.Done():
			return false
		case <-w.proposals.left:
		}
	}
}

// awaitLog waits while the node's log is syncing. An entry could be neither stored nor sent before
// that ends, so the writes that arrive meanwhile join it without delaying the others. A large entry
// is encoded during the sync instead.
func (w *Writer) awaitLog(t *role.Leadership) bool {
	if !w.queue.waitsWithin(largeEntry) {
		return true
	}
	free := w.log.Reserve()
	if free == nil {
		return true
	}
	select {
	case <-t.Done():
		return false
	case <-free:
		return true
	}
}

// propose puts one entry into Raft's log. It returns nil, with the calls
// refused as not applied, when the leadership ends before that.
func (w *Writer) propose(t *role.Leadership, calls []*writeCall, bytes int, ticket lease.Ticket, begun time.Time) *proposal {
	t.Stamping.Store(w.role.ShardNow())
	defer t.Stamping.Store(0)
	stamp, ok := w.role.Stamp(t, w.reads.ClockRound)
	if !ok {
		for _, c := range calls {
			c.refuse(phaseBusy, w.role.NotServing())
		}
		w.queue.release(calls)
		return nil
	}
	entry := state.Entry{
		ShardTime: stamp,
		Term:      t.Term,
		Rules:     state.RulesAt(w.shared.Engine.ClusterVersion()),
		Proposal: state.ProposalID{
			Replica: uint64(w.applied.ID()), Nonce: w.shared.Nonce, Counter: w.shared.proposalCount.Add(1),
		},
	}
	n := 0
	for _, c := range calls {
		n += c.proposed()
	}
	entry.Ops = make([]state.Op, 0, n)
	for _, c := range calls {
		entry.Ops = c.appendProposed(entry.Ops)
	}
	if prefixes := w.shared.PreviousValues; prefixes != nil && w.shard != shardmap.SystemShard {
		entry.Previous = prefixes().For(entry.Ops)
	}
	if w.shared.Rules4 {
		entry.Rules = state.Rules4
	}
	entry.ProlongIdempotency()
	t.LeaderLease.Writes.Proposed(entry.Proposal.Counter, entry.Ops)
	data := encode(&entry, bytes)

	p := &proposal{id: entry.Proposal, term: t.Term, stamp: stamp, calls: calls, ops: entry.Ops, bytes: len(data), done: make(chan struct{}), leases: t.CacheLeases, ticket: ticket}
	p.progress.proposed, p.progress.data = begun, &data[0]
	// Answerable first, then findable: a call that another term's entry drops from
	// the table while it still counts as busy would never be answered.
	for _, c := range calls {
		c.entry = &p.progress
		c.move(phaseBusy, phaseProposed)
	}
	w.proposals.add(p)
	w.shared.counters.entriesProposed.Add(1)
	w.shared.counters.writesProposed.Add(uint64(n))
	key := func(i int) []byte { return entry.Ops[i].Key }
	w.served.Add(w.shard, n, key)
	w.written.Add(w.shard, n, key)

	// The future is not waited for: it may never resolve. The apply loop and the table of
	// proposals tell the outcome. No timeout: this blocks only while Raft's main loop is
	// in a log sync, and ends when Raft shuts down.
	w.role.Raft().Apply(data, 0)
	select {
	case <-t.Done(): // too late for endLeadership to have seen this proposal
		w.proposals.deposed(t.Term, time.Now().Add(deposedGrace))
	default:
	}
	return p
}

// entryOverhead covers an entry's header.
const entryOverhead = 128

// encode returns an entry in memory of about its own size. Caches, logs and change
// buffers keep it and count its length, and the bound that memory is allocated by may be
// many times that, for a transaction of many small operations.
func encode(e *state.Entry, bound int) []byte {
	data := e.AppendTo(make([]byte, 0, bound+entryOverhead))
	if cap(data) > 2*len(data)+4<<10 {
		return bytes.Clone(data)
	}
	return data
}

// releaseProposal makes room for what waits. It runs in the apply loop.
func (w *Writer) releaseProposal(p *proposal) {
	if p.committed {
		p.leases.Applied(p.ticket, w.applied.Current().LeasePrefixes)
	}
	w.queue.release(p.calls)
}

// Drain waits until no proposal of the leadership is queued or in flight, and closes the
// queue at that moment: a write may be on its way into it since before the transfer.
func (w *Writer) Drain(ctx context.Context, t *role.Leadership) error {
	tick := time.NewTicker(role.DrainPoll)
	defer tick.Stop()
	for {
		if w.queue.closeIdle(w.role.Unavailable(), func() bool { return w.role.IsCurrent(t) }) {
			return nil
		}
		select {
		case <-t.Done():
			return w.role.NotServing()
		case <-w.closing:
			return kverr.New(kverr.Closed, "shard %d: the node is stopping", w.shard)
		case <-ctx.Done():
			return fmt.Errorf("shard %d: wait for writes in flight: %w", w.shard, ctx.Err())
		case <-tick.C:
		}
	}
}
