package watchmux

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// IdleTimeout is how long a stream may bring nothing. Nodes send a frame about once a second.
	IdleTimeout = 5 * time.Second
	// OpenTimeout is how long gRPC may wait for a free stream on the connection. It is shorter than
	// IdleTimeout, so that the cause is known when a watch reports the stall.
	OpenTimeout = 4 * time.Second
	// Linger is how long a stream outlasts its last subscription. A client that waits for one key after
	// another would otherwise pay for a new stream each time.
	Linger = time.Second
	// These keep a frame of commands well below the limits of a node.
	frameBytes   = 32 << 10
	frameCancels = 4096
	framePolls   = 1024
)

// stream is one call of Watches.Stream.
type stream struct {
	mux      *Mux
	ctx      context.Context
	cancel   context.CancelCauseFunc
	commands chan struct{}   // wakes the writer
	named    []*Subscription // the reader's scratch space
	unused   *time.Timer     // runs from when the last subscription has ended

	// Guarded by the lock of the Mux.
	subs    map[uint64]*Subscription
	feeds   map[uint64]*Feed
	lastID  uint64
	creates []*kvv1.WatchCreate // not sent yet
	cancels []uint64
	polls   []*Subscription
}

func newStream(m *Mux) *stream {
	st := &stream{mux: m, commands: make(chan struct{}, 1), subs: make(map[uint64]*Subscription), feeds: make(map[uint64]*Feed)}
	st.ctx, st.cancel = context.WithCancelCause(context.Background())
	st.unused = time.AfterFunc(Linger, st.closeIfUnused)
	return st
}

func (st *stream) closeIfUnused() {
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	if len(st.subs) == 0 {
		st.closeLocked()
	}
}

// closeLocked ends the call. The next subscription opens another.
func (st *stream) closeLocked() {
	st.cancel(nil)
	if st.mux.stream == st {
		st.mux.stream = nil
	}
}

// run serves the stream, and then tells the remaining subscriptions why it has ended.
func (st *stream) run() {
	err := st.serve()
	if cause := context.Cause(st.ctx); cause == ErrSilent || cause == ErrNoStream {
		err = cause
	}
	st.mux.mu.Lock()
	st.closeLocked()
	st.unused.Stop()
	subs := st.subs
	st.subs = nil
	st.mux.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(subs)) {
		subs[id].sink.Broken(err)
	}
}

func (st *stream) serve() error {
	opening := time.AfterFunc(OpenTimeout, func() { st.cancel(ErrNoStream) })
	rpc, err := st.mux.service.Stream(st.ctx)
	if opening.Stop(); err != nil {
		return err
	}
	idle := time.AfterFunc(IdleTimeout, func() { st.cancel(ErrSilent) })
	defer idle.Stop()
	var writer sync.WaitGroup
	defer writer.Wait()
	defer st.cancel(nil)
	writer.Go(func() { st.write(rpc) })
	for {
		frame, err := rpc.Recv()
		if err != nil {
			return err
		}
		for _, event := range frame.GetEvents() {
			st.dispatch(event)
		}
		for _, progress := range frame.GetProgress() {
			st.advance(progress)
		}
		idle.Reset(IdleTimeout)
	}
}

func (st *stream) write(rpc kvv1.Watches_StreamClient) {
	for {
		select {
		case <-st.commands:
		case <-st.ctx.Done():
			return
		}
		if frame := st.nextCommands(); len(frame.Creates)+len(frame.Cancels)+len(frame.Polls) > 0 && rpc.Send(frame) != nil {
			return // the reader learns why
		}
	}
}

// nextCommands takes the commands for one frame. It drops the creates of canceled subscriptions,
// so a cancel never overtakes a create.
func (st *stream) nextCommands() *kvv1.WatchCommands {
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	frame, taken := new(kvv1.WatchCommands), 0
	for size := 0; taken < len(st.creates) && size < frameBytes; taken++ {
		if create := st.creates[taken]; st.subs[create.Id] != nil {
			frame.Creates = append(frame.Creates, create)
			size += proto.Size(create)
		}
	}
	clear(st.creates[:taken])
	st.creates = st.creates[taken:]
	taken = min(len(st.cancels), frameCancels)
	frame.Cancels, st.cancels = st.cancels[:taken:taken], st.cancels[taken:]
	taken = min(len(st.polls), framePolls)
	for _, sub := range st.polls[:taken] {
		sub.polled, frame.Polls = false, append(frame.Polls, sub.id)
	}
	st.polls = slices.Delete(st.polls, 0, taken)
	if len(st.creates)+len(st.cancels)+len(st.polls) > 0 {
		wake.Up(st.commands)
	}
	return frame
}

// dispatch hands an event to the subscriptions that it names.
func (st *stream) dispatch(event *kvv1.WatchEvent) {
	slots := event.GetSlots()
	arc := shardmap.Arc{From: shardmap.Slot(min(slots.GetFrom(), shardmap.Slots)), To: shardmap.Slot(min(slots.GetTo(), shardmap.Slots))}
	feed := st.resolve(event, arc)
	for _, sub := range st.named {
		switch {
		case event.Set != nil:
			sub.sink.Changed(arc, event.Set, len(st.named) > 1)
		case event.Started != nil:
			sub.sink.Started(arc, event.Started.GetVersion(), feed)
		case event.Ended != nil:
			sub.sink.Ended(arc, event.Ended)
		case event.Position != 0:
			sub.sink.Reached(arc, event.Position)
		}
	}
	clear(st.named)
}

// resolve puts the subscriptions of an event into st.named and updates their pieces. For a start,
// it returns the feed.
func (st *stream) resolve(event *kvv1.WatchEvent, arc shardmap.Arc) (feed *Feed) {
	st.mux.mu.Lock()
	defer st.mux.mu.Unlock()
	st.named = st.named[:0]
	for _, id := range event.GetIds() {
		sub := st.subs[id]
		switch {
		case sub == nil: // canceled
			continue
		case event.Started != nil:
			feed = sub.addPieceLocked(arc, event.Started)
		case event.Ended != nil:
			sub.dropPiecesLocked(arc)
		}
		st.named = append(st.named, sub)
	}
	return feed
}

// advance stores the progress of a feed. Only the pieces that have just started hear of it.
func (st *stream) advance(progress *kvv1.WatchProgress) {
	var confirmed []piece
	st.mux.mu.Lock()
	if feed := st.feeds[progress.GetFeed()]; feed != nil {
		feed.SetProgress(progress.GetVersion())
		confirmed, feed.unconfirmed = feed.unconfirmed, nil
	}
	st.mux.mu.Unlock()
	for _, p := range confirmed {
		p.sub.sink.Confirmed(p.arc, p.feed)
	}
}
