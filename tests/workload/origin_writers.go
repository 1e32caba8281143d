package workload

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/history"
)

// This file has the writers of an Origin, and what happens to them.

// way is how a writer keeps the cache right.
type way string

const (
	byChange         way = "Change"
	byChangeAndStore way = "ChangeAndStore"
	byInvalidate     way = "Invalidate"
	byInvalidateAll  way = "InvalidateAll"
)

func (w way) marks() bool { return w == byChange || w == byChangeAndStore }

// mishap is what happens to a writer.
type mishap string

const (
	killed   mishap = "killed"
	paused   mishap = "paused"
	canceled mishap = "canceled"
	panicked mishap = "panicked"
)

// writeStep is where a mishap strikes.
type writeStep string

const (
	beforeMarking writeStep = "before marking"
	duringMarking writeStep = "during marking"
	beforeCommit  writeStep = "before the commit"
	duringCommit  writeStep = "during the commit" // the origin has the request, and applies it later
	afterCommit   writeStep = "after the commit"
	duringEnd     writeStep = "during the end"
)

const (
	// markLife is how long a mark stays live after its last renewal.
	markLife = 5 * time.Second
	// honestSlack is by how much shard time may fall behind when a leader changes, although all clocks are right.
	honestSlack = 250 * time.Millisecond
	// watchersPerWrite read the rows of a write from before it until its last guarantee has begun.
	watchersPerWrite = 2
)

var (
	beyondMarks = Span{markLife + time.Second, 2 * markLife}
	aMoment     = Span{0, 300 * time.Millisecond}
	watchThink  = Span{50 * time.Millisecond, 600 * time.Millisecond}
)

// errInterrupted does not match context.Canceled, so that only the cache can have returned that.
var errInterrupted = errors.New("the writer was interrupted, and does not know the outcome of its commit")

// writePlan is everything that is drawn for a write.
type writePlan struct {
	way    way
	mishap mishap // empty for none
	step   writeStep

	deletes     bool
	heedsCancel bool          // the function returns an error if its caller has hung up
	event       int32         // which start or end of a client call is struck, while marking or ending
	pause       time.Duration // how long a pause lasts
	commitTime  time.Duration // from the request of the commit until the origin applies it
	afterwards  time.Duration // from the commit until the function returns
}

func (p writePlan) mishapName() string { return fmt.Sprint(p.mishap, " ", p.step) }

// mishapPlans returns each mishap at each step. Only the function can panic.
func mishapPlans() (plans []writePlan) {
	for _, step := range []writeStep{beforeMarking, duringMarking, beforeCommit, duringCommit, afterCommit, duringEnd} {
		for _, m := range []mishap{killed, paused, canceled} {
			plans = append(plans, writePlan{mishap: m, step: step})
		}
	}
	for _, step := range []writeStep{beforeCommit, duringCommit, afterCommit} {
		plans = append(plans, writePlan{mishap: panicked, step: step})
	}
	return plans
}

// OriginMishaps returns the names under which an Origin counts the mishaps of Change and ChangeAndStore.
func OriginMishaps() (names []string) {
	for _, p := range mishapPlans() {
		names = append(names, p.mishapName())
	}
	return names
}

// deal returns every plan before it repeats one, so that a short run has most of them.
func (o *Origin) deal(k *worker) writePlan {
	if o.WithoutChange {
		return writePlan{way: byInvalidate, mishap: canceled, step: duringCommit}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.deck) == 0 {
		o.deck = append(mishapPlans(),
			writePlan{way: byChange}, writePlan{way: byChangeAndStore}, writePlan{way: byChangeAndStore},
			writePlan{way: byInvalidate, mishap: paused, step: duringEnd},
			writePlan{way: byInvalidate, mishap: canceled, step: duringEnd},
			writePlan{way: byInvalidateAll, mishap: canceled, step: duringEnd})
		k.rng.Shuffle(len(o.deck), func(i, j int) { o.deck[i], o.deck[j] = o.deck[j], o.deck[i] })
	}
	plan := o.deck[0]
	o.deck = o.deck[1:]
	return plan
}

