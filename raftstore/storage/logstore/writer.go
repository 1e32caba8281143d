package logstore

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// The writer changes the database, and nobody else does. It collects requests of all groups
// and commits them with one sync, on a goroutine of its own or on that of a caller who finds
// it at rest.

const (
	queueLen      = 1024
	maxBatchBytes = 4 << 20 // one larger request makes a larger batch
	// probeInterval: an idle disk is asked for a sync that often, so that a hung
	// one is noticed before there is work (D1).
	probeInterval = time.Second
	// restAfter is how long nothing must have been written for the cache to be emptied:
	// followers have had what is in it, and memory that nobody needs is for others.
	restAfter = 10 * time.Second
	// busyBatches is for how many batches the log counts as busy after two requests have overlapped.
	busyBatches = 8
)

// request is one op on its way through the writer. Without a group it runs in a
// batch of its own.
type request struct {
	op    op
	group *Group
	bytes int
	at    time.Time  // when it was submitted
	err   error      // the refusal, set by the writer
	done  chan error // buffered; never answered on a dead database
	// told: it was answered before the sync.
	told bool
}

// writer appends for all groups.
type writer struct {
	db *DB
	// turn is full while somebody commits. It is no mutex: whoever waits may do so for a hung
	// disk, and virtual time stands still for a mutex.
	turn    chan struct{}
	queue   <-chan *request
	stop    <-chan struct{}
	held    *request // taken from the queue, for the next batch
	taken   []*request
	bytes   int
	batch   batch
	batches uint64
	served  time.Time // when the last request came
	synced  time.Time // when the last sync ended
	pacer   pacer

	reservations reservations
	called       []*Group // those that have reserved a place in the next batch
	calledAt     time.Time
	busy         int // for so many more batches
}

// run ends when the database is closed, with an empty queue, or dead.
func (w *writer) run() {
	probe := time.NewTimer(probeInterval)
	defer probe.Stop()
	for ok := true; ok; {
		if r := w.held; r != nil {
			w.held = nil
			ok = w.inTurn(func() bool { return w.serve(r) })
			continue
		}
		select {
		case r := <-w.queue:
			ok = w.inTurn(func() bool { return w.serve(r) })
		case <-probe.C:
			wait := probeInterval
			ok = w.inTurn(func() bool {
				// Only a sync shows that the disk works, so other writes do not postpone the probe.
				if since := time.Since(w.synced); since < probeInterval {
					wait -= since
					return true
				}
				return w.probe(time.Since(w.served))
			})
			probe.Reset(wait)
		case <-w.db.dead:
			return
		case <-w.stop:
			return
		}
	}
}

func (w *writer) inTurn(do func() bool) bool {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	return do()
}

// serveHere serves a request on the caller's goroutine if nobody else is at it, which saves two
// hand-overs, and returns false if it did not. A leader's entries always take the writer's own:
// while they are synced the caller sends them.
func (w *writer) serveHere(r *request) bool {
	if o, appends := r.op.(*appendOp); r.group == nil || appends && o.early || w.db.opts.SyncPacing > 0 || len(w.queue) > 0 {
		return false
	}
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
		if w.busy > 0 { // only the writer's own goroutine collects others for the same sync
			return false
		}
		w.begin(r)
		w.finish()
		return true
	default:
		return false
	}
}

// serve commits first and what else is waiting. It returns false when the
// database is dead.
func (w *writer) serve(first *request) bool {
	w.begin(first)
	w.collect(first)
	return w.finish()
}

// begin makes first the only request of the next batch.
func (w *writer) begin(first *request) {
	w.db.pendingSince.Store(int64(first.at.Sub(w.db.start)) + 1)
	w.served = first.at
	w.batches++
	w.taken, w.bytes = w.taken[:0], 0
	w.take(first)
}

// finish commits what was taken and answers. It returns false when the database is dead.
func (w *writer) finish() bool {
	w.reservations.open()
	if !w.commit() {
		return false
	}
	w.called, w.calledAt = w.reservations.call(w.called), time.Now()
	w.busy = max(w.busy-1, 0)
	if len(w.taken)+len(w.called)+len(w.queue) > 1 {
		w.busy = busyBatches
	}
	for i, r := range w.taken {
		if !r.told {
			r.done <- r.err
		}
		w.taken[i] = nil // its entries are not kept from the collector
	}
	w.db.pendingSince.Store(0)
	return true
}

// collect takes what waits, and paces.
func (w *writer) collect(first *request) {
	w.awaitCalled()
	if w.busy > 0 && w.open() {
		// One message often brings appends for several groups, whose goroutines are ready to run.
		runtime.Gosched()
	}
	w.takeWaiting()
	missing := w.pacer.expected(first.at) - len(w.taken)
	if w.db.opts.SyncPacing == 0 || missing <= 0 {
		return
	}
	pace := time.NewTimer(w.db.opts.SyncPacing)
	defer pace.Stop()
	for ; missing > 0 && w.open(); missing-- {
		select {
		case r := <-w.queue:
			w.offer(r)
		case <-pace.C:
			return
		}
	}
}

