package applied

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// Views are the long-lived views that are open on a node.
type Views struct {
	engine  *storage.Engine
	logger  *slog.Logger
	uses    atomic.Uint64
	refused atomic.Uint64
	max     int
	begun   chan<- struct{} // told of each that is opened

	mu struct { // after Pin.mu
		sync.Mutex
		open   map[*Pin]struct{}
		closed bool
	}
}

// NewViews returns a set of at most so many views. It wakes begun for each, so that its owner calls Sweep.
func NewViews(engine *storage.Engine, logger *slog.Logger, most int, begun chan<- struct{}) *Views {
	v := &Views{engine: engine, logger: logger, max: most, begun: begun}
	v.mu.open = make(map[*Pin]struct{})
	return v
}

// Open admits a view of some replicas, and calls open to set its iterators. v must be new, and shard is
// 0 for a view of the whole node. Unless there is an error, the caller closes v.
func (vs *Views) Open(v *Pin, shard shardmap.ShardID, replicas []*Replica, open func(*Iterators) error) error {
	v.views, v.shard, v.replicas, v.opened = vs, shard, replicas, time.Now()
	v.mu.used = v.opened
	if err := vs.admit(v); err != nil {
		vs.refused.Add(1)
		return err
	}
	// Locked, so that a stop of the store waits until it is open, or finds it failed.
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.why == nil {
		if err := open(&v.mu.Iterators); err != nil {
			v.endLocked(err)
		}
	}
	return v.mu.why
}

// Refused returns how many views were not admitted.
func (vs *Views) Refused() uint64 { return vs.refused.Load() }

// Uses returns how often views were read, which is about once for each page of a scan.
func (vs *Views) Uses() uint64 { return vs.uses.Load() }

// Sweep closes views that were unused or open for too long.
func (vs *Views) Sweep(now time.Time) {
	for _, v := range vs.all(func(*Pin) bool { return true }) {
		v.closeIfOld(now)
	}
}

// Count returns the number of open views.
func (vs *Views) Count() int {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return len(vs.mu.open)
}

// EndOf closes the views of a replica that stops.
func (vs *Views) EndOf(a *Replica, why error) {
	for _, v := range vs.all(func(v *Pin) bool { return slices.Contains(v.replicas, a) }) {
		v.end(why)
	}
}

// EndAll closes all open views. Their users get Unavailable with the reason.
func (vs *Views) EndAll(reason string) {
	for _, v := range vs.all(func(*Pin) bool { return true }) {
		v.end(v.Errorf(kverr.Unavailable, "%s", reason))
	}
}

func (vs *Views) admit(v *Pin) error {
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
	wake.Up(vs.begun)
	return nil
}

func (vs *Views) leave(v *Pin) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	delete(vs.mu.open, v)
}

func (vs *Views) all(which func(*Pin) bool) []*Pin {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	var some []*Pin
	for v := range vs.mu.open {
		if which(v) {
			some = append(some, v)
		}
	}
	return some
}

// Close closes all views: iterators must be gone before their database.
func (vs *Views) Close() {
	vs.mu.Lock()
	vs.mu.closed = true
	vs.mu.Unlock()
	for _, v := range vs.all(func(*Pin) bool { return true }) {
		v.end(kverr.New(kverr.Closed, "raftstore: the store is stopped"))
	}
}
