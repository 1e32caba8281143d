package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// A shard that cannot be watched is told of, before and after the watch is set up, and
// so is that it can be again.
func TestWatchTellsOfStalls(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 1, 2)
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("k%02d", 20)...)
		var ill atomic.Bool
		m.streams.onFrame = func(n *fakeNode, r *kvv1.WatchRequest, _ int) error {
			if ill.Load() && r.GetShard() == 3 {
				return wire.StatusFromError(&kverr.Error{Kind: kverr.Unavailable, Message: "no quorum", Shard: 3})
			}
			return nil
		}
		kinds := func(w *watching) (stalled, resumed, sets int, err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, ch := range w.all {
				switch ch.Kind {
				case Stalled:
					stalled++
					err = ch.Err
				case Resumed:
					resumed++
				case ChangeSet:
					sets++
				}
			}
			return stalled, resumed, sets, err
		}
		ill.Store(true)
		w, quiet := watchAll(c, All(), WithStalls()), watchAll(c, All())
		time.Sleep(2 * time.Second)
		if stalled, _, _, _ := kinds(w); stalled != 0 {
			t.Error("a short interruption was told of")
		}
		time.Sleep(20 * time.Second)
		stalled, resumed, _, err := kinds(w)
		var e *Error
		if stalled != 1 || resumed != 0 || !errors.As(err, &e) || e.Kind != ErrUnavailable || e.Shard != 3 || !strings.Contains(err.Error(), "no quorum") {
			t.Errorf("%d, %d, %v", stalled, resumed, err)
		}
		ill.Store(false)
		time.Sleep(5 * time.Second)
		if stalled, resumed, _, _ := kinds(w); stalled != 1 || resumed != 1 {
			t.Errorf("%d, %d", stalled, resumed)
		}
		ill.Store(true)
		time.Sleep(10 * time.Second)
		m.fill(t, c, keys...)
		ill.Store(false)
		time.Sleep(5 * time.Second)
		if stalled, resumed, sets, _ := kinds(w); stalled != 2 || resumed != 2 || sets != len(keys) {
			t.Errorf("%d, %d, %d changes", stalled, resumed, sets)
		}
		if stalled, resumed, sets, _ := kinds(quiet); stalled != 0 || resumed != 0 || sets != len(keys) {
			t.Errorf("without WithStalls: %d, %d, %d changes", stalled, resumed, sets)
		}
		_, _ = w.stop()
		_, _ = quiet.stop()
	})
}

// A watch whose loop is slow goes on meanwhile, also when it has a stall to tell of: the
// shard was away for seconds only.
func TestWatchTellsOfStallsWithoutWaitingForTheLoop(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 1, 2)
		c := m.w.open("n1:7400")
		var ill atomic.Bool
		m.streams.onFrame = func(*fakeNode, *kvv1.WatchRequest, int) error {
			if ill.Load() {
				return wire.StatusFromError(kverr.New(kverr.Unavailable, "no leader"))
			}
			return nil
		}
		var kinds []ChangesKind
		defer time.Sleep(time.Minute)
		for ch, err := range c.Watch(within(t, 10*time.Minute), All(), WithStalls()) {
			if err != nil {
				t.Fatalf("after %v: %v", kinds, err)
			}
			kinds = append(kinds, ch.Kind)
			switch len(kinds) {
			case 1:
				ill.Store(true)
				time.AfterFunc(6*time.Second, func() { ill.Store(false) })
				time.Sleep(watchUnreachableTimeout + 30*time.Second)
				ill.Store(true) // this time the loop is there
			case 2:
				ill.Store(false)
				m.fill(t, c, "a")
			}
			if ch.Kind == ChangeSet {
				break
			}
		}
		stalls := 0
		for _, kind := range kinds {
			if kind == Stalled {
				stalls++
			}
		}
		if stalls == 0 || stalls > 2 || kinds[1] != Stalled || kinds[len(kinds)-1] != ChangeSet {
			t.Errorf("got %v", kinds)
		}
	})
}

// A shard that is away in the middle of a reset is told of, too; and where it is split
// while it is away, each part is told to be back.
func TestWatchTellsOfStallsOfResetsAndParts(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 1, 1)
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("k%02d", 20)...)
		var report ScanReport
		keysOf(t, c.Scan(context.Background(), All(), WithReport(&report), Piecewise()))
		m.fill(t, c, keys...)
		m.streams.floors[[2]int{0, 0}] = m.shards[0].lastVersion()
		var ill atomic.Bool
		ill.Store(true)
		trouble := func() error {
			if ill.Load() {
				return wire.StatusFromError(kverr.New(kverr.Unavailable, "no leader"))
			}
			return nil
		}
		m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error { return trouble() }
		m.streams.onFrame = func(*fakeNode, *kvv1.WatchRequest, int) error { return trouble() }
		w := watchAll(c, All(), From(report.Token()), WithResync(), WithStalls())
		counts := func() (n [Resumed + 1]int) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, ch := range w.all {
				n[ch.Kind]++
			}
			return n
		}
		time.Sleep(20 * time.Second)
		if n := counts(); n[Stalled] != 1 || n[Resumed] != 0 {
			t.Errorf("during a reset: %v", n)
		}
		ill.Store(false)
		time.Sleep(10 * time.Second)
		if n := counts(); n[Stalled] != 1 || n[Resumed] != 1 || n[Reset] == 0 {
			t.Errorf("after it: %v", n)
		}
		ill.Store(true)
		time.Sleep(20 * time.Second)
		m.split(shardmap.Slots / 2)
		time.Sleep(10 * time.Second)
		if n := counts(); n[Stalled] != 2 || n[Resumed] != 1 {
			t.Errorf("split while away: %v", n)
		}
		ill.Store(false)
		time.Sleep(10 * time.Second)
		if n := counts(); n[Stalled] != 2 || n[Resumed] != 3 {
			t.Errorf("back in two parts: %v", n)
		}
		_, _ = w.stop()
	})
}

