package watchhub

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/ringfort/ringfort/raftstore/state"
)

func prefixRequest(id int, prefix string) Request {
	return Request{ID: uint64(id), Filter: Filter{Ranges: []Range{{prefix + "/", prefix + "0"}}}, Arcs: []Arc{{Slots: allSlots}}}
}

func (n *testNode) create(t testing.TB, s *Stream, requests ...Request) {
	t.Helper()
	if err := s.Create(requests, n.locate); err != nil {
		t.Fatal(err)
	}
}

func TestWH3_AChangeWakesOnlyTheStreamsThatWantIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(6, 1<<20)
		defer n.hub.Close()
		streams := make([]*Stream, 100)
		for i := range streams {
			streams[i] = n.hub.NewStream(Heartbeat, nil)
			defer streams[i].Close()
			n.create(t, streams[i], prefixRequest(1, fmt.Sprint(i)))
			if _, err := streams[i].Next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		n.write(state.ChangePut, "7/key")
		n.write(state.ChangePut, "unwatched")
		synctest.Wait()
		for i, s := range streams {
			if woken := len(s.wake) > 0; woken != (i == 7) {
				t.Errorf("stream %d: woken is %v", i, woken)
			}
		}
	})
}

func TestWatchesFromNowShareRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(3, 1<<20)
		n.roundTime = time.Millisecond
		defer n.hub.Close()
		s := n.hub.NewStream(Heartbeat, nil)
		defer s.Close()
		for i := range 1000 {
			r := prefixRequest(i, "a")
			r.Arcs[0].FromNow = true
			n.create(t, s, r)
		}
		time.Sleep(10 * n.roundTime)
		batch, err := s.Next(t.Context())
		if err != nil || len(batch.Events) != 3000 || n.rounds.Load() > 6 {
			t.Errorf("%d starts took %d rounds: %v", len(batch.Events), n.rounds.Load(), err)
		}
	})
}

func TestP11_AReplicaThatIsBehindRefusesANewWatchInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(1, 1<<20)
		n.roundTime = time.Minute
		defer n.hub.Close()
		s := n.hub.NewStream(Heartbeat, nil)
		defer s.Close()
		r := prefixRequest(0, "a")
		r.Arcs[0].FromNow = true
		n.create(t, s, r)
		time.Sleep(MaxUnconfirmed)
		synctest.Wait()
		batch, err := s.Next(t.Context())
		if err != nil || len(batch.Events) != 1 || batch.Events[0].Err == nil {
			t.Errorf("got %+v and %v, want a refusal", batch, err)
		}
	})
}

func TestLimitsRefuseAtOnceAndAreNamed(t *testing.T) {
	for name, limit := range map[string]func(*Options){
		"limit of 1 watches":            func(o *Options) { o.MaxWatches = 1 },
		"limit of 1 watches per stream": func(o *Options) { o.MaxStreamWatches = 1 },
		"--max-client-memory":           func(o *Options) { o.MaxWatchBytes = 1000 },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newTestNode(1, 1<<20)
			limit(&n.hub.opts)
			defer n.hub.Close()
			s := n.hub.NewStream(Heartbeat, nil)
			defer s.Close()
			n.create(t, s, prefixRequest(1, "a"), prefixRequest(2, "b"))
			s.Cancel(1)
			n.create(t, s, prefixRequest(3, "c"))
			batch, _ := s.Next(t.Context())
			if e := batch.Events; len(e) != 3 || e[0].IDs[0] != 2 || !strings.Contains(fmt.Sprint(e[0].Err), name) || e[2].Err != nil {
				t.Errorf("%s: %+v", name, e)
			}
		})
	}
}

func TestRangesCoverTheQueuedChangesOfACanceledWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(1, 1<<20)
		defer n.hub.Close()
		s := n.hub.NewStream(Heartbeat, nil)
		defer s.Close()
		n.create(t, s, prefixRequest(1, "a"), prefixRequest(2, "b"))
		n.write(state.ChangePut, "a/key")
		synctest.Wait()
		s.Cancel(1)
		want := []Range{{"b/", "b0"}, {"a/key", "a/key\x00"}}
		if got := s.Ranges(); !slices.Equal(got, want) {
			t.Errorf("with the change in the queue: got %q, want %q", got, want)
		}
		if _, err := s.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := s.Ranges(); !slices.Equal(got, want) {
			t.Errorf("with the change in the batch: got %q, want %q", got, want)
		}
	})
}

