package client

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// watch is one running watch. Its slots are divided into shardWatches, one for each shard. They
// receive changes through legs (watch_leg.go) and put them into one queue (watch_queue.go), which
// the caller's goroutine empties. While some shard is not being served, one more goroutine looks
// for nodes (watch_outage.go, watch_place.go). An idle watch has no goroutine of its own.
type watch struct {
	watchConfig
	selection
	client *Client
	caller context.Context
	ctx    context.Context // ends also with the watch
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	probe  *probe // nil for the watches of callers
	until  Token  // where UntilNow ends the watch, or zero

	wake        chan struct{} // of the loop
	stallEvents stallEvents
	memory      *clientmem.Account // of queue and batch
	nodeMemory  bool               // memory belongs to the node in which this client runs

	// These belong to the loop, except that position is guarded by mu until missing is 0.
	cluster  string // empty until the watch is established
	position position
	batch    []delivery // taken from the queue
	next     int        // index into batch

	mu         sync.Mutex
	shards     []*shardWatch // in slot order
	legs       map[*conn]*leg
	staysUntil instant // see leg.evade
	queue      []delivery
	missing    int     // slots whose starting position is not known
	followedAt instant // when the shards last took over the progress of their feeds
	outages    int     // shards that have one
	placer     chan struct{}
	moved      chan struct{} // see whenQueued; nil while nobody waits
	rounds     syncRounds
	backlog    backlog
	ownStreams bool  // see overflow
	stopped    bool  // nothing more is received
	err        error // why, unless the loop has ended the watch
}

func (c *Client) blankWatch(ctx context.Context) *watch {
	w := &watch{client: c, ownStreams: c.cfg.ownWatchStreams, caller: ctx, wake: make(chan struct{}, 1), legs: make(map[*conn]*leg)}
	w.stallEvents.wake = w.wake
	return w
}

