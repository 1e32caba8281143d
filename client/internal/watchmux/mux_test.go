package watchmux

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// node is a Watches service whose streams open, read and send only when a test says so.
type node struct {
	t     *testing.T
	mux   *Mux
	opens chan *call
}

type call struct {
	grpc.ClientStream
	ctx      context.Context
	commands chan *kvv1.WatchCommands
	frames   chan *kvv1.WatchEvents
	end      chan error
}

func withNode(t *testing.T, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		t.Cleanup(running.Wait) // streams that are left over end as silent
		n := &node{t: t, opens: make(chan *call)}
		n.mux = New(n, func(f func()) bool { running.Go(f); return true })
		test(t, n)
	})
}

func (n *node) Stream(ctx context.Context, _ ...grpc.CallOption) (kvv1.Watches_StreamClient, error) {
	c := &call{ctx: ctx, commands: make(chan *kvv1.WatchCommands), frames: make(chan *kvv1.WatchEvents), end: make(chan error)}
	select {
	case n.opens <- c:
		return c, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *call) Send(commands *kvv1.WatchCommands) error {
	select {
	case c.commands <- commands:
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

func (c *call) Recv() (*kvv1.WatchEvents, error) {
	select {
	case frame := <-c.frames:
		return frame, nil
	case err := <-c.end:
		return nil, err
	case <-c.ctx.Done():
		return nil, c.ctx.Err()
	}
}

var slots = &kvv1.Arc{To: 100}

// tell sends an event for some watches.
func (c *call) tell(e *kvv1.WatchEvent, to ...*watch) {
	for _, w := range to {
		e.Ids, e.Slots = append(e.Ids, w.id), slots
	}
	c.frames <- &kvv1.WatchEvents{Events: []*kvv1.WatchEvent{e}}
}

func started(feed uint64) *kvv1.WatchEvent {
	return &kvv1.WatchEvent{Started: &kvv1.WatchStarted{Feed: feed}}
}

func changed(version uint64) *kvv1.WatchEvent {
	return &kvv1.WatchEvent{Set: &kvv1.ChangeSet{Version: version}}
}

func progress(feed, version uint64) *kvv1.WatchEvents {
	return &kvv1.WatchEvents{Progress: []*kvv1.WatchProgress{{Feed: feed, Version: version}}}
}

// watch is a subscription that records the calls of its sink.
type watch struct {
	*Subscription
	t    *testing.T
	feed *Feed

	mu    sync.Mutex
	calls []string
}

func (n *node) watch() *watch {
	w := &watch{t: n.t}
	var err error
	if w.Subscription, err = n.mux.Subscribe(Filter{}, w); err != nil {
		n.t.Fatal(err)
	}
	w.Add([]*kvv1.WatchArc{{Slots: slots}})
	return w
}

func (w *watch) record(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, fmt.Sprintf(format, args...))
}

func (w *watch) Started(_ shardmap.Arc, _ uint64, feed *Feed) { w.feed = feed; w.record("started") }
func (w *watch) Confirmed(shardmap.Arc, *Feed)                { w.record("confirmed") }
func (w *watch) Ended(shardmap.Arc, *kvv1.WatchEnded)         { w.record("ended") }
func (w *watch) Reached(_ shardmap.Arc, version uint64)       { w.record("reached %d", version) }
func (w *watch) Broken(err error)                             { w.record("%v", err) }

func (w *watch) Changed(_ shardmap.Arc, set *kvv1.ChangeSet, shared bool) {
	w.record("set %d, shared %v, progress %d", set.Version, shared, w.feed.Progress())
}

// want checks the calls since the last check.
func (w *watch) want(calls ...string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.calls, calls) {
		w.t.Errorf("watch %d got %q, want %q", w.id, w.calls, calls)
	}
	w.calls = nil
}

func TestAnEventReachesOnlyTheWatchesThatItNames(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		a, b, canceled := n.watch(), n.watch(), n.watch()
		c := <-n.opens
		canceled.Cancel()
		c.tell(started(1), a, b, canceled)
		c.tell(changed(5), a, b)
		c.tell(changed(6), b, canceled)
		c.tell(&kvv1.WatchEvent{Ended: &kvv1.WatchEnded{}}, a)
		a.want("started", "set 5, shared true, progress 0", "ended")
		b.want("started", "set 5, shared true, progress 0", "set 6, shared false, progress 0")
		canceled.want()
	})
}