func TestACanceledWatchIsChargedUntilItsCursorsAreDropped(t *testing.T) {
	const bound = 10_000
	for name, fromNow := range map[string]bool{"waiting for a round": true, "behind": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNode(1, 1<<20)
				n.roundTime = time.Millisecond
				defer n.hub.Close()
				s := n.hub.NewStream(Heartbeat, nil)
				defer s.Close()
				n.write(state.ChangePut, "unwatched")
				r := prefixRequest(1, strings.Repeat("a", bound))
				r.Arcs[0].FromNow = fromNow
				n.create(t, s, r)
				s.Cancel(1)
				if held := n.hub.bytes.Load(); held < 2*bound {
					t.Errorf("only %d bytes are charged", held)
				}
				if _, err := s.Next(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * ProgressEvery)
				if held := n.hub.bytes.Load(); held != 0 {
					t.Errorf("%d bytes stay charged", held)
				}
			})
		})
	}
}

func TestARoundKeepsNoWatchOfAClosedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(1, 1<<20)
		n.roundTime = time.Millisecond
		defer n.hub.Close()
		s := n.hub.NewStream(Heartbeat, nil)
		r := prefixRequest(1, "a")
		r.Arcs[0].FromNow = true
		n.create(t, s, r)
		synctest.Wait()
		w := weak.Make(s.watches[1])
		s.Close()
		if runtime.GC(); w.Value() != nil {
			t.Error("the watch is no longer charged, but still in memory")
		}
	})
}

// BenchmarkMatch matches a write of 1,024 keys with 100,000 watches.
func BenchmarkMatch(b *testing.B) {
	for _, prefixes := range []int{1, 100_000} {
		b.Run(fmt.Sprint("prefixes=", prefixes), func(b *testing.B) {
			n := newTestNode(1, 1<<20)
			defer n.hub.Close()
			s := n.hub.NewStream(Heartbeat, nil)
			defer s.Close()
			var requests []Request
			for i := range 100_000 {
				requests = append(requests, prefixRequest(i, fmt.Sprint(i%prefixes)))
			}
			n.create(b, s, requests...)
			var write []state.Change
			for i := range 1024 {
				write = append(write, state.Change{Kind: state.ChangePut, Key: fmt.Appendf(nil, "%d/%d", i*97%prefixes, i)})
			}
			m, live := newMatcher(), &cursor{id: s.watches[0].pieces[0].cursor}
			for b.Loop() {
				m.set.reset(write, allSlots)
				m.hits = n.hub.index.match(m.set.keys, m.hits[:0])
				if _, ok := m.event(&m.selectFor(live, m.hits)[0]); !ok {
					b.Fatal("nothing matched")
				}
			}
		})
	}
}

// BenchmarkDispatch takes changes of one key from the buffer to 1,000 streams, beside 10,000 idle
// watches, and reports how many changes share a batch.
func BenchmarkDispatch(b *testing.B) {
	n := newTestNode(6, 1<<20)
	n.share.Store(1 << 30)
	defer n.hub.Close()
	var readers sync.WaitGroup
	var batches atomic.Int64
	for i := range 1000 {
		s := n.hub.NewStream(Heartbeat, nil)
		defer s.Close()
		n.create(b, s, prefixRequest(0, "hot"))
		for id := 1; id <= 10; id++ {
			n.create(b, s, prefixRequest(id, fmt.Sprint(i, "-", id)))
		}
		readers.Go(func() {
			for left := b.N; left > 0; batches.Add(1) {
				batch, _ := s.Next(b.Context())
				for _, e := range batch.Events {
					left -= e.Deliveries
				}
			}
		})
	}
	b.ResetTimer()
	for range b.N {
		n.write(state.ChangePut, "hot/key")
	}
	readers.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)*1000/float64(batches.Load()), "changes/batch")
}
