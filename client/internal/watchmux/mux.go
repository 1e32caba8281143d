package watchmux

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	// ErrSilent means that the stream has brought nothing for IdleTimeout.
	ErrSilent = errors.New("the watch stream is silent")
	// ErrNoStream means that the connection had no free stream for OpenTimeout.
	ErrNoStream = errors.New("the watch stream could not be opened")
	// ErrClosed means that no more goroutines may be started.
	ErrClosed = errors.New("the client is closed")
)

// Sink receives the events of one subscription, from one goroutine. The node divides the
// subscribed slots into pieces, one for each shard, and an arc identifies a piece. A call may
// still arrive after Cancel.
type Sink interface {
	// Started says that the changes after version follow, from the given feed.
	Started(arc shardmap.Arc, version uint64, feed *Feed)
	// Confirmed says that the shard is available, and that the feed's progress applies to the
	// piece from now on. It is void unless the piece has started on that feed and not ended.
	Confirmed(arc shardmap.Arc, feed *Feed)
	// Changed delivers a set, which may include changes for other subscriptions. If it is
	// shared, other sinks get it too, and it must not be modified.
	Changed(arc shardmap.Arc, set *kvv1.ChangeSet, shared bool)
	// Reached answers a poll: every change of a piece up to version has been delivered.
	Reached(arc shardmap.Arc, version uint64)
	// Ended says that a piece was refused or has ended.
	Ended(arc shardmap.Arc, end *kvv1.WatchEnded)
	// Broken says that the stream has ended, and with it the subscription.
	Broken(err error)
}

// Feed is one shard's source of changes on a stream.
type Feed struct {
	Shard    shardmap.ShardID
	progress atomic.Uint64

	// Guarded by the lock of the Mux.
	number      uint64
	pieces      int
	unconfirmed []piece
}

// Progress returns a version up to which the sinks have got every change of the confirmed pieces.
// It can decrease while another piece catches up.
func (f *Feed) Progress() uint64 { return f.progress.Load() }

// SetProgress must be called only after the changes up to version have been handed out.
func (f *Feed) SetProgress(version uint64) { f.progress.Store(version) }

// piece is the part of a subscription that one feed serves.
type piece struct {
	sub  *Subscription
	feed *Feed
	arc  shardmap.Arc
}

// Mux multiplexes watches over one connection. It is safe for concurrent use.
type Mux struct {
	service kvv1.WatchesClient
	spawn   func(func()) bool

	mu     sync.Mutex
	stream *stream // nil while there has been no subscription for Linger
}

// New returns the Mux of a connection. spawn starts a goroutine that its owner waits for, or
// returns false. The goroutine ends when the connection is closed, at the latest.
func New(service kvv1.WatchesClient, spawn func(func()) bool) *Mux {
	return &Mux{service: service, spawn: spawn}
}

// Filter selects the changes of a subscription.
type Filter struct {
	Ranges   []*kvv1.WatchRange
	Kinds    []kvv1.ChangeKind
	KeysOnly bool
	Patches  bool
	Previous bool
	Flushes  bool
}

// Subscription is one watch on a stream.
type Subscription struct {
	stream *stream
	id     uint64
	filter Filter
	sink   Sink
	pieces []piece // that have started; guarded by the lock of the Mux
	polled bool    // a poll waits to be sent; guarded likewise
}

// Subscribe returns a subscription without slots. It does not wait for the node.
func (m *Mux) Subscribe(filter Filter, sink Sink) (*Subscription, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stream == nil {
		st := newStream(m)
		if !m.spawn(st.run) {
			st.cancel(nil)
			return nil, ErrClosed
		}
		m.stream = st
	}
	st := m.stream
	st.lastID++
	sub := &Subscription{stream: st, id: st.lastID, filter: filter, sink: sink}
	st.subs[sub.id] = sub
	return sub, nil
}

// Add subscribes to more slots. The arcs must be in ascending order, and must not overlap those
// that were added before and have not ended.
func (s *Subscription) Add(arcs []*kvv1.WatchArc) {
	st, f := s.stream, s.filter
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	st.creates = append(st.creates, &kvv1.WatchCreate{
		Id: s.id, Ranges: f.Ranges, Kinds: f.Kinds, KeysOnly: f.KeysOnly, Patches: f.Patches, Previous: f.Previous, Flushes: f.Flushes, Arcs: arcs,
	})
	wake.Up(st.commands)
}

// Poll asks for the positions of the pieces.
func (s *Subscription) Poll() {
	st := s.stream
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	if !s.polled {
		s.polled, st.polls = true, append(st.polls, s)
		wake.Up(st.commands)
	}
}

// Cancel ends the subscription. It may be repeated.
func (s *Subscription) Cancel() {
	st := s.stream
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	if st.subs[s.id] == nil {
		return
	}
	delete(st.subs, s.id)
	s.dropPiecesLocked(shardmap.Arc{To: shardmap.Slots})
	if len(st.subs) == 0 {
		st.unused.Reset(Linger)
	}
	st.cancels = append(st.cancels, s.id)
	wake.Up(st.commands)
}

// addPieceLocked notes that a piece has started, and returns its feed.
func (s *Subscription) addPieceLocked(arc shardmap.Arc, started *kvv1.WatchStarted) *Feed {
	f := s.stream.feeds[started.GetFeed()]
	if f == nil {
		f = &Feed{Shard: shardmap.ShardID(started.GetShard()), number: started.GetFeed()}
		s.stream.feeds[f.number] = f
	}
	p := piece{s, f, arc}
	s.pieces, f.unconfirmed = append(s.pieces, p), append(f.unconfirmed, p)
	f.pieces++
	return f
}

// dropPiecesLocked forgets the pieces in an arc, and the feeds that have no others.
func (s *Subscription) dropPiecesLocked(arc shardmap.Arc) {
	s.pieces = slices.DeleteFunc(s.pieces, func(p piece) bool {
		if !arc.Overlaps(p.arc) {
			return false
		}
		if p.feed.pieces--; p.feed.pieces == 0 {
			delete(s.stream.feeds, p.feed.number)
		}
		return true
	})
}