func TestP6_ProgressAppliesAfterTheEventsOfItsFrame(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		w := n.watch()
		c := <-n.opens
		c.tell(started(1), w)
		frame := progress(1, 9)
		frame.Events = []*kvv1.WatchEvent{{Ids: []uint64{w.id}, Slots: slots, Set: &kvv1.ChangeSet{Version: 5}}}
		c.frames <- frame
		c.tell(changed(10), w)
		w.want("started", "set 5, shared false, progress 0", "confirmed", "set 10, shared false, progress 9")
	})
}

func TestProgressWakesAPieceOnlyOnceAfterItsStart(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		early, late, other := n.watch(), n.watch(), n.watch()
		c := <-n.opens
		c.tell(started(1), early)
		c.tell(started(2), other)
		c.frames <- progress(1, 9)
		c.tell(started(1), late)
		late.want("started") // the earlier progress says nothing about it
		c.frames <- progress(1, 3)
		late.want("confirmed")
		early.want("started", "confirmed")
		other.want("started")
		if early.feed != late.feed || late.feed.Progress() != 3 || other.feed.Progress() != 0 {
			t.Errorf("the progress is %d, %d and %d", early.feed.Progress(), late.feed.Progress(), other.feed.Progress())
		}
		c.tell(&kvv1.WatchEvent{Ended: &kvv1.WatchEnded{}}, other)
		early.Cancel()
		other.want("ended")
		if feeds := late.stream.feeds; len(feeds) != 1 || feeds[1] != late.feed {
			t.Errorf("the stream has the feeds %v, want only the one that is in use", feeds)
		}
	})
}

func TestCommandsFitTheirFramesAndACancelNeverOvertakesItsCreate(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		const watches = 4 * frameCancels
		for i := range watches {
			if w := n.watch(); i%2 == 1 {
				w.Cancel()
			}
		}
		c := <-n.opens
		for creates, cancels := 0, 0; creates < watches/2 || cancels < watches/2; {
			frame := <-c.commands
			if size := proto.Size(&kvv1.WatchCommands{Creates: frame.Creates}); size > 2*frameBytes || len(frame.Cancels) > frameCancels {
				t.Fatalf("a frame has %d bytes of creates and %d cancels", size, len(frame.Cancels))
			}
			if slices.ContainsFunc(frame.Creates, func(create *kvv1.WatchCreate) bool { return create.Id%2 == 0 }) {
				t.Fatal("a canceled watch is created")
			}
			creates, cancels = creates+len(frame.Creates), cancels+len(frame.Cancels)
		}
	})
}

func TestTheStreamOutlastsItsWatchesBriefly(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		a, b := n.watch(), n.watch()
		c := <-n.opens
		a.Cancel()
		a.Cancel()
		time.Sleep(Linger + time.Millisecond)
		if c.ctx.Err() != nil {
			t.Fatal("the stream has ended although it has a watch")
		}
		b.Cancel()
		time.Sleep(Linger / 2)
		soon := n.watch()
		time.Sleep(Linger)
		if c.ctx.Err() != nil {
			t.Fatal("the stream has not been kept for the next watch")
		}
		soon.Cancel()
		time.Sleep(Linger + time.Millisecond)
		if c.ctx.Err() == nil {
			t.Error("the stream has outlived its watches")
		}
		next := n.watch()
		(<-n.opens).tell(started(1), next)
		next.want("started")
		b.want()
	})
}

func TestEveryWatchLearnsWhyTheStreamHasEnded(t *testing.T) {
	failure := status.Error(codes.Unavailable, "the node is stopping")
	for want, cause := range map[error]func(*node){
		failure:     func(n *node) { (<-n.opens).end <- failure },
		ErrNoStream: func(*node) { time.Sleep(OpenTimeout) },
		ErrSilent:   func(n *node) { <-n.opens; time.Sleep(IdleTimeout) },
	} {
		withNode(t, func(t *testing.T, n *node) {
			a, b := n.watch(), n.watch()
			cause(n)
			a.want(want.Error())
			b.want(want.Error())
			next, err := n.mux.Subscribe(Filter{}, a)
			if err != nil || next.stream == a.stream {
				t.Errorf("after %q, the next subscription gets %v or the same stream", want, err)
			}
		})
	}
}

func TestEmptyFramesKeepTheStreamOpen(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		w := n.watch()
		c := <-n.opens
		for range 3 {
			time.Sleep(IdleTimeout - time.Millisecond)
			c.frames <- &kvv1.WatchEvents{}
		}
		w.want()
	})
}
