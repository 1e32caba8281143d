package client

import (
	"context"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// watch is one watch that is running. Each shardWatch follows a part of the slots, in a
// goroutine of its own, and hands what it gets to the loop's goroutine, which alone knows
// the position.
type watch struct {
	watchConfig
	client *Client
	caller context.Context
	ctx    context.Context // ends also with the loop
	cancel context.CancelFunc
	shards sync.WaitGroup
	keys   Keys // enclose the selection

	selection selection

	out         chan delivery // from the shard watches; nothing is buffered
	ready       chan delivery // … where they begin
	stallEvents stallEvents   // that a shard is stalled, or is no longer
	held        *delivery     // received, to be given out after the stall events

	cluster string         // empty until the watch is set up
	ranges  []versionRange // the position
}

// delivery is what a shard watch hands to the loop.
type delivery struct {
	changes  Changes // without token
	advances bool    // Version becomes the position, for the arc of the changes
	hidden   bool    // only the position changes: the caller's loop does not get it
	err      error   // the watch is over
}

func (c *Client) newWatch(ctx context.Context, many []Keys, opts []WatchOption) (*watch, error) {
	w := &watch{client: c, caller: ctx, out: make(chan delivery), ready: make(chan delivery)}
	w.stallEvents.wake = make(chan struct{}, 1)
	for _, opt := range opts {
		opt.watch(&w.watchConfig)
	}
	problem := w.params.check(verbWatch)
	if problem == "" {
		w.selection, problem = newSelection(many, &c.limits)
	}
	if problem == "" && w.started && w.now {
		problem = "From and FromNow are mutually exclusive"
	}
	if problem != "" {
		return nil, invalid(verbWatch.String(), "", "%s", problem)
	}
	keys := Keys{from: w.selection.hull().from, to: w.selection.hull().to, slots: w.selection.span()}
	w.keys = keys
	if w.started {
		if err := w.checkStart(ctx); err != nil {
			return nil, err
		}
	}
	w.ctx, w.cancel = context.WithCancel(ctx)
	if !w.started {
		w.watchShard(&shardWatch{arc: keys.arc()})
		return w, nil
	}
	w.cluster = w.start.cluster
	for _, m := range w.start.ranges {
		arc := shardmap.Arc{From: max(m.from, keys.arc().From), To: min(m.to, keys.arc().To)}
		if arc.From < arc.To {
			w.ranges = raised(w.ranges, arc, m.version)
		}
	}
	for _, m := range w.ranges {
		w.watchShard(&shardWatch{arc: shardmap.Arc{From: m.from, To: m.to}, version: m.version, positioned: true})
	}
	return w, nil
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
	for at := w.keys.arc().From; at < w.keys.arc().To; {
		m, ok := findRange(w.start.ranges, at)
		if !ok {
			return badToken(op, "the token does not cover slot %d", at)
		}
		at = m.to
	}
	err := w.client.checkCluster(ctx, &params{token: &w.start})
	if err == nil {
		return nil
	}
	err.Op = op
	return err
}

// watchShard starts a shard watch.
func (w *watch) watchShard(t *shardWatch) {
	t.watch = w
	w.shards.Add(1)
	if !w.client.spawn(func() { defer w.shards.Done(); t.run() }) {
		w.shards.Done() // the loop sees that the client is closed
	}
}

// end waits for all shard watches.
func (w *watch) end() {
	w.cancel()
	w.shards.Wait()
}

// token is the position. Before the watch is set up there is none, though some shards may
// have told theirs: nobody could go on from a part.
func (w *watch) token() Token {
	if w.cluster == "" {
		return Token{}
	}
	return Token{cluster: w.cluster, exact: true, ranges: w.ranges}
}

// loop gives out what the shard watches deliver. A watch from now first waits until all of
// them know where they begin, so that every token that it gives out is complete.
func (w *watch) loop(yield func(Changes, error) bool) error {
	if err := w.setUp(yield); err != nil {
		return err
	}
	for {
		d, err := w.receive(w.out)
		if err != nil {
			return err
		}
		if d.advances {
			w.ranges = raised(w.ranges, d.changes.arc, d.changes.Version)
		}
		d.changes.Events = slices.DeleteFunc(d.changes.Events, func(e Event) bool { return !w.wants(e.Type) || !w.selection.contains(e.Key) })
		d.changes.Items = slices.DeleteFunc(d.changes.Items, func(i Item) bool { return !w.selection.contains(i.Key) })
		if d.hidden || d.changes.Kind == ChangeSet && len(d.changes.Events) == 0 {
			continue
		}
		d.changes.Token = w.token()
		if !yield(d.changes, nil) {
			return errStop
		}
	}
}

func (w *watch) setUp(yield func(Changes, error) bool) error {
	if w.started {
		return nil
	}
	missing := w.keys.arc().Len()
	for missing > 0 {
		d, err := w.receive(w.ready)
		if err != nil {
			return err
		}
		if k := d.changes.Kind; k == Stalled || k == Resumed {
			if !yield(d.changes, nil) {
				return errStop
			}
			continue
		}
		missing -= d.changes.arc.Len()
		w.ranges = raised(w.ranges, d.changes.arc, d.changes.Version)
	}
	w.cluster = w.client.topology.cluster()
	if !yield(Changes{Kind: Progress, Token: w.token(), arc: w.keys.arc()}, nil) {
		return errStop
	}
	return nil
}

func (w *watch) receive(from <-chan delivery) (delivery, error) {
	over := func(err error) error { return &Error{Op: verbWatch.String(), Kind: endKind(err)} }
	for {
		// A shard watch adds its event before what it delivers next.
		if note, ok := w.stallEvents.next(); ok {
			return delivery{changes: note}, nil
		}
		if d := w.held; d != nil {
			w.held = nil
			return *d, d.err
		}
		select {
		case d := <-from:
			w.held = &d
		case <-w.stallEvents.wake:
		case <-w.caller.Done():
			return delivery{}, over(w.caller.Err())
		case <-w.client.closing:
			return delivery{}, over(ErrClosed)
		}
	}
}

// deliver hands something to the loop, and returns false when the loop has ended.
func (w *watch) deliver(to chan<- delivery, d delivery) bool {
	select {
	case to <- d:
		return true
	case <-w.ctx.Done():
	case <-w.client.closing:
	}
	return false
}

// stallEvents are the Stalled and Resumed that the loop of a watch has not got yet. A shard
// watch must not wait for the loop: it has a shard to find again. So it leaves its event
// here, at most one for each shard watch.
type stallEvents struct {
	mu      sync.Mutex
	waiting []*shardWatch // in the order in which they were added
	wake    chan struct{}
}

// add adds an event. If the shard watch has one here already, they are a stall and its end,
// or the other way round: the loop knows already how it is, and both are dropped.
func (n *stallEvents) add(t *shardWatch, c Changes) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, other := range n.waiting {
		if other == t {
			n.waiting = append(n.waiting[:i], n.waiting[i+1:]...)
			return
		}
	}
	t.stallEvent = c
	n.waiting = append(n.waiting, t)
	wake.Up(n.wake)
}

// split gives the event of t to another shard watch too, which follows a part of its slots
// from now on.
func (n *stallEvents) split(t, other *shardWatch) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.waiting, t) {
		other.stallEvent = t.stallEvent
		t.stallEvent.arc.To, other.stallEvent.arc = other.arc.From, other.arc
		n.waiting = append(n.waiting, other)
		return
	}
}

// next returns the oldest event, if there is one.
func (n *stallEvents) next() (c Changes, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.waiting) == 0 {
		return c, false
	}
	c = n.waiting[0].stallEvent
	n.waiting = n.waiting[1:]
	return c, true
}
