package raftstore

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// expireEvery is how late a due key may be noticed by the leader of its shard.
	expireEvery = 200 * time.Millisecond
	// expireBatch is how many due entries of a shard one proposal sweeps. One is
	// under way at a time, so expiry never takes the shard's queue.
	expireBatch = 512
	// expirePause is between two sweeps of a shard that has more due than one takes:
	// some ten thousand keys a second, and time for the writes of others.
	expirePause = 10 * time.Millisecond
	// sweepTimeout is how long a sweep waits for its turn.
	sweepTimeout = 2 * time.Second
)

// expirer has the leaders here propose the expiry of keys that are due. The apply loop
// notes deadlines, the expirer looks at them now and then: a key is gone at most
// expireEvery and the time of a proposal after its deadline.
type expirer struct {
	store   *Store
	more    chan struct{} // capacity 1: a group's sweepMore is set
	expired atomic.Uint64 // keys, by sweeps proposed here
}

func (e *expirer) run() {
	e.store.loops.Go(func() { e.store.Ephemeral().Run(e.store.stopping) })
	tick := time.NewTicker(expireEvery)
	defer tick.Stop()
	for {
		select {
		case <-e.store.stopping:
			return
		case <-tick.C:
			for _, g := range e.store.Groups() {
				e.look(g)
				if leases := g.Leases(); leases != nil {
					leases.Tick()
				}
			}
		case <-e.more:
			if !e.pause() {
				return
			}
			for _, g := range e.store.Groups() {
				if g.sweepMore.Swap(false) {
					e.look(g)
				}
			}
		}
	}
}

func (e *expirer) pause() bool {
	timer := time.NewTimer(expirePause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-e.store.stopping:
		return false
	}
}

// look begins a sweep of a shard that is led from here, if any of its keys is due
// and no sweep is under way.
func (e *expirer) look(g *Group) {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() || g.sweeping.Load() || g.frozen() != nil {
		return
	}
	if err := g.deadlines.ready(g.readDeadlines); err != nil {
		e.readError(g, err)
		return
	}
	now, ok := t.shardNow(g.store.opts.Clock)
	if !ok {
		return
	}
	ops, slots := e.collect(g, now)
	if len(ops) == 0 {
		return
	}
	g.sweeping.Store(true)
	g.Propose(&replica.Write{
		Ops: ops, Deadline: time.Now().Add(sweepTimeout),
		Done: func(results []state.Result, _ uint64, err error) { e.done(g, slots, results, err) },
	})
}

// collect reads what is due.
func (e *expirer) collect(g *Group, now uint64) (ops []state.Op, slots []slotDeadline) {
	var locked []slotDeadline // noted only at the end, or they would be taken again at once
	defer func() {
		for _, s := range locked {
			g.deadlines.note(s.slot, s.deadline)
		}
	}()
	for len(ops) < expireBatch {
		taken := g.deadlines.take(now, 1)
		if len(taken) == 0 {
			return ops, slots
		}
		slot := taken[0].slot
		if !g.Record().Arc.Contains(slot) { // a split gave it away meanwhile
			continue
		}
		due, next, err := g.due(slot, now, expireBatch-len(ops))
		if err != nil {
			g.deadlines.note(slot, taken[0].deadline)
			e.readError(g, err)
			return ops, slots
		}
		if found := len(due); g.locks.Busy() {
			due = e.queueLocked(g, due)
			if len(due) < found {
				locked, next = append(locked, taken[0]), 0
			}
		}
		if next != 0 {
			g.deadlines.note(slot, next)
		}
		if len(due) > 0 {
			ops, slots = append(ops, due...), append(slots, taken[0])
		}
	}
	return ops, slots
}

// queueLocked has the sweeps of locked keys wait for their turn (TX9), and returns the others.
func (e *expirer) queueLocked(g *Group, sweeps []state.Op) (free []state.Op) {
	locked := make(map[string][]state.Op)
	for i, op := range sweeps {
		if len(g.locks.Holders(sweeps[i:i+1])) == 0 {
			free = append(free, op)
		} else {
			locked[string(op.Key)] = append(locked[string(op.Key)], op)
		}
	}
	for key, ops := range locked {
		g.locks.QueueRemoval(key, func(done func()) {
			e.expire(g, ops, time.Now().Add(sweepTimeout), func(error) { done() }) // collect finds what remains
		})
	}
	return free
}