// complete draws the particulars of a plan, and the number of its rows.
func (k *worker) complete(p writePlan) (_ writePlan, rows int) {
	if p.way == "" {
		p.way = []way{byChange, byChangeAndStore}[k.rng.IntN(2)]
	}
	rows = 1
	if p.way != byChangeAndStore {
		rows += k.rng.IntN(3)
		p.deletes = k.rng.IntN(5) == 0
	}
	p.heedsCancel = k.rng.IntN(2) == 0 || p.step == afterCommit
	p.event = 1 + k.rng.Int32N(2)
	if p.way.marks() {
		p.event = 1 + k.rng.Int32N(int32(2*rows))
	}
	p.pause = k.within(beyondMarks)
	p.commitTime = k.within(aMoment)
	p.afterwards = k.within(aMoment)
	if p.step == duringCommit && k.rng.IntN(4) > 0 || p.mishap == "" && k.rng.IntN(4) == 0 {
		p.commitTime = k.within(beyondMarks)
	}
	return p, rows
}

// keepWriting starts one process after another, each for one write of new rows.
func (o *Origin) keepWriting(k *worker) {
	for k.restFor(aMoment) {
		plan, rows := k.complete(o.deal(k))
		ids := make([]rowID, rows)
		for i := range ids {
			ids[i] = o.db.insert(k.rng.IntN(5) > 0)
		}
		s := &service{origin: o, world: k.World, options: cacheOptions{servesStale: k.rng.IntN(2) == 0}}
		w := o.newWrite(k, s, plan, ids)
		w.host = host.New(clock.NewVirtual(), o.Dial)
		// A seeded source would give all processes the same request IDs.
		c, err := o.Open(client.WithDialer(w.host.Dial), client.WithTracer(w), client.WithRand(rand.Reader))
		if err == nil { // faults can keep a process from starting
			s.Holder = Holder{Client: c, Running: w.host.Running}
			if s.deploy(o.anyService(k).current.Load().isNew) {
				w.runWatched()
				s.close()
			}
			_ = c.Close() // it has no registrations, whose removal could fail
		}
		w.host.Close()
	}
}

// write is one write of some rows. It is the tracer of its process, which lets a mishap strike between
// the calls that the cache makes.
type write struct {
	writePlan
	origin  *Origin
	k       *worker // its rng belongs to the goroutine that runs the write
	service *service
	host    *host.Host // nil if the process is a holder, which has no mishaps
	ids     []rowID

	ctx      context.Context // the caller's
	hangUp   context.CancelFunc
	reached  atomic.Value // the writeStep
	events   atomic.Int32 // in the planned step
	struck   atomic.Bool
	began    chan struct{} // closed when the function is called
	tasks    sync.WaitGroup
	versions []int64 // of the rows, once the commit is applied

	called    bool
	committed bool  // before the function returned
	result    error // of the function
}

func (o *Origin) newWrite(k *worker, s *service, plan writePlan, ids []rowID) *write {
	w := &write{writePlan: plan, origin: o, k: k, service: s, ids: ids, began: make(chan struct{})}
	w.ctx, w.hangUp = context.WithCancel(context.Background())
	return w
}

// runWatched runs the write while others read its rows, and perhaps write one of them.
func (w *write) runWatched() {
	o, k := w.origin, w.k
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	_ = w.service.current.Load().Warm(ctx, w.ids) // the watchers load what faults have left out
	cancel()
	over := make(chan struct{})
	var others sync.WaitGroup
	for range watchersPerWrite {
		watcher := k.newWorker(over)
		others.Go(func() { o.watch(watcher, w.ids) })
	}
	if k.rng.IntN(2) == 0 && !o.WithoutChange {
		rival := k.newWorker(over)
		others.Go(func() { w.compete(rival) })
	}
	k.restFor(watchThink)
	w.run()
	o.anyService(k).read(k, w.ids...)
	k.restFor(Span{time.Second, time.Second})
	close(over)
	others.Wait()
}