func (w *writer) takeWaiting() {
	for w.open() {
		select {
		case r := <-w.queue:
			w.offer(r)
		default:
			return
		}
	}
}

// open says whether the batch has room.
func (w *writer) open() bool {
	return w.held == nil && w.bytes < maxBatchBytes && len(w.taken) < queueLen && w.taken[0].group != nil
}

// offer takes a request, or holds it for the next batch when its group has one
// in this batch already: ops are staged against committed state only.
func (w *writer) offer(r *request) {
	if r.group == nil || r.group.batch == w.batches {
		w.held = r
		return
	}
	w.take(r)
}

func (w *writer) take(r *request) {
	if r.group != nil {
		r.group.batch = w.batches
	}
	w.taken = append(w.taken, r)
	w.bytes += r.bytes
}

// commit makes what was taken durable and shows it to readers.
func (w *writer) commit() bool {
	d := w.db
	b := &w.batch
	defer b.reset()
	for _, r := range w.taken {
		err := r.op.stage(b)
		if no, ok := errors.AsType[refusal](err); ok {
			r.err = no.error
		} else if err != nil {
			d.fail(err)
			return false
		}
	}
	if !b.empty() && !w.apply(b) {
		return false
	}
	for _, r := range w.taken {
		if r.told {
			r.group.synced()
		} else if r.err == nil {
			r.op.publish()
		}
	}
	if b.writeHighWater {
		if err := d.highWater.write(); err != nil {
			d.fail(err)
			return false
		}
	}
	if b.sync {
		w.pacer.committed(w.taken, d.opts.SyncPacing)
	}
	return true
}

func (w *writer) apply(b *batch) bool {
	d := w.db
	if b.entries > 0 {
		d.opts.Failpoints.Hit(failpoint.LogAppendBefore)
	}
	if b.votes {
		d.opts.Failpoints.Hit(failpoint.VoteBefore)
	}
	if b.truncated {
		d.opts.Failpoints.Hit(failpoint.LogCutBefore)
	}
	if !w.store(b) {
		return false
	}
	if b.entries > 0 {
		d.opts.Failpoints.Hit(failpoint.LogAppendAfter)
	}
	if b.votes {
		d.opts.Failpoints.Hit(failpoint.VoteAfter)
	}
	if b.truncated {
		d.opts.Failpoints.Hit(failpoint.LogCut)
	}
	if b.sync {
		d.syncs.Add(1)
	}
	d.entries.Add(uint64(b.entries))
	d.bytes.Add(uint64(b.bytes))
	return true
}

// store returns true only if the batch is in the database, and durable if it must be.
func (w *writer) store(b *batch) bool {
	d := w.db
	began := time.Now()
	if !b.early {
		w.beforeSync(b)
	}
	if err := d.segments.Write(b.changes); err != nil {
		d.fail(fmt.Errorf("logstore: commit: %w", err))
		return false
	}
	if b.early {
		w.tellEarly()
		w.beforeSync(b)
	}
	if b.sync {
		if err := d.segments.Sync(); err != nil {
			d.fail(fmt.Errorf("logstore: commit: %w", err))
			return false
		}
		w.synced = time.Now()
		took := w.synced.Sub(began)
		d.syncTimes.Observe(took, 1)
		d.syncBefore.Store(d.lastSync.Swap(int64(took)))
	}
	return d.alive() // another goroutine may have failed meanwhile
}

func (w *writer) beforeSync(b *batch) {
	if b.sync && w.db.opts.BeforeSync != nil {
		w.db.opts.BeforeSync()
	}
}

// tellEarly shows the entries of leaders, which are written and not synced, and answers for
// them. The sync that follows covers what was written before it.
func (w *writer) tellEarly() {
	for _, r := range w.taken {
		if o, ok := r.op.(*appendOp); ok && o.early && r.err == nil {
			o.show(true)
			r.told = true
			r.done <- nil
		}
	}
}

// probe syncs a few bytes that mean nothing, after a rest of some length.
func (w *writer) probe(rest time.Duration) bool {
	if rest >= restAfter {
		w.db.cache.clear()
	}
	w.db.pendingSince.Store(int64(time.Since(w.db.start)) + 1)
	if !w.store(&batch{sync: true}) {
		return false
	}
	w.db.pendingSince.Store(0)
	return true
}

// op is one change, run by the writer. stage checks it against the committed
// state and adds it to the batch; it adds nothing when it returns a refusal, and
// any other error is the end of the database. publish shows the change to
// readers once the batch is committed.
type op interface {
	stage(b *batch) error
	publish()
}

