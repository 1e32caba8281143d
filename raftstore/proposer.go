package raftstore

import (
	"bytes"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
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

// runProposer proposes the shard's writes whenever this replica leads, until the group
// closes. Nobody else proposes, so entries reach Raft in the order they were stamped.
func (g *Group) runProposer() {
	for {
		select {
		case <-g.closing:
			return
		case <-g.elected:
		}
		t := g.leadership.Load()
		if t == nil || !g.becomeReady(t) {
			continue
		}
		g.proposeMerged(t)
	}
}

// proposeMerged proposes what waits, merged, until the leadership ends.
func (g *Group) proposeMerged(t *leadership) {
	for {
		onlyUrgent, ok := g.awaitWrites(t)
		if !ok || !g.awaitRoom(t) {
			return
		}
		begun := time.Now() // callers are told that the wait for the log is part of the sync
		if !g.awaitLog(t) {
			return
		}
		take, limit := g.queue.take, t.flow.EntryBytes(g.store.opts.MaxEntryBytes)
		if onlyUrgent {
			take, limit = g.queue.takeUrgent, g.store.opts.MaxEntryBytes
		}
		calls, bytes := take(limit)
		calls, ticket := g.gate(t, calls)
		if len(calls) == 0 {
			continue
		}
		p := g.propose(t, calls, bytes, ticket, begun)
		if p == nil {
			return
		}
		t.flow.Charge(p.bytes, onlyUrgent)
	}
}

// awaitWrites waits until there may be writes to propose. While flow control delays the shard, those
// are only urgent ones (FC1, FC2).
func (g *Group) awaitWrites(t *leadership) (onlyUrgent, ok bool) {
	for {
		ready, delay := g.queue.ready, g.paceDelay(t)
		var paced <-chan time.Time
		if delay > 0 {
			ready, paced = g.queue.urgent, time.After(min(delay, pacePoll))
		}
		select {
		case <-t.done:
			return false, false
		case h := <-g.holds:
			g.rest(t, h)
		case <-t.lease.Due():
			g.proposeLeaseSwitch(t)
		case <-ready:
			ok = true
		case <-paced:
		}
		if delay > 0 && len(g.queue.ready) > 0 {
			t.flow.NoteDelay()
		}
		if ok {
			return delay > 0, true
		}
	}
}

// awaitRoom waits until another entry may be in flight. While it waits, what
// arrives is merged: small entries in flight are worse than one larger entry.
func (g *Group) awaitRoom(t *leadership) bool {
	for {
		entries, bytes := g.proposals.inFlight(t.term)
		if entries < g.store.opts.EntriesInFlight ||
			entries < largeInFlight && bytes >= entries*largeEntry {
			return true
		}
		select {
		case <-t.done:
			return false
		case <-g.proposals.left:
		}
	}
}

// awaitLog waits while the node's log is syncing. An entry could be neither stored nor sent before
// that ends, so the writes that arrive meanwhile join it without delaying the others. A large entry
// is encoded during the sync instead.
func (g *Group) awaitLog(t *leadership) bool {
	if !g.queue.waitsWithin(largeEntry) {
		return true
	}
	free := g.log.Reserve()
	if free == nil {
		return true
	}
	select {
	case <-t.done:
		return false
	case <-free:
		return true
	}
}

// propose puts one entry into Raft's log. It returns nil, with the calls
// refused as not applied, when the leadership ends before that.
func (g *Group) propose(t *leadership, calls []*writeCall, bytes int, ticket lease.Ticket, begun time.Time) *proposal {
	t.stamping.Store(g.shardNow())
	defer t.stamping.Store(0)
	stamp, ok := g.stamp(t)
	if !ok {
		for _, c := range calls {
			c.refuse(phaseBusy, g.notServing())
		}
		g.queue.release(calls)
		return nil
	}
	entry := state.Entry{
		ShardTime: stamp,
		Term:      t.term,
		Rules:     state.RulesAt(g.store.Level()),
		Proposal: state.ProposalID{
			Replica: uint64(g.replica), Nonce: g.store.opts.Nonce, Counter: g.store.proposalCount.Add(1),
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
	if prefixes := g.store.opts.PreviousValues; prefixes != nil && g.shard != shardmap.SystemShard && feature.CompleteEvents.EnabledAt(g.store.Level()) {
		entry.Previous = prefixes().For(entry.Ops)
	}
	entry.ProlongIdempotency()
	t.lease.Writes.Proposed(entry.Proposal.Counter, entry.Ops)
	data := encode(&entry, bytes)

	p := &proposal{id: entry.Proposal, term: t.term, stamp: stamp, calls: calls, bytes: len(data), done: make(chan struct{}), leases: t.leases, ticket: ticket}
	p.progress.proposed, p.progress.data = begun, &data[0]
	// Answerable first, then findable: a call that another term's entry drops from
	// the table while it still counts as busy would never be answered.
	for _, c := range calls {
		c.entry = &p.progress
		c.move(phaseBusy, phaseProposed)
	}
	g.proposals.add(p)
	g.store.counters.entriesProposed.Add(1)
	g.store.counters.writesProposed.Add(uint64(n))
	g.served.add(g.shard, n, func(i int) []byte { return entry.Ops[i].Key })

	// The future is not waited for: it may never resolve. The apply loop and the table of
	// proposals tell the outcome. No timeout: this blocks only while Raft's main loop is
	// in a log sync, and ends when Raft shuts down.
	g.raft.Apply(data, 0)
	select {
	case <-t.done: // too late for endLeadership to have seen this proposal
		g.proposals.deposed(t.term, time.Now().Add(deposedGrace))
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
func (g *Group) releaseProposal(p *proposal) {
	if p.committed {
		p.leases.Applied(p.ticket, g.applied.Load().leasePrefixes)
	}
	g.queue.release(p.calls)
}

// proposal is one entry handed to Raft that the log has not shown as committed or lost.
type proposal struct {
	id        state.ProposalID
	term      uint64
	calls     []*writeCall
	bytes     int
	stamp     uint64        // its shard time
	done      chan struct{} // closed when it leaves the table
	committed bool          // its entry was applied, not lost; valid once done is closed
	// giveUp is when its callers are told "outcome unknown" although the log may
	// still tell: zero while the leadership that proposed it lasts.
	giveUp time.Time

	leases *lease.Table
	ticket lease.Ticket

	progress entryProgress
}

// proposalTable is the table of proposals in flight (rule L6). The apply loop, not a
// Raft future, completes them: by their id when their entry is applied, and as
// not applied when an entry of a later term is, because a later term's entry
// has then taken the place in the log that theirs would have had.
type proposalTable struct {
	done func(*proposal) // called for each that leaves, outside the lock
	left chan struct{}   // capacity 1: a proposal has left the table

	mu struct {
		sync.Mutex
		open map[uint64]*proposal // by counter; ids of other processes are never in it
	}
}

func newProposalTable(done func(*proposal)) *proposalTable {
	t := &proposalTable{done: done, left: make(chan struct{}, 1)}
	t.mu.open = make(map[uint64]*proposal)
	return t
}

func (t *proposalTable) add(p *proposal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.open[p.id.Counter] = p
}

// has reports whether the proposal with this id is one of ours and not answered yet.
func (t *proposalTable) has(id state.ProposalID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.mu.open[id.Counter]
	return p != nil && p.id == id
}

// complete answers the proposal with this id, if it is one of ours, with the results
// of its operations in order.
func (t *proposalTable) complete(id state.ProposalID, results []state.Result, version uint64) {
	t.mu.Lock()
	p := t.mu.open[id.Counter]
	if p == nil || p.id != id { // another replica's, or from before a restart
		t.mu.Unlock()
		return
	}
	delete(t.mu.open, id.Counter)
	t.mu.Unlock()

	p.committed = true
	for _, c := range p.calls {
		n := c.proposed()
		c.answer(results[:n:n], version)
		results = results[n:]
	}
	t.finish(p)
}

// forget takes out a proposal without calls.
func (t *proposalTable) forget(p *proposal) {
	t.mu.Lock()
	_, open := t.mu.open[p.id.Counter]
	delete(t.mu.open, p.id.Counter)
	t.mu.Unlock()
	if open {
		t.finish(p)
	}
}

// refuseBefore answers every proposal of an earlier term as not applied.
func (t *proposalTable) refuseBefore(term uint64) {
	t.refuse(func(p *proposal) bool { return p.term < term },
		kverr.NotLeader, "the write was not applied: another leader's entry replaced it in the log")
}

// abandon answers everything as unknown: the group stops.
func (t *proposalTable) abandon() {
	t.refuse(func(*proposal) bool { return true },
		kverr.OutcomeUnknown, "the replica stopped before the write's outcome was known")
}

func (t *proposalTable) refuse(which func(*proposal) bool, kind kverr.Kind, message string) {
	t.mu.Lock()
	var gone []*proposal
	for n, p := range t.mu.open {
		if which(p) {
			delete(t.mu.open, n)
			gone = append(gone, p)
		}
	}
	t.mu.Unlock()
	for _, p := range gone {
		err := kverr.New(kind, "%s", message)
		for _, c := range p.calls {
			c.refuse(phaseProposed, err)
		}
		t.finish(p)
	}
}

func (t *proposalTable) finish(p *proposal) {
	close(p.done)
	t.done(p)
	signal(t.left)
}

// deposed notes that the leadership of term is over: what the log has not told
// by giveUp is answered as unknown, so that a caller with a request id can ask
// the new leader.
func (t *proposalTable) deposed(term uint64, giveUp time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if p.term == term && p.giveUp.IsZero() {
			p.giveUp = giveUp
		}
	}
}

// expire answers calls past their deadline as unknown. Their proposals stay: they count
// as in flight until the log shows what became of them.
func (t *proposalTable) expire(now time.Time) {
	var late []*writeCall
	t.mu.Lock()
	for _, p := range t.mu.open {
		given := !p.giveUp.IsZero() && now.After(p.giveUp)
		for _, c := range p.calls {
			if given || now.After(c.Deadline) {
				late = append(late, c)
			}
		}
	}
	t.mu.Unlock()
	for _, c := range late {
		c.refuse(phaseProposed, kverr.New(kverr.OutcomeUnknown, "the write was proposed, but its outcome is not known yet"))
	}
}

// inFlight is how many proposals of the term are open, and their bytes.
func (t *proposalTable) inFlight(term uint64) (entries, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if p.term == term {
			entries++
			bytes += p.bytes
		}
	}
	return entries, bytes
}
