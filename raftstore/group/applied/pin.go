package applied

import (
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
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

// Class says how a view is bounded.
type Class uint8

// The classes of views.
const (
	Limited   Class = iota // by the maximum of Views
	Unlimited              // its opener bounds the number
	Kept                   // it has only a snapshot, and its opener also bounds the idle time
	classes
)

// Pin holds the iterators of a long-lived view, so that they are counted and closed in time.
type Pin struct {
	Class  Class // set before it is opened
	Source *Pin  // likewise, if it shows the snapshot of a Kept view

	views      *Views
	replicas   []*Replica       // that it shows
	shard      shardmap.ShardID // for errors; 0 for a view of the node
	opened     time.Time
	generation uint64 // of the state that it shows

	mu struct {
		sync.Mutex
		Iterators
		why     error // it is closed
		used    time.Time
		counted uint64 // of the iterators' work
	}
}

// Iterators are what a Pin closes. They may be used only within Views.Open and Pin.Use.
type Iterators struct {
	Data     *pebble.Iterator
	Index    *pebble.Iterator      // a clone of Data, or nil
	Snapshot *statedb.KeptSnapshot // of a Kept view
	Gaps     gaps.View             // begun before the others were opened (GP1)
}

// work returns how often the iterators have sought, plus the records, tombstones and old versions that
// they have passed.
func (i *Iterators) work() (n uint64) {
	for _, it := range [...]*pebble.Iterator{i.Data, i.Index} {
		if it != nil {
			stats := it.Stats()
			seeks := stats.ForwardSeekCount[pebble.InterfaceCall] + stats.ReverseSeekCount[pebble.InterfaceCall]
			n += uint64(seeks) + stats.InternalStats.PointCount
		}
	}
	return n
}

// Errorf returns an error that names the view's shard, if it has one.
func (v *Pin) Errorf(kind kverr.Kind, format string, args ...any) error {
	if v.shard != 0 {
		format = fmt.Sprintf("shard %d: %s", v.shard, format)
	}
	err := kverr.New(kind, format, args...)
	err.Shard = uint64(v.shard)
	return err
}

// Use calls fn while the iterators cannot be closed, and returns their error or its own.
func (v *Pin) Use(fn func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.why != nil {
		return v.mu.why
	}
	err := fn()
	work := v.mu.work()
	v.views.work.Add(work - v.mu.counted)
	v.mu.counted = work
	v.mu.Gaps.Publish()
	if e := v.mu.Data.Error(); e != nil {
		v.views.engine.ReadFailed(e)
		err = v.Errorf(kverr.Internal, "read: %w", e)
	} else if v.mu.Index != nil && v.mu.Index.Error() != nil { // a damaged index is rebuilt, and the data can be read without it
		v.views.engine.ReadFailed(v.mu.Index.Error())
		err = v.Errorf(kverr.Unavailable, "read the key index: %w; try again", v.mu.Index.Error())
	}
	if v.views.engine.Failed() {
		err = v.Errorf(kverr.Unavailable, "the node has failed")
	}
	v.mu.used = time.Now()
	return err
}

// Hold calls fn while the snapshot cannot be closed.
func (v *Pin) Hold(fn func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.why != nil {
		return v.mu.why
	}
	return fn()
}

var errViewClosed = kverr.New(kverr.Closed, "the view is closed")

// Close gives up what the view pins. It may be called again.
func (v *Pin) Close() { v.end(errViewClosed) }

func (v *Pin) end(why error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.endLocked(why)
}

func (v *Pin) endLocked(why error) {
	if v.mu.why != nil {
		return
	}
	v.mu.why = why
	for _, it := range []*pebble.Iterator{v.mu.Data, v.mu.Index} {
		if it == nil {
			continue
		}
		if err := it.Close(); err != nil { // of a read, which was told already
			v.views.logger.Warn("could not close a read view", "shard", v.shard, "err", err)
		}
	}
	if v.mu.Snapshot != nil {
		v.mu.Snapshot.Close()
	}
	v.mu.Iterators = Iterators{}
	v.views.leave(v)
}

// closeIfOld ends a view that was unused or open for too long, unless it is in use this
// moment.
func (v *Pin) closeIfOld(now time.Time) {
	if !v.mu.TryLock() {
		return
	}
	defer v.mu.Unlock()
	if now.Sub(v.mu.used) >= viewIdle || now.Sub(v.opened) >= viewAge {
		v.endLocked(v.Errorf(kverr.Unavailable, "the read view expired (idle for %s or older than %s); continue with a new one", viewIdle, viewAge))
	}
}