func (o *Origin) watch(k *worker, ids []rowID) {
	for s := o.anyService(k); k.restFor(watchThink) && k.awaitRunning(s.Holder); {
		s.read(k, ids[k.rng.IntN(len(ids)):]...)
		if k.rng.IntN(4) == 0 {
			s = o.anyService(k)
		}
	}
}

// compete writes the first row through a holder: beside the commit, or at some time before a late one.
func (w *write) compete(k *worker) {
	select {
	case <-w.began:
	case <-k.stop:
		return
	}
	wait := Span{0, w.commitTime + w.afterwards}
	if !k.restFor(wait) {
		return
	}
	plan := writePlan{way: []way{byChange, byChangeAndStore, byChangeAndStore, byInvalidate}[k.rng.IntN(4)]}
	if k.rng.IntN(2) == 0 {
		plan.afterwards = k.within(aMoment)
	}
	w.origin.countIf(w.reached.Load() != duringEnd, originOverlaps)
	w.origin.newWrite(k, w.origin.anyService(k), plan, w.ids[:1]).run()
}

// run returns when the commit has been applied, if there is one, and all its guarantees have begun.
func (w *write) run() {
	defer w.tasks.Wait()
	defer w.hangUp()
	o, d := w.origin, w.service.current.Load()
	op := history.Op{Kind: history.Put, Client: w.k.id, Call: w.k.Now(), Value: string(w.way)}
	if w.mishap != "" {
		op.Value += ", " + w.mishapName()
	}
	err := w.call(d)
	w.reached.Store(writeStep(""))
	if w.committed && w.isConfirmed(err) {
		w.guaranteeNow()
		w.countConfirmed(d, err)
	}
	switch {
	case w.way.marks() && (err == nil && !w.called || w.result != nil && !errors.Is(err, w.result)):
		o.fail(wrongOutcome, w.ids[0].key(), "%s returned %v, and its function %v", w.way, err, w.result)
	case w.called && w.mishap == canceled && errors.Is(err, context.Canceled):
		o.fail(wrongOutcome, w.ids[0].key(), "%s gave up because its caller had hung up: %v", w.way, err)
	}
	for _, id := range w.ids {
		op.Key = id.key()
		w.k.finish(&op, err)
	}
}

// call makes the write as an application does.
func (w *write) call(cache rowCache) (err error) {
	defer func() {
		if cause := recover(); cause == panicked {
			err = errInterrupted
		} else if cause != nil {
			panic(cause)
		}
	}()
	if w.way.marks() {
		w.reach(beforeMarking)
		w.reached.Store(duringMarking)
	}
	switch w.way {
	case byChange:
		return cache.Change(w.ctx, w.ids, w.update)
	case byChangeAndStore:
		return cache.changeAndStore(w.ctx, w.ids[0], func(ctx context.Context) (rowValue, error) {
			if err := w.update(ctx); err != nil {
				return rowValue{}, err
			}
			return rowValue{w.ids[0], w.versions[0]}, nil
		})
	}
	if err := w.update(w.ctx); err != nil {
		return err
	}
	if w.way == byInvalidateAll {
		return cache.InvalidateAll(w.ctx)
	}
	return cache.Invalidate(w.ctx, w.ids...)
}

// update is the function of a change.
func (w *write) update(context.Context) error {
	defer w.reached.Store(duringEnd)
	w.called = true
	w.result = errInterrupted
	close(w.began)
	if !w.reach(beforeCommit) {
		return w.result
	}
	applied := make(chan struct{})
	w.tasks.Go(func() { w.commit(applied) })
	if !w.reach(duringCommit) || w.mishap == canceled && w.step == duringCommit {
		return w.result
	}
	<-applied
	w.committed = true
	if !w.reach(afterCommit) {
		return w.result
	}
	w.wait(w.afterwards)
	w.result = nil
	return nil
}

// reach lets a mishap strike that is planned for the step, and reports whether the writer continues.
func (w *write) reach(step writeStep) bool {
	w.reached.Store(step)
	if step == w.step {
		w.strike()
	}
	w.awaitResume()
	dead := w.mishap == killed && w.struck.Load()
	return !dead && (w.ctx.Err() == nil || !w.heedsCancel)
}

