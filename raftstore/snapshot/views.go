package snapshot

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Grace is how long an interrupted transfer can be resumed.
	Grace = 5 * time.Minute
	// maxViews bounds the views of a node, used or not.
	maxViews = 8
)

// View is one use of a view. It is an alias for the same reason as Sink.
type View = interface {
	// Offer returns a new offer in which the fields that describe the view are set.
	Offer() *peerv1.SnapshotOffer
	// Stream gives the sink all files but the first skip. It ends soon after ctx does.
	Stream(ctx context.Context, skip uint64, to Sink) error
	// Dropped is closed when the view must be released.
	Dropped() <-chan struct{}
	// Release ends the use. With keep, the transfer can be resumed during Grace.
	Release(keep bool)
}

// Route names the local replica that a view is of, and the replica that it is for.
type Route struct {
	Group uint64
	From  shardmap.ReplicaID
	To    raft.ServerID
}

// Views keeps the snapshots that a node sends, independently of connections and leaderships. It is
// safe for concurrent use.
type Views struct {
	nonce uint64
	users sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
		opened uint64
		all    []*view
	}
}

// view is a snapshot with an ID. It is closed once it is dropped and has no users.
type view struct {
	views    *Views
	id       string
	route    Route
	snapshot *ShardSnapshot
	ctx      context.Context // ends when it is dropped
	cancel   context.CancelCauseFunc

	// These are guarded by Views.mu.
	users    int
	released time.Time
}

// NewViews returns an empty set. The nonce must be new for every process start (SN6).
func NewViews(nonce uint64) *Views { return &Views{nonce: nonce} }

// Open makes a view of what open returns. It replaces unused views of the same route.
func (vs *Views) Open(route Route, open func() (*ShardSnapshot, error)) (View, error) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.mu.closed {
		return nil, errViewsClosed
	}
	vs.users.Add(1)
	vs.mu.Unlock()
	snapshot, err := open()
	vs.mu.Lock()
	if err == nil {
		if err = vs.makeRoomLocked(route); err != nil {
			_ = snapshot.Close() // it only counts references
		}
	}
	if err != nil {
		vs.users.Done()
		return nil, err
	}
	vs.mu.opened++
	snapshot.route = route
	v := &view{views: vs, id: fmt.Sprintf("%x-%d", vs.nonce, vs.mu.opened), route: route, snapshot: snapshot, users: 1}
	v.ctx, v.cancel = context.WithCancelCause(context.Background())
	vs.mu.all = append(vs.mu.all, v)
	return v, nil
}

var (
	errViewsClosed = kverr.New(kverr.Closed, "the node that sends the snapshot is stopping")
	errViewUnused  = kverr.New(kverr.Conflict, "the snapshot is no longer needed")
)

func (vs *Views) makeRoomLocked(route Route) error {
	if vs.mu.closed {
		return errViewsClosed
	}
	unused := slices.DeleteFunc(slices.Clone(vs.mu.all), func(v *view) bool { return v.users > 0 })
	slices.SortFunc(unused, func(a, b *view) int { return a.released.Compare(b.released) })
	for _, v := range unused {
		if v.route == route {
			v.dropLocked(errViewUnused)
		}
	}
	switch {
	case len(vs.mu.all) < maxViews:
	case len(unused) > 0:
		unused[0].dropLocked(errViewUnused)
	default:
		return kverr.New(kverr.Overloaded, "this node is already sending %d snapshots", maxViews)
	}
	return nil
}

// Find returns the view with an ID. The error is Conflict if there is none, which is final.
func (vs *Views) Find(route Route, id string) (View, error) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for _, v := range vs.mu.all {
		if v.id == id && v.route == route {
			v.users++
			vs.users.Add(1)
			return v, nil
		}
	}
	return nil, kverr.New(kverr.Conflict, "shard %d: this node no longer has snapshot %s", route.Group, id)
}

// Sweep drops the views that have been unused for Grace, and those against which object returns an
// error. It must not call the Views.
func (vs *Views) Sweep(now time.Time, object func(route Route, inUse bool) error) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for _, v := range slices.Clone(vs.mu.all) {
		if v.users == 0 && now.Sub(v.released) >= Grace {
			v.dropLocked(errViewUnused)
		} else if err := object(v.route, v.users > 0); err != nil {
			v.dropLocked(err)
		}
	}
}

// Len returns the number of views.
func (vs *Views) Len() int {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return len(vs.mu.all)
}

// Close drops all views and waits for their users. The database may be closed afterwards.
func (vs *Views) Close() {
	vs.mu.Lock()
	vs.mu.closed = true
	for _, v := range slices.Clone(vs.mu.all) {
		v.dropLocked(errViewsClosed)
	}
	vs.mu.Unlock()
	vs.users.Wait()
}

// dropLocked may be repeated, and closes the snapshot if it has no users.
func (v *view) dropLocked(why error) {
	v.cancel(why)
	v.views.mu.all = slices.DeleteFunc(v.views.mu.all, func(other *view) bool { return other == v })
	if v.users == 0 {
		_ = v.snapshot.Close() // it only counts references
	}
}

// Offer implements View.
func (v *view) Offer() *peerv1.SnapshotOffer {
	s := v.snapshot
	return &peerv1.SnapshotOffer{
		View: v.id, SnapshotVersion: uint32(raft.SnapshotVersionMax), LastIndex: s.applied.Index, LastTerm: s.applied.Term,
		Configuration: raft.EncodeConfiguration(s.conf), ConfigurationIndex: s.applied.ConfigurationIndex,
		ArcFrom: uint32(s.Arc().From), ArcTo: uint32(s.Arc().To), ArcEpoch: s.record.ArcEpoch,
		SplitIndex: s.lineage.SplitIndex, SplitTerm: s.lineage.SplitTerm,
		EstimatedBytes: s.EstimatedBytes(), TableFormat: s.TableFormat(),
	}
}

// Stream implements View.
func (v *view) Stream(ctx context.Context, skip uint64, to Sink) error {
	if v.ctx.Err() != nil {
		return context.Cause(v.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(v.ctx, func() { cancel(context.Cause(v.ctx)) })()
	return v.snapshot.Stream(ctx, skip, to)
}

// Dropped implements View.
func (v *view) Dropped() <-chan struct{} { return v.ctx.Done() }

// Release implements View.
func (v *view) Release(keep bool) {
	defer v.views.users.Done()
	v.views.mu.Lock()
	defer v.views.mu.Unlock()
	v.users--
	v.released = time.Now()
	if !keep || v.ctx.Err() != nil || v.users == 0 && v.snapshot.built.empty() {
		v.dropLocked(errViewUnused)
	}
}
