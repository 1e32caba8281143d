package applied

import (
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// Views are the long-lived views that are open on a node.
type Views struct {
	engine     *storage.Engine
	logger     *slog.Logger
	work       atomic.Uint64
	refused    atomic.Uint64
	generation atomic.Uint64
	max        int
	begun      chan<- struct{} // told of each that is opened

	mu struct { // after Pin.mu
		sync.Mutex
		open   [classes]map[*Pin]struct{}
		closed bool
	}
}

// NewViews returns a set of at most so many views. It wakes begun for each, so that its owner calls Sweep.
func NewViews(engine *storage.Engine, logger *slog.Logger, most int, begun chan<- struct{}) *Views {
	v := &Views{engine: engine, logger: logger, max: most, begun: begun}
	for class := range classes {
		v.mu.open[class] = make(map[*Pin]struct{})
	}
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
		v.mu.Gaps = vs.engine.State().NewGapView()
		if err := open(&v.mu.Iterators); err != nil {
			v.endLocked(err)
		}
	}
	return v.mu.why
}

// Refused returns how many views were not admitted.
func (vs *Views) Refused() uint64 { return vs.refused.Load() }

// Work returns the seeks of all views, plus the records that they have passed, whether live or deleted.
func (vs *Views) Work() uint64 { return vs.work.Load() }

// Sweep closes views that were unused or open for too long.
func (vs *Views) Sweep(now time.Time) {
	for v := range vs.all(Limited, Unlimited) {
		v.closeIfOld(now)
	}
}

// Count returns the number of open views that have iterators.
func (vs *Views) Count() int {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return len(vs.mu.open[Limited]) + len(vs.mu.open[Unlimited])
}

// everyClass begins with Kept, because further views can be opened from those until they have ended (RG6).
var everyClass = []Class{Kept, Limited, Unlimited}

// EndOf closes the views of the shard of a replica that stops. Views of the node continue, because what
// they show stays true, and no other node could show their moment (RG10).
func (vs *Views) EndOf(a *Replica, why error) {
	for v := range vs.all(Limited, Unlimited) {
		if v.shard != 0 && slices.Contains(v.replicas, a) {
			v.end(why)
		}
	}
}

// EndDamaged closes all views that show a stopped replica whose data cannot be trusted.
func (vs *Views) EndDamaged(a *Replica) {
	for v := range vs.all(everyClass...) {
		if slices.Contains(v.replicas, a) {
			v.end(v.Errorf(kverr.Unavailable, "%w", replica.ErrReplicaDamaged))
		}
	}
}

// NewGeneration returns a number above that of every view that may show an earlier state than the present.
func (vs *Views) NewGeneration() uint64 { return vs.generation.Add(1) }

// KeepsBefore reports whether a snapshot of an earlier generation is kept.
func (vs *Views) KeepsBefore(generation uint64) bool {
	for v := range vs.all(Kept) {
		if v.generation < generation {
			return true
		}
	}
	return false
}

// EndForPurge closes the views of earlier generations, in the order of everyClass.
func (vs *Views) EndForPurge(generation uint64) {
	for v := range vs.all(everyClass...) {
		switch {
		case v.generation >= generation:
		case v.Class == Kept:
			v.end(replica.ErrSnapshotPurged)
		default:
			v.end(v.Errorf(kverr.Unavailable, "the read view may have purged values; continue with a new one"))
		}
	}
	vs.engine.State().SettleSnapshots()
}

// EndKept closes the snapshots that are kept for readers.
func (vs *Views) EndKept(cause replica.NoSnapshot) {
	for v := range vs.all(Kept) {
		v.end(cause)
	}
	vs.engine.State().SettleSnapshots()
}

// End closes the open views of some classes. Their users get Unavailable with the reason.
func (vs *Views) End(reason string, of ...Class) {
	for v := range vs.all(of...) {
		v.end(v.Errorf(kverr.Unavailable, "%s", reason))
	}
}

func (vs *Views) admit(v *Pin) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	switch {
	case vs.mu.closed:
		return kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case v.Class == Limited && len(vs.mu.open[Limited]) >= vs.max:
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: viewsFullRetry,
			Message: fmt.Sprintf("this node has reached its limit of %d open read views; try again shortly", vs.max)}
	}
	v.generation = vs.generation.Load()
	if v.Source != nil {
		v.generation = v.Source.generation
	}
	vs.mu.open[v.Class][v] = struct{}{}
	wake.Up(vs.begun)
	return nil
}

func (vs *Views) leave(v *Pin) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	delete(vs.mu.open[v.Class], v)
}

// all lists each class only when the loop has passed the one before.
func (vs *Views) all(of ...Class) iter.Seq[*Pin] {
	return func(yield func(*Pin) bool) {
		for _, class := range of {
			vs.mu.Lock()
			open := slices.Collect(maps.Keys(vs.mu.open[class]))
			vs.mu.Unlock()
			for _, v := range open {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// Close closes all views: iterators must be gone before their database.
func (vs *Views) Close() {
	vs.mu.Lock()
	vs.mu.closed = true
	vs.mu.Unlock()
	for v := range vs.all(everyClass...) {
		v.end(kverr.New(kverr.Closed, "raftstore: the store is stopped"))
	}
}