// done runs in the apply loop, or wherever the sweep was refused. What may not
// have been swept is looked at again at the next turn.
func (e *expirer) done(g *Group, slots []slotDeadline, results []state.Result, err error) {
	again := err != nil
	for i := range results {
		switch {
		case results[i].Verdict != state.Applied:
			again = true
		case results[i].Version != 0:
			e.expired.Add(1)
		}
	}
	if again {
		for _, s := range slots {
			g.deadlines.note(s.slot, s.deadline)
		}
	}
	g.sweeping.Store(false)
	if !again && len(results) >= expireBatch { // there is more, and no reason to wait for the next tick
		g.sweepMore.Store(true)
		signal(e.more)
	}
}

func (e *expirer) readError(g *Group, err error) {
	e.store.readFailed(err)
	e.store.opts.Logger.Warn("could not read the expiration index", "shard", g.shard, "err", err)
}

// expire has the expiry of keys applied that a linearizable read here found due, or
// waits with others whose read found them. then is called when that is done, or with
// the reason why it may not be, which says nothing about the read but that it was not
// answered. It must not block.
func (e *expirer) expire(g *Group, sweeps []state.Op, deadline time.Time, then func(error)) {
	mine := g.expiries.join(sweeps, then)
	if len(mine) == 0 {
		return
	}
	if others := time.Now().Add(sweepTimeout); deadline.Before(others) {
		deadline = others
	}
	g.Propose(&replica.Write{Ops: mine, Deadline: deadline, Done: func(results []state.Result, _ uint64, err error) {
		for i := range results {
			if results[i].Version != 0 {
				e.expired.Add(1)
			}
			if results[i].Verdict == state.Locked {
				err = kverr.New(kverr.Deadline, "shard %d: an expired key is locked by a transaction", g.shard)
			}
		}
		if kverr.KindOf(err) == kverr.OutcomeUnknown {
			err = kverr.New(kverr.Unavailable, "shard %d: the removal of an expired key was proposed, but its outcome is not known yet", g.shard)
		}
		g.expiries.finish(mine, err)
	}})
}

// deadlines knows for each slot of a shard a time before which no key of the slot
// is due: never later than the first entry of the slot's index of deadlines, and
// at most one number per slot. The apply loop of every replica feeds it; a leader
// reads the index once, for what was there before, and asks it what to sweep.
type deadlines struct {
	mu     sync.Mutex
	read   bool // the index has been read since the state was loaded
	states int  // that were replaced
	at     map[shardmap.Slot]uint64
	byTime slotHeap // an item is outdated unless at has the same
}

type slotDeadline struct {
	slot     shardmap.Slot
	deadline uint64
}

// note says that a key of the slot has this deadline.
func (d *deadlines) note(slot shardmap.Slot, deadline uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteLocked(slot, deadline)
}

func (d *deadlines) noteLocked(slot shardmap.Slot, deadline uint64) {
	if old, ok := d.at[slot]; ok && old <= deadline {
		return
	}
	if d.at == nil {
		d.at = make(map[shardmap.Slot]uint64)
	}
	d.at[slot] = deadline
	heap.Push(&d.byTime, slotDeadline{slot, deadline})
	d.trimLocked()
}

// trimLocked drops the outdated items when they are most of all.
func (d *deadlines) trimLocked() {
	if len(d.byTime) <= 2*len(d.at)+16 {
		return
	}
	d.byTime = d.byTime[:0]
	for s, at := range d.at {
		d.byTime = append(d.byTime, slotDeadline{s, at})
	}
	heap.Init(&d.byTime)
}

// forget drops everything: the state was replaced.
func (d *deadlines) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.read, d.at, d.byTime = false, nil, nil
	d.states++
}

// take removes and returns up to limit slots that may have a key due at now, the
// most overdue first. Who takes a slot looks at its index and notes what is left.
func (d *deadlines) take(now uint64, limit int) (slots []slotDeadline) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.byTime) > 0 && len(slots) < limit {
		first := d.byTime[0]
		current := d.at[first.slot] == first.deadline
		if current && first.deadline > now {
			break
		}
		heap.Pop(&d.byTime)
		if current {
			delete(d.at, first.slot)
			slots = append(slots, first)
		}
	}
	d.trimLocked()
	return slots
}

// ready makes sure the index has been read, by means of read.
func (d *deadlines) ready(read func(note func(shardmap.Slot, uint64)) error) error {
	d.mu.Lock()
	done := d.read
	states := d.states
	d.mu.Unlock()
	if done {
		return nil
	}
	// Not under the lock, for the apply loop waits for it. What is applied meanwhile
	// is noted besides.
	if err := read(d.note); err != nil {
		return err
	}
	d.mu.Lock()
	d.read = d.states == states // or what was read is another state's
	d.mu.Unlock()
	return nil
}

type slotHeap []slotDeadline

func (h slotHeap) Len() int           { return len(h) }
func (h slotHeap) Less(i, j int) bool { return h[i].deadline < h[j].deadline }
func (h slotHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *slotHeap) Push(x any)        { *h = append(*h, x.(slotDeadline)) }
func (h *slotHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}