// appendOp stores entries.
type appendOp struct {
	group *Group
	logs  []*raft.Log
	// See Group.StoreLeaderLogs for these two.
	early    bool
	onSynced func(last uint64)
}

func (o *appendOp) stage(b *batch) error {
	g, s := o.group, &o.group.state
	first := o.logs[0].Index
	if s.retired {
		return g.retiredRefusal()
	}
	if s.boundary == 0 || first <= s.boundary || first > s.last+1 {
		return fmt.Errorf("logstore: group %d: L1: entry %d does not continue the log %d..%d",
			g.id, first, s.boundary, s.last)
	}
	for i, l := range o.logs {
		if l.Index != first+uint64(i) {
			return fmt.Errorf("logstore: group %d: L1: entry %d is followed by %d", g.id, first+uint64(i)-1, l.Index)
		}
	}
	if first <= s.last {
		o.early = false
		// Raft has forgotten this end of the log; left behind, it would be the
		// log's end again after a restart.
		if err := g.truncateSuffix(b, first); err != nil {
			return err
		}
	}
	for _, l := range o.logs {
		b.putEntry(g.id, l)
	}
	b.entries += len(o.logs)
	b.sync = true
	b.early = b.early || o.early
	return nil
}

func (o *appendOp) publish() {
	o.show(false)
	o.group.db.highWater.note(o.group)
	if o.onSynced != nil {
		o.onSynced(o.group.state.last)
	}
}

// show lets readers see the entries.
func (o *appendOp) show(unsynced bool) {
	// The cache first: it may hold other entries of a log that was cut.
	for _, l := range o.logs {
		o.group.db.cache.put(o.group.id, l)
	}
	l := o.logs[len(o.logs)-1]
	o.group.change(func(s *logState) {
		s.last, s.lastTerm = l.Index, l.Term
		for _, l := range o.logs {
			o.group.sizes.add(l.Index, entryKeyLen+entrySize(l))
		}
		if unsynced {
			o.group.unsyncedFrom, o.group.untilSynced = o.logs[0].Index, make(chan struct{})
			o.group.onSynced = o.onSynced
		}
	})
}

// deleteRangeOp removes the log's beginning or its end. Both are published while
// they are staged: readers must not look for what is about to go.
type deleteRangeOp struct {
	group    *Group
	min, max uint64
}

func (o *deleteRangeOp) publish() {}

func (o *deleteRangeOp) stage(b *batch) error {
	g, s := o.group, &o.group.state
	switch {
	case s.retired:
		return g.retiredRefusal()
	case o.min > o.max || o.min > s.last || s.boundary == 0:
		return nil
	case o.min <= s.boundary:
		return g.truncatePrefix(b, o.max)
	case o.max >= s.last:
		return g.truncateSuffix(b, o.min)
	}
	return fmt.Errorf("logstore: group %d: L1: deleting %d..%d would leave a hole in %d..%d",
		g.id, o.min, o.max, s.boundary, s.last)
}

// truncateSuffix removes the entries from index from on; from is above the boundary.
func (g *Group) truncateSuffix(b *batch, from uint64) error {
	s := &g.state
	term, err := g.termAt(from - 1)
	if err != nil {
		return err
	}
	// L3: before the batch, or a crash between the two would look like a loss.
	if err := g.db.highWater.lowerLast(g, from-1, term); err != nil {
		return err
	}
	b.deleteEntries(g.id, from, s.last+1)
	g.change(func(s *logState) {
		s.last, s.lastTerm = from-1, term
		s.truncations++
		g.sizes.truncateSuffix(from - 1)
	})
	return nil
}

// pacer says how many groups a sync should wait for (Options.SyncPacing). Groups write
// one thing at a time and wait for it, so under load those of the last two commits will
// write again at once. Without the wait they would fall into two halves that take
// turns, and pay two syncs for each write.
type pacer struct {
	commits uint64    // number of the last commit
	size    int       // groups in it
	recent  int       // groups in the last two
	until   time.Time // when they are forgotten
}

// idlePacings: after a pause of so many pacings the groups count as idle, and a single
// write does not wait for them.
const idlePacings = 4

// expected is how many groups a batch begun at that time should have.
func (c *pacer) expected(begun time.Time) int {
	if begun.After(c.until) {
		c.size, c.recent = 0, 0
		c.commits++ // no group was in this one
	}
	return c.recent
}

// committed notes a commit of these requests, just synced.
func (c *pacer) committed(taken []*request, pacing time.Duration) {
	both := 0
	for _, r := range taken {
		if r.group == nil {
			continue
		}
		if r.group.committed == c.commits {
			both++
		}
		r.group.committed = c.commits + 1
	}
	c.commits++
	c.recent = len(taken) + c.size - both
	c.size = len(taken)
	c.until = time.Now().Add(idlePacings * pacing)
}