// TestStallEvents: the loop finds at most one note of each tap, and none where it knows.
func TestStallEvents(t *testing.T) {
	n := stallEvents{wake: make(chan struct{}, 1)}
	told := func() (got []string) {
		for {
			c, ok := n.next()
			if !ok {
				return got
			}
			got = append(got, fmt.Sprint(c.Kind, c.arc))
		}
	}
	a, b := &shardWatch{}, &shardWatch{arc: shardmap.Arc{From: 5, To: 9}}
	stalled, resumed := Changes{Kind: Stalled, arc: shardmap.Arc{To: 9}}, Changes{Kind: Resumed, arc: shardmap.Arc{To: 9}}
	n.add(a, stalled)
	n.add(a, resumed)
	if got := told(); got != nil {
		t.Errorf("a stall that is over: %v", got)
	}
	n.add(a, stalled)
	n.split(a, b)
	n.add(a, resumed)
	if got, want := told(), []string{fmt.Sprint(Stalled, b.arc)}; !slices.Equal(got, want) {
		t.Errorf("one part is over: %v", got)
	}
	n.split(a, b)
	n.add(b, resumed)
	n.add(b, stalled)
	if got := told(); got != nil {
		t.Errorf("stalled again: %v", got)
	}
}

// Any replica opens a watch and sends a first frame, also while its shard has no quorum.
func TestAShardWithoutAQuorumIsNotReportedAsResumed(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 1, 2)
		c := m.w.open("n1:7400")
		var ill atomic.Bool
		m.streams.onFrame = func(_ *fakeNode, r *kvv1.WatchRequest, count int) error {
			if ill.Load() && r.GetShard() == 3 && count > 0 {
				time.Sleep(3 * time.Second)
				return wire.StatusFromError(&kverr.Error{Kind: kverr.Unavailable, Message: "no quorum", Shard: 3})
			}
			return nil
		}
		w := watchAll(c, All(), WithStalls())
		want := func(events ...string) {
			t.Helper()
			w.mu.Lock()
			defer w.mu.Unlock()
			var got []string
			for _, ch := range w.all {
				if name := map[ChangesKind]string{Stalled: "stalled", Resumed: "resumed"}[ch.Kind]; name != "" {
					got = append(got, fmt.Sprint(name, " ", ch.Shard))
				}
			}
			if !slices.Equal(got, events) {
				t.Errorf("got %q, want %q", got, events)
			}
		}
		time.Sleep(time.Second)
		ill.Store(true)
		time.Sleep(30 * time.Second)
		want("stalled 3")
		ill.Store(false)
		time.Sleep(10 * time.Second)
		want("stalled 3", "resumed 3")
		_, _ = w.stop()
	})
}

// A replica without a quorum accepts a watch again and again, which must not restart the minute.
func TestAWatchEndsAfterAMinuteWithoutAQuorum(t *testing.T) {
	for name, opts := range map[string][]WatchOption{"plain": nil, "resync": {WithResync(), WithStalls()}} {
		t.Run(name, func(t *testing.T) {
			onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
				m := newModel(t, 1, 2)
				c := m.w.open("n1:7400")
				began := time.Now()
				const second = 200 * time.Second // when the outage begins that does not end
				m.streams.onFrame = func(_ *fakeNode, r *kvv1.WatchRequest, count int) error {
					since := time.Since(began)
					ill := since > 5*time.Second && since < 55*time.Second || since > second
					if ill && r.GetShard() == 3 && count > 0 {
						time.Sleep(3 * time.Second)
						return wire.StatusFromError(&kverr.Error{Kind: kverr.Unavailable, Message: "no quorum", Shard: 3})
					}
					return nil
				}
				defer time.Sleep(time.Minute)
				for ch, err := range c.Watch(within(t, 10*time.Minute), All(), opts...) {
					if err == nil {
						continue
					}
					if after := time.Since(began) - second; !errors.Is(err, ErrUnavailable) || after < 55*time.Second || after > 70*time.Second {
						t.Errorf("%v into the second outage: %v", after, err)
					}
					if ch.Token.IsZero() || !strings.Contains(err.Error(), "no quorum") {
						t.Errorf("token %q: %v", ch.Token, err)
					}
				}
			})
		})
	}
}

// gRPC makes a stream wait while the connection is at the node's limit.
func TestAWatchWithoutAFreeStreamNamesTheLimit(t *testing.T) {
	// The stream of calls takes one stream, and with KV.Watch the first shard takes another.
	for streams, newModel := range map[uint32]modelMaker{1: withSharedWatches, 2: newModel} {
		bubble(t, func(t *testing.T) {
			m := newModel(t, 1, 2)
			m.w.nodes[0].down()
			m.w.nodes[0].up(grpc.MaxConcurrentStreams(streams))
			w := watchAll(m.w.open("n1:7400"), All(), WithStalls())
			<-w.done
			for _, err := range []error{w.all[0].Err, w.err} {
				if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "limit of concurrent streams") {
					t.Errorf("with %d streams: %v", streams, err)
				}
			}
		})
	}
}