// noteDeadlines is the apply loop's part.
func (g *Group) noteDeadlines(changes []state.Change) {
	for i := range changes {
		if c := &changes[i]; c.Expires != 0 {
			g.deadlines.note(state.SlotFor(g.shard, c.Key), c.Expires)
		}
	}
}

// readDeadlines notes the first deadline of every slot of the arc. A slot without
// any is jumped over: the seek lands on the next key, whatever it is.
func (g *Group) readDeadlines(note func(shardmap.Slot, uint64)) (err error) {
	arc := g.Record().Arc
	from, to := state.Span(arc)
	it, err := g.store.state.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for slot := arc.From; slot < arc.To && !g.isClosing(); {
		first, _ := state.DeadlineSpan(slot)
		if !it.SeekGE(first) {
			break
		}
		found, deadline, _, ok := state.ParseDeadlineKey(it.Key())
		if ok {
			note(found, deadline)
			slot = found + 1
			continue
		}
		next, err := state.SlotOfKey(it.Key())
		if err != nil {
			return err
		}
		// A later kind of this slot, or an earlier one of another.
		slot = max(slot+1, next)
	}
	return it.Error()
}

// due reads up to limit entries of a slot's index that are due at now, and returns
// the deadline of the first that is left, 0 if there is none.
func (g *Group) due(slot shardmap.Slot, now uint64, limit int) (ops []state.Op, next uint64, err error) {
	from, to := state.DeadlineSpan(slot)
	it, err := g.store.state.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		_, deadline, key, sound := state.ParseDeadlineKey(it.Key())
		if !sound {
			return nil, 0, kverr.New(kverr.Internal, "shard %d: malformed key %x in the expiration index", g.shard, it.Key())
		}
		if deadline > now || len(ops) == limit {
			return ops, deadline, nil
		}
		ops = append(ops, state.Op{Kind: state.OpSweep, Key: append([]byte(nil), key...), Deadline: deadline})
	}
	return ops, 0, it.Error()
}

// expiries are the sweeps of due keys that a group's linearizable reads wait for: one
// under way per key, however many readers a hot key has when it comes due. They need
// no bound of their own, since each has a reader that was admitted to the backlog.
type expiries struct {
	mu struct {
		sync.Mutex
		underWay map[string]*expiry
	}
}

// expiry is one sweep under way.
type expiry struct{ readers []*expiryReader }

// expiryReader waits for the sweeps of all that it found due.
type expiryReader struct {
	left int
	err  error // the first; see outweighs
	then func(error)
}

// name tells a sweep from every other: a key that was written again has another
// deadline.
func (e *expiries) name(sweep *state.Op) string {
	return string(append(binary.BigEndian.AppendUint64(nil, sweep.Deadline), sweep.Key...))
}

// join has then called when all sweeps were seen to, and returns those that nobody
// had under way: the caller has to propose them, and to call finish for each.
func (e *expiries) join(sweeps []state.Op, then func(error)) (mine []state.Op) {
	r := &expiryReader{left: len(sweeps), then: then}
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range sweeps {
		name := e.name(&sweeps[i])
		x := e.mu.underWay[name]
		if x == nil {
			x = new(expiry)
			if e.mu.underWay == nil {
				e.mu.underWay = make(map[string]*expiry)
			}
			e.mu.underWay[name] = x
			sweep := sweeps[i]
			sweep.Key = bytes.Clone(sweep.Key) // it may outlive the read that it is borrowed from
			mine = append(mine, sweep)
		}
		x.readers = append(x.readers, r)
	}
	return mine
}

// finish tells the readers of these sweeps what came of them.
func (e *expiries) finish(sweeps []state.Op, err error) {
	var through []*expiryReader
	e.mu.Lock()
	for i := range sweeps {
		name := e.name(&sweeps[i])
		for _, r := range e.mu.underWay[name].readers {
			if r.err == nil || outweighs(err, r.err) {
				r.err = err
			}
			if r.left--; r.left == 0 {
				through = append(through, r)
			}
		}
		delete(e.mu.underWay, name)
	}
	e.mu.Unlock()
	for _, r := range through {
		r.then(r.err)
	}
}

// outweighs reports whether an error tells a reader more than one that it was told of
// another key. A read goes on after one of kind NoSpace, and tries again after Deadline;
// after every other it must not be answered as though its leader led.
func outweighs(err, than error) bool { return err != nil && !readGoesOn(err) && readGoesOn(than) }

func readGoesOn(err error) bool {
	kind := kverr.KindOf(err)
	return kind == kverr.NoSpace || kind == kverr.Deadline
}
