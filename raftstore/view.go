package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// viewIdle is how long a view may be unused, viewAge how long it may be open: what it
	// pins is bounded by how many views there are and by how old they may get.
	viewIdle = 30 * time.Second
	viewAge  = 5 * time.Minute
	// viewsFullRetry is about the time of a short scan.
	viewsFullRetry = 100 * time.Millisecond
)

// View is one consistent view of a shard's replica: a Pebble iterator over its
// span. Pebble (v2.1.7) promises that an open iterator goes on showing what it
// showed, also through an excise or an ingest with one (excise.go: it "pins all
// memtables and sstables in its view of the LSM until it's closed"), and a Clone of
// it the same; a classic snapshot does not (see Group.excisions). What it does not
// promise is that an iterator opened while an excise runs shows either state:
// newIter takes the tables first and the sequence number after that (db.go), so
// entries applied after an ingest may be seen on top of the tables from before it.
// Therefore a view counts only when nothing was excised while it was opened.
//
// It pins the memtables and files of its moment. So there are at most MaxViews of them on
// a node; one that is unused for 30 s, or 5 minutes old, is closed, and its owner gets
// Unavailable at the next use and may open another. Safe for concurrent use, though uses
// wait for each other.
type View struct {
	replica.ViewInfo
	pinned
	group *Group
}

// pinned is what all kinds of view have: iterators that are counted and closed in time.
type pinned struct {
	store  *Store
	groups []*Group         // the view ends when one of them stops
	shard  shardmap.ShardID // for errors; 0 for a view of the node
	opened time.Time

	mu struct {
		sync.Mutex
		it    *pebble.Iterator // nil once it is closed
		index *pebble.Iterator // a clone of it, or nil
		why   error            // it is closed
		used  time.Time
	}
}