func (w *write) strike() {
	w.struck.Store(true)
	w.origin.countIf(w.way.marks(), w.mishapName())
	switch w.mishap {
	case killed: // A closed client sends nothing, whatever the cache still tries.
		_ = w.service.Client.Close()
	case paused:
		resume := w.host.Inject(fault.Step{Kind: fault.ClientPause})
		w.tasks.Go(func() {
			w.wait(w.pause)
			resume()
		})
	case canceled:
		w.hangUp()
	case panicked:
		panic(panicked)
	}
}

// TraceStart implements client.Tracer. If a pause strikes here, the request is sent and held in the
// network, so that it arrives after its sender has given up.
func (w *write) TraceStart(ctx context.Context, _ client.CallInfo) context.Context {
	w.awaitResume()
	w.noteEvent()
	return ctx
}

// TraceEnd implements client.Tracer.
func (w *write) TraceEnd(context.Context, client.CallInfo) {
	w.noteEvent()
	w.awaitResume()
}

func (w *write) noteEvent() {
	betweenCalls := w.step == duringMarking || w.step == duringEnd
	if betweenCalls && w.reached.Load() == w.step && w.events.Add(1) == w.event {
		w.strike()
	}
}

func (w *write) awaitResume() {
	if w.host != nil {
		<-w.host.Running()
	}
}

// wait ends early if the work stops.
func (w *write) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.k.stop:
	}
}

// commit is the origin's part, which no mishap of the writer stops.
func (w *write) commit(applied chan<- struct{}) {
	o := w.origin
	w.wait(w.commitTime)
	for _, id := range w.ids {
		version := o.db.commit(id, w.deletes)
		w.versions = append(w.versions, version)
		now := w.k.Now()
		w.k.Record(history.Op{Kind: history.Seen, Client: w.k.id, Key: id.key(), Value: fmt.Sprint("the commit of version ", version), Call: now, Return: now, Outcome: history.Done})
		if w.way.marks() || o.WithoutChange && w.host != nil {
			timer := w.k.newWorker(w.k.stop)
			w.tasks.Go(func() { o.guaranteeInTime(timer, id, version) })
		}
	}
	o.countIf(w.way.marks() && w.step == duringCommit && w.commitTime > markLife && !w.k.stopped(), originLateCommits)
	close(applied)
}

// guaranteeInTime adds the floor of RT11 for a commit that has just been applied. A key in the slot of
// the row measures InDoubtTTL in that shard's time, whatever faults do to the clocks.
func (o *Origin) guaranteeInTime(k *worker, id rowID, version int64) {
	if o.Honest {
		o.db.guarantee(id, floor{version, k.Now() + o.InDoubtTTL + honestSlack, staleTooLong}, k.Now())
	}
	if k.outlive(fmt.Sprintf("timer/{%s}%d", id.key(), version), o.InDoubtTTL) {
		o.db.guarantee(id, floor{version, k.Now(), staleTooLong}, k.Now())
	}
}

// isConfirmed reports whether the cache has said that the old values are gone.
func (w *write) isConfirmed(err error) bool {
	return err == nil || w.way.marks() && w.mishap != panicked && !errors.Is(err, readthrough.ErrUnconfirmed)
}

func (w *write) guaranteeNow() {
	breach := invalidatedValue
	if w.way.marks() {
		breach = replacedValue
	}
	for i, id := range w.ids {
		w.origin.db.guarantee(id, floor{w.versions[i], w.k.Now(), breach}, w.k.Now())
	}
}

func (w *write) countConfirmed(d *deployment, err error) {
	o := w.origin
	finished := w.way.marks() && err == nil
	o.countIf(w.way == byInvalidate, originInvalidations)
	o.countIf(w.way == byInvalidateAll, originFullClears)
	o.countIf(err != nil, originFailedChanges)
	o.countIf(finished, originChanges)
	o.countIf(finished && len(w.ids) > 1, originWideChanges)
	o.countIf(finished && w.way == byChangeAndStore, originStores)
	o.countIf(finished && d.isNew, originNewChanges)
}
