package raftstore

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// readCall is one Read on its way.
type readCall struct {
	*replica.Read
	phase atomic.Int32
	// led: a ReadIndex round or the lease of this replica proves it. Guarded by the backlog's lock
	// until the read runs.
	led bool
	// asked: the leader's index proves it. Guarded likewise.
	asked bool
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
func (c *readCall) ageIn(g *Group, applied uint64) time.Duration {
	if c.led || c.asked {
		return 0
	}
	if c.Level == replica.BoundedStale {
		return c.age
	}
	if known := g.readIndex.Load(); known != nil && known.index <= applied {
		return g.store.opts.Clock.Boot() - known.at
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

// sessionWait is how long a session read waits for its version to be applied
// here before it asks how far the shard is: a replica that gets its log is rarely
// further behind than that.
const sessionWait = 20 * time.Millisecond

// Get reads keys. See Read for how and when it is answered.
func (g *Group) Get(r *replica.Read) {
	g.read(&readCall{Read: r})
}

// read brings a read to where its level is proven: to what is applied here, to the
// next ReadIndex round, or to the leader.
func (g *Group) read(c *readCall) {
	err := c.Validate()
	if err == nil {
		err = g.servesNobody()
	}
	if err == nil && c.Level == replica.Linearizable && !c.AnyReplica && !g.takesAsLeader(c) {
		err = g.unavailable()
	}
	if err == nil {
		c.Leased = g.leaseCovers(c.Read)
		c.led = c.Leased
		if err = g.reads.admit(c); kverr.KindOf(err) == kverr.Overloaded {
			g.store.counters.overloaded.Add(uint64(c.weight()))
		}
	}
	if err != nil {
		c.refuse(phaseWaiting, err)
		return
	}
	g.batches.Suspend()
	if c.Leased {
		g.runLeased(c)
		return
	}
	switch c.Level {
	case replica.Any:
		noteConfirmed(c)
		g.run([]*readCall{c})
	case replica.Session:
		noteConfirmed(c)
		if c.MinVersion <= g.applied.Load().version {
			g.run([]*readCall{c})
			return
		}
		g.trans.PollCommit()
		g.reads.awaitVersion(c, sessionWait, func() {
			if g.reads.stopAwaitingVersion(c) {
				c.progress.confirmed.reset() // it needs a round after all
				g.awaitReadIndex(c)
			}
		})
		g.run(g.reached()) // it may have been applied meanwhile
	case replica.BoundedStale:
		if known := g.readIndex.Load(); known != nil && c.MinVersion <= g.applied.Load().version {
			if c.age = g.store.opts.Clock.Boot() - known.at; c.age <= c.MaxAge {
				g.release(known.index, []*readCall{c})
				return
			}
		}
		g.awaitReadIndex(c)
	default:
		g.awaitReadIndex(c)
	}
}

// serves reports whether this replica leads and may serve as the leader.
func (g *Group) serves() bool {
	t := g.leadership.Load()
	return t != nil && t.ready.Load()
}

// takesAsLeader reports whether a read may wait for a round of this replica.
func (g *Group) takesAsLeader(c *readCall) bool {
	return c.AllowLease && g.holdsGets() || g.serves()
}

// awaitReadIndex has an admitted read wait until it is known how far the shard is.
func (g *Group) awaitReadIndex(c *readCall) {
	if g.takesAsLeader(c) {
		g.reads.awaitRound(c)
		g.store.rounds.Enqueue((*roundGroup)(g))
		return
	}
	if c.Level == replica.Linearizable && !c.AnyReplica { // its leadership is over
		g.drop(c, g.unavailable())
		return
	}
	g.askLeader(c)
}

// drop refuses an admitted read.
func (g *Group) drop(c *readCall, err error) {
	c.refuse(phaseWaiting, err)
	g.reads.remove(c)
}

// readIndex is an index that covers every write that was acknowledged before a
// moment of the clock that goes on during suspend (rule R4).
type readIndex struct {
	at    time.Duration
	index uint64
}

// noteReadIndex notes an index that was found after at.
func (g *Group) noteReadIndex(at time.Duration, index uint64) {
	for {
		known := g.readIndex.Load()
		if known != nil && known.at >= at {
			return
		}
		if g.readIndex.CompareAndSwap(known, &readIndex{at, index}) {
			return
		}
	}
}

// release lets reads run once an index is applied (R2).
func (g *Group) release(index uint64, calls []*readCall) {
	noteConfirmed(calls...)
	g.reads.awaitApplied(index, calls)
	g.run(g.reached())
}

func (g *Group) reached() []*readCall {
	v := g.applied.Load()
	return g.reads.reached(v.index, v.version)
}

// coldReadsPerTask is how many reads one worker takes while they are expected to reach the disk.
const coldReadsPerTask = 8

// run has reads answered by what is applied now, or later. It does not block.
func (g *Group) run(calls []*readCall) {
	calls = slices.DeleteFunc(calls, func(c *readCall) bool { return g.awaitsWriters(c) || g.answerCached(c) })
	size := len(calls)
	if g.store.state.Cold() {
		size = min(size, coldReadsPerTask)
	}
	for task := range slices.Chunk(calls, max(size, 1)) {
		g.store.readers.submit(readTask{g, task})
	}
}

// answerCached answers a read at once if the row cache has all of its keys. The cache has none
// outside the arc of its index (R2).
func (g *Group) answerCached(c *readCall) (answered bool) {
	applied := g.applied.Load()
	if c.checked && c.arc != applied.record.Arc {
		return false
	}
	if applied.lineage.Frozen() || g.excisions.Load()%2 == 1 || g.store.dead.Load() || !c.move(phaseWaiting, phaseBusy) {
		return false
	}
	values := g.cached(applied.index, c.Read)
	if values == nil {
		return !g.putBack(c)
	}
	g.reads.remove(c)
	g.answer(c, values, applied.record, applied.index, applied.version)
	return true
}

// putBack lets a busy read wait again, and reports false if it was refused instead.
func (g *Group) putBack(c *readCall) bool {
	c.move(phaseBusy, phaseWaiting)
	err := g.reads.closedBy() // it may have been passed over while it was busy
	if err != nil {
		g.drop(c, err)
	}
	return err == nil
}

// cached is the values of a read at an index, or nil.
func (g *Group) cached(index uint64, r *replica.Read) (values []replica.Value) {
	if r.Commands != nil {
		return nil
	}
	bytes := 0
	for i, key := range r.Keys {
		v, known := g.rows.Get(index, key)
		if bytes += len(v.Data); !known || r.MaxBytes > 0 && bytes > r.MaxBytes {
			return nil
		}
		if i == 0 {
			values = make([]replica.Value, len(r.Keys))
		}
		values[i] = replica.Value{Found: true, Version: v.Version, Data: v.Data}
	}
	return values
}

// answer completes a busy read with values of the shard as it was at an index.
func (g *Group) answer(c *readCall, values []replica.Value, rec shardmap.Record, index, version uint64) {
	c.Served, c.Record, c.Age = c.served(), rec, c.ageIn(g, index)
	if c.WantTime && (c.led || g.serves()) {
		c.ShardTime = g.reachedTime().base
	}
	if c.Leased {
		g.store.counters.readsLeased.Add(uint64(len(c.Keys)))
	}
	g.store.counters.reads[c.Served].Add(uint64(len(c.Keys)))
	g.served.add(g.shard, len(c.Keys), func(i int) []byte { return c.Keys[i] })
	if c.move(phaseBusy, phaseAnswered) {
		c.progress.copyTo(&c.Timeline)
		c.Done(values, version, nil)
	}
}

// execute answers reads of one group from one view.
func (g *Group) execute(calls []*readCall) {
	// An index from after a freeze does not say how far the shard's keys are: they may have
	// gone on in the neighbour. One from before it does, and then it is not seen here.
	frozen := g.frozen()
	ready := calls[:0]
	for _, c := range calls {
		if frozen != nil && c.proven() {
			g.drop(c, frozen)
			continue
		}
		if !c.move(phaseWaiting, phaseBusy) {
			continue
		}
		if len(c.Keys) == 0 { // it wants to know only that it may be served now
			c.Served = c.served()
			c.move(phaseBusy, phaseAnswered)
			g.reads.remove(c)
			c.progress.copyTo(&c.Timeline)
			c.Done(nil, 0, nil)
			continue
		}
		ready = append(ready, c)
	}
	if len(ready) == 0 {
		return
	}
	l, err := g.openLookup()
	if err == nil {
		defer l.close()
	}
	if g.store.dead.Load() {
		err = kverr.New(kverr.Unavailable, "shard %d: the node has failed", g.shard)
	}
	answered := ready[:0]
	for _, c := range ready {
		var values []replica.Value
		if err == nil {
			l.now, l.slots = g.dueFrom(c), l.record.Arc
			if c.checked {
				l.slots = c.arc
			}
			values, err = l.read(c.Keys, c.MaxBytes)
		}
		if err == nil && c.Commands != nil && len(l.due) == 0 {
			var tooExpensive bool
			tooExpensive, err = l.query(c, values)
			if tooExpensive {
				g.runAsExpensive(c)
				continue
			}
		}
		if err == nil && len(l.due) > 0 {
			c.expensive = false // it returns to an ordinary worker
			g.expireThenRead(c, l.due)
			continue
		}
		answered = append(answered, c)
		if err != nil {
			c.refuse(phaseBusy, err)
			continue
		}
		g.answer(c, values, l.record, l.applied.Index, l.applied.LastVersion)
	}
	g.reads.remove(answered...)
}

// dueFrom is the shard time from which a key's deadline has come for a read; 0
// for one that shows what is applied, whatever the deadlines say.
func (g *Group) dueFrom(c *readCall) uint64 {
	if c.Level != replica.Linearizable || !c.led || c.repeated {
		return 0
	}
	return g.shardNow()
}

// expireThenRead has due keys' expiry applied and then runs the read once more: a key is
// gone when its expiry is applied, not before, and a leader's linearizable read
// does not show one that is due. Where there is no disk space even for that, it
// does: reads go on, and what nobody can expire is there for everybody.
func (g *Group) expireThenRead(c *readCall, due []state.Op) {
	if held := g.locks.Holders(due); len(held) > 0 { // a locked key cannot expire
		if g.putBack(c) {
			g.runAfter(c, held)
		}
		return
	}
	c.repeated = true
	c.move(phaseBusy, phaseWaiting) // its deadline counts again
	g.cleanup.Expire(due, c.Deadline, func(err error) {
		switch kverr.KindOf(err) {
		case kverr.None, kverr.NoSpace:
		case kverr.Deadline:
			// It was proposed for a read that had less time, or met a lock. Whoever has time
			// left looks again.
			c.repeated = false
		default:
			g.drop(c, err)
			return
		}
		g.run([]*readCall{c})
	})
}

// lookup reads keys from one view: an iterator, which shows one moment of the state for
// as long as it is open (see View). A snapshot of Pebble's would too, but who closes one
// runs the compaction picker and waits while the manifest is synced.
type lookup struct {
	group   *Group
	view    statedb.PointReader
	record  shardmap.Record
	applied state.AppliedState // its index and last version
	slots   shardmap.Arc       // what the current read may see of the record's arc
	now     uint64             // shard time by which keys are due; 0: none is
	due     []state.Op         // sweeps of what the last read found due
	buf     []byte
}

// openLookup opens a view of what is applied here. The arc is checked in the view that
// answers (R2): a split applied meanwhile has changed both together.
func (g *Group) openLookup() (*lookup, error) {
	excisions, published := g.excisions.Load(), g.applied.Load()
	view, err := g.store.state.NewPointReader()
	if err != nil {
		g.store.readFailed(err)
		return nil, kverr.New(kverr.Internal, "shard %d: read: %w", g.shard, err)
	}
	l := &lookup{group: g, view: view}
	found := false
	if g.viewIsAt(published) {
		l.record, found = published.record, true
		l.applied = state.AppliedState{Index: published.index, LastVersion: published.version}
	} else if l.record, found, err = state.ReadRecord(l.view, g.Record().Arc.From); err == nil && found {
		l.applied, found, err = state.LoadPosition(l.view, l.record.Arc.From)
	}
	switch {
	case err != nil:
		g.store.readFailed(err)
	case excisions%2 == 1 || g.excisions.Load() != excisions:
		err = kverr.New(kverr.Unavailable, "shard %d: the replica on this node is being replaced", g.shard)
	case !found && g.frozen() != nil: // its neighbour has taken it in
		err = g.frozen()
	case !found:
		err = kverr.New(kverr.Internal, "shard %d: the shard descriptor is missing", g.shard)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// viewIsAt reports whether a view shows exactly the state that was published before it was opened,
// which saves reading the record and the position from it. The view has that state at least. If it
// has a later one, that is either unpublished still or has replaced the published one. Only the
// neighbour in a merge writes the shard's keys too, once this replica is frozen or stopped.
func (g *Group) viewIsAt(published *appliedState) bool {
	return !g.unpublished.Load() && g.applied.Load() == published && !published.lineage.Frozen() && !g.isClosing()
}

// close ends the view. Its error is that of a read, which was told.
func (l *lookup) close() { _ = l.view.Close() }

func (l *lookup) read(keys [][]byte, maxBytes int) ([]replica.Value, error) {
	bytes := 0
	values := make([]replica.Value, len(keys))
	l.due = nil
	for i, k := range keys {
		slot := state.SlotFor(l.record.Shard, k)
		if !l.record.Arc.Contains(slot) || !l.slots.Contains(slot) {
			values[i].WrongShard = true
			continue
		}
		val, found, err := l.get(slot, k)
		if err != nil {
			return nil, err
		}
		if !found {
			continue
		}
		if l.now != 0 && val.Due(l.now) {
			l.due = append(l.due, state.Op{Kind: state.OpSweep, Key: k, Deadline: val.Expires})
		}
		values[i] = replica.Value{Found: true, Version: val.Version, Expires: val.Expires, Ephemeral: val.Ephemeral, Collection: val.Collection, Data: val.Data}
		if bytes > 0 && maxBytes > 0 && bytes+len(val.Data) > maxBytes && !val.Collection {
			values[i].Data, values[i].Omitted = nil, true
		}
		bytes += len(values[i].Data)
	}
	return values, nil
}

// get reads one key, through the row cache.
func (l *lookup) get(slot shardmap.Slot, key []byte) (val state.Value, found bool, err error) {
	g := l.group
	if val, found = g.rows.Get(l.applied.Index, key); found {
		return val, true, nil
	}
	l.buf = state.DataKey(l.buf[:0], slot, key)
	raw, found, err := l.view.Get(l.buf)
	if err != nil {
		g.store.readFailed(err)
		return val, false, kverr.New(kverr.Internal, "shard %d: read: %w", g.shard, err)
	}
	if !found {
		return val, false, nil
	}
	if val, err = state.DecodeValue(raw); err != nil {
		return val, false, kverr.New(kverr.Internal, "shard %d: stored value: %w", g.shard, err)
	}
	g.rows.Add(l.applied.Index, key, val)
	return val, true, nil
}