// View opens a view of the shard that is as new as spec asks. It waits for that
// until ctx ends, or for 10 s. Errors are those of a Read, and Overloaded when the
// node has MaxViews open. The caller closes it.
func (g *Group) View(ctx context.Context, spec replica.ReadSpec) (*View, error) {
	c, err := g.awaitCall(ctx, spec)
	if err != nil {
		return nil, err
	}
	v := &View{ViewInfo: replica.ViewInfo{Served: c.Served}, pinned: pinned{store: g.store, groups: []*Group{g}, shard: g.shard}, group: g}
	err = v.open(func() error {
		if err := v.openLocked(); err != nil {
			return err
		}
		if c.checked && v.Record.Arc.To > c.arc.To { // TX5
			return v.errorf(kverr.Unavailable, "it was merged while the read waited; try again")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// open admits the view and has openLocked open its iterators.
func (v *pinned) open(openLocked func() error) error {
	v.opened = time.Now()
	v.mu.used = v.opened
	if err := v.store.views.admit(v); err != nil {
		v.store.counters.overloaded.Add(1)
		return err
	}
	// Locked, so that a stop of the store waits until it is open, or finds it failed.
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.why == nil {
		if err := openLocked(); err != nil {
			v.endLocked(err)
		}
	}
	return v.mu.why
}

// errorf returns an error that names the view's shard, if it has one.
func (v *pinned) errorf(kind kverr.Kind, format string, args ...any) error {
	if v.shard != 0 {
		format = fmt.Sprintf("shard %d: %s", v.shard, format)
	}
	err := kverr.New(kind, format, args...)
	err.Shard = uint64(v.shard)
	return err
}

// Info says what the view is a view of.
func (v *View) Info() replica.ViewInfo { return v.ViewInfo }

// openAttempts is how often a view is opened again because the replica was being
// replaced meanwhile.
const openAttempts = 3

func (v *View) openLocked() error {
	g := v.group
	for range openAttempts {
		if g.store.dead.Load() {
			return kverr.New(kverr.Unavailable, "shard %d: the node has failed", g.shard)
		}
		excisions, arc := g.excisions.Load(), g.Record().Arc
		from, to := state.Span(arc)
		if v.Served == replica.ByLeader {
			v.ShardTime = g.scanTime()
		}
		v.ShardTime, v.Locked = g.scanExpiry(v.ShardTime)
		it, err := g.store.state.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		if err == nil && (excisions%2 == 1 || g.excisions.Load() != excisions) {
			if err = it.Close(); err == nil {
				continue
			}
		}
		ours := false
		if err == nil {
			ours, err = v.describeLocked(it, arc)
		}
		if err == nil && ours {
			v.mu.it = it
			return nil
		}
		if it != nil {
			err = errors.Join(err, it.Close())
		}
		if err != nil {
			g.store.readFailed(err)
			return kverr.New(kverr.Internal, "shard %d: open a view: %w", g.shard, err)
		}
	}
	return kverr.New(kverr.Unavailable, "shard %d: the replica on this node is being replaced", g.shard)
}

// describeLocked reads from the view what it is a view of. It is of no use if the
// shard has another arc in it than the iterator's bounds.
func (v *View) describeLocked(it *pebble.Iterator, arc shardmap.Arc) (ours bool, err error) {
	r := statedb.ReadIter(it)
	var found bool
	if v.Record, found, err = state.ReadRecord(r, arc.From); err != nil || !found || v.Record.Arc != arc {
		return false, err
	}
	applied, found, err := state.LoadApplied(r, arc.From)
	if err != nil || !found {
		return false, err
	}
	v.Version = applied.LastVersion
	return true, nil
}

// Use calls fn with the view's cursor, whose bounds are the shard's span. Its
// position is that of the last use. While fn runs the view is not closed, so it
// must not wait for anybody.
func (v *View) Use(fn func(scan.Cursor) error) error {
	return v.use(func() error { return fn(v.mu.it) })
}

func (v *pinned) use(fn func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.why != nil {
		return v.mu.why
	}
	err := fn()
	if e := v.mu.it.Error(); e != nil {
		v.store.readFailed(e)
		err = v.errorf(kverr.Internal, "read: %w", e)
	} else if v.mu.index != nil && v.mu.index.Error() != nil { // a damaged index is rebuilt, and the data can be read without it
		v.store.readFailed(v.mu.index.Error())
		err = v.errorf(kverr.Unavailable, "read the key index: %w; try again", v.mu.index.Error())
	}
	if v.store.dead.Load() {
		err = v.errorf(kverr.Unavailable, "the node has failed")
	}
	v.mu.used = time.Now()
	return err
}

var errViewClosed = kverr.New(kverr.Closed, "the view is closed")

// Close gives up what the view pins. It may be called again.
func (v *pinned) Close() { v.end(errViewClosed) }

func (v *pinned) end(why error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.endLocked(why)
}

func (v *pinned) endLocked(why error) {
	if v.mu.why != nil {
		return
	}
	v.mu.why = why
	for _, it := range []*pebble.Iterator{v.mu.it, v.mu.index} {
		if it == nil {
			continue
		}
		if err := it.Close(); err != nil { // of a read, which was told already
			v.store.opts.Logger.Warn("could not close a read view", "shard", v.shard, "err", err)
		}
	}
	v.mu.it, v.mu.index = nil, nil
	v.store.views.leave(v)
}

// closeIfOld ends a view that was unused or open for too long, unless it is in use this
// moment.
func (v *pinned) closeIfOld(now time.Time) {
	if !v.mu.TryLock() {
		return
	}
	defer v.mu.Unlock()
	if now.Sub(v.mu.used) >= viewIdle || now.Sub(v.opened) >= viewAge {
		v.endLocked(v.errorf(kverr.Unavailable, "the read view expired (idle for %s or older than %s); continue with a new one", viewIdle, viewAge))
	}
}

// views are those that are open on a node.
type views struct {
	max   int
	begun chan<- struct{} // told of each that is opened

	mu struct { // after pinned.mu
		sync.Mutex
		open   map[*pinned]struct{}
		closed bool
	}
}

func newViews(most int, begun chan<- struct{}) *views {
	v := &views{max: most, begun: begun}
	v.mu.open = make(map[*pinned]struct{})
	return v
}

func (vs *views) admit(v *pinned) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	switch {
	case vs.mu.closed:
		return kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case len(vs.mu.open) >= vs.max:
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: viewsFullRetry,
			Message: fmt.Sprintf("this node has reached its limit of %d open read views; try again shortly", len(vs.mu.open))}
	}
	vs.mu.open[v] = struct{}{}
	signal(vs.begun)
	return nil
}

func (vs *views) leave(v *pinned) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	delete(vs.mu.open, v)
}

func (vs *views) count() int {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return len(vs.mu.open)
}

func (vs *views) all(which func(*pinned) bool) []*pinned {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	var some []*pinned
	for v := range vs.mu.open {
		if which(v) {
			some = append(some, v)
		}
	}
	return some
}

// sweep closes views that were unused or open for too long.
func (vs *views) sweep(now time.Time) {
	for _, v := range vs.all(func(*pinned) bool { return true }) {
		v.closeIfOld(now)
	}
}

// endOf closes the views of a group that stops.
func (vs *views) endOf(g *Group, why error) {
	for _, v := range vs.all(func(v *pinned) bool { return slices.Contains(v.groups, g) }) {
		v.end(why)
	}
}

// close closes all views: iterators must be gone before their database.
func (vs *views) close() {
	vs.mu.Lock()
	vs.mu.closed = true
	vs.mu.Unlock()
	for _, v := range vs.all(func(*pinned) bool { return true }) {
		v.end(kverr.New(kverr.Closed, "raftstore: the store is stopped"))
	}
}

// awaitLimit bounds the wait of those who name no deadline.
const awaitLimit = 10 * time.Second

func awaitDeadline(ctx context.Context) time.Time {
	if at, ok := ctx.Deadline(); ok {
		return at
	}
	return time.Now().Add(awaitLimit)
}

// await waits until what is applied here is as new as spec asks.
func (g *Group) await(ctx context.Context, spec replica.ReadSpec) (replica.ServedBy, error) {
	c, err := g.awaitCall(ctx, spec)
	return c.Served, err
}

func (g *Group) awaitCall(ctx context.Context, spec replica.ReadSpec) (*readCall, error) {
	done := make(chan error, 1)
	c := &readCall{Read: &replica.Read{ReadSpec: spec, Deadline: awaitDeadline(ctx)}}
	c.Done = func(_ []replica.Value, _ uint64, err error) { done <- err }
	g.read(c)
	select {
	case err := <-done:
		return c, err
	case <-ctx.Done():
		g.drop(c, kverr.New(kverr.Deadline, "shard %d: the read was cancelled or timed out: %w", g.shard, ctx.Err()))
		return c, <-done // one of the two was first
	}
}