// newWatch checks the arguments of a watch, and does not start it.
func (c *Client) newWatch(ctx context.Context, keys []Keys, opts []WatchOption) (*watch, error) {
	w := c.blankWatch(ctx)
	for _, opt := range opts {
		opt.watch(&w.watchConfig)
	}
	problem := w.watchConfig.check()
	if problem == "" {
		w.selection, problem = newSelection(keys)
	}
	if problem != "" {
		return nil, invalid(verbWatch.String(), "", "%s", problem)
	}
	if w.started {
		if err := w.checkStart(ctx); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// open starts the watch. The caller must end it.
func (w *watch) open(ctx context.Context) {
	if w.probe == nil { // a probe buffers nothing, and must not release the account of its watch
		w.memory = clientmem.WatchAccount(ctx)
	}
	if w.nodeMemory = w.memory != nil; !w.nodeMemory {
		w.memory = w.client.watchMemory.NewAccount()
	}
	w.ctx, w.cancel = context.WithCancel(ctx)
	w.begin()
	if w.barrier != nil && w.probe == nil {
		w.barrier.attach(w)
	}
}

// checkStart returns why the token cannot be a beginning.
func (w *watch) checkStart(ctx context.Context) error {
	const op = "watch"
	switch {
	case w.start.IsZero():
		return badToken(op, "the token is empty: use a token from a scan or a watch")
	case !w.start.exact:
		return badToken(op, "a session token cannot start a watch: use a token from a scan or a watch")
	}
	for _, arc := range w.arcs {
		for at := arc.From; at < arc.To; {
			m, ok := findRange(w.start.ranges, at)
			if !ok {
				return badToken(op, "the token does not cover slot %d", at)
			}
			at = m.to
		}
	}
	err := w.client.checkCluster(ctx, &params{token: &w.start})
	if err == nil {
		return nil
	}
	err.Op = op
	return err
}

// begin creates the first shard watches. They are divided further once the routes are known.
func (w *watch) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since == nil { // otherwise take announces the position
		w.cluster = w.start.cluster
	}
	for _, arc := range w.arcs {
		if !w.started {
			w.shards = append(w.shards, &shardWatch{watch: w, arc: arc})
			w.missing += arc.Len()
		}
		for _, m := range w.start.ranges {
			if part := (shardmap.Arc{From: max(m.from, arc.From), To: min(m.to, arc.To)}); part.From < part.To {
				w.shards = append(w.shards, &shardWatch{watch: w, arc: part, version: m.version, positioned: true})
				w.position.raise(part, m.version)
			}
		}
	}
	for _, t := range w.shards {
		if w.probe != nil && t.positioned {
			t.unprobed = true
			w.missing += t.arc.Len()
		}
		t.seek()
	}
	if !w.until.IsZero() {
		w.spawnLocked(w.stopAtEnd)
	}
}

// spawnLocked starts a goroutine that end waits for.
func (w *watch) spawnLocked(f func()) {
	if w.stopped {
		return
	}
	w.tasks.Add(1)
	if !w.client.spawn(func() { defer w.tasks.Done(); f() }) {
		w.tasks.Done()
		w.stopLocked(watchError(ErrClosed))
	}
}

// stopLocked leaves all nodes. The loop gets err after what is in the queue.
func (w *watch) stopLocked(err error) {
	if w.stopped {
		return
	}
	w.stopped, w.err = true, err
	for _, t := range w.shards {
		t.leave()
	}
	w.cancel()
	wake.Up(w.wake)
}

// end stops the watch and returns its final position, which includes the progress that precedes
// the first notification that the loop has not seen.
func (w *watch) end() Token {
	w.mu.Lock()
	w.stopLocked(nil)
	w.mu.Unlock()
	w.tasks.Wait()
	w.memory.Release()
	for _, d := range append(w.batch[w.next:], w.queue...) {
		if d.set != nil || d.reset != nil {
			break
		}
		w.advance(&d)
	}
	w.batch, w.next, w.queue = nil, 0, nil
	return w.token()
}

// token is the position. Before the watch is established there is none, though some shards may
// have told theirs: nobody could resume from a part.
func (w *watch) token() Token {
	if w.cluster == "" {
		return Token{}
	}
	return w.position.token(w.cluster)
}

// loop gives out notifications until the caller stops, with errStop, or the watch fails.
func (w *watch) loop(yield func(Changes, error) bool) error {
	defer context.AfterFunc(w.caller, func() { wake.Up(w.wake) })()
	var tick <-chan time.Time
	if every := w.progressInterval(); every > 0 {
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		tick = ticker.C
	}
	for {
		if err := w.interrupted(); err != nil {
			return err
		}
		if note, ok := w.stallEvents.next(); ok {
			if note.Token = w.token(); !yield(note, nil) {
				return errStop
			}
			continue
		}
		if w.next == len(w.batch) {
			if err := w.refill(tick); err != nil {
				return err
			}
			continue
		}
		d := w.batch[w.next]
		w.batch[w.next] = delivery{}
		w.next++
		if d.err != nil {
			return w.endAt(&d, yield)
		}
		if changes := w.notification(&d); changes.Kind != 0 && !yield(changes, nil) {
			return errStop
		}
		w.done(&d)
	}
}

// endAt delivers an incomplete notification. Only the token of its error leads past it, so a caller
// that stops before that error meets it again (P6).
func (w *watch) endAt(d *delivery, yield func(Changes, error) bool) error {
	before := w.token()
	changes := w.notification(d)
	changes.Token = before
	if changes.Kind != 0 && !yield(changes, nil) {
		return errStop
	}
	w.done(d)
	return d.err
}

func (w *watch) interrupted() error {
	if err := w.caller.Err(); err != nil {
		return watchError(endKind(err))
	}
	if w.client.isClosed() {
		return watchError(ErrClosed)
	}
	return nil
}

func watchError(kind error) error { return &Error{Op: verbWatch.String(), Kind: kind} }
