package watchhub

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const versionsPerPage = 5

// testFiles serves the log of a testNode.
type testFiles struct {
	node      *testNode
	floor     uint64 // Read ignores it, as it does a gap that comes later
	damaged   bool
	fetching  bool
	readTime  time.Duration
	pageBytes int
	began     time.Time
}

func (n *testNode) recordFiles() *testFiles {
	f := &testFiles{node: n, pageBytes: 256 << 10, began: time.Now()}
	o := &n.hub.opts
	o.History, o.Cores = f, 2
	o.Budget = bulk.NewBudget(new(bulk.Activity), o.Cores)
	n.hub.reads = newReadPool(*o)
	return f
}

func (f *testFiles) Recording() bool                   { return true }
func (f *testFiles) Floor(shardmap.Arc, uint64) uint64 { return f.floor }
func (f *testFiles) Purged(shardmap.Arc) uint64        { return 0 }

func (f *testFiles) Expired(shardmap.ShardID, bool) (uint64, bool) { return 0, true }

func (f *testFiles) Expects(shardmap.ShardID, shardmap.Arc, uint64) bool { return f.fetching }

func (f *testFiles) Read(_ context.Context, q Query) (Page, error) {
	time.Sleep(f.readTime)
	if f.damaged {
		return Page{}, kverr.Compacted
	}
	f.node.mu.Lock()
	defer f.node.mu.Unlock()
	page := Page{Slots: q.Around, UpTo: min(q.UpTo, q.After+versionsPerPage), Read: f.pageBytes}
	if q.After%3 == 0 { // This file is from a time when the shard was split.
		page.Slots = q.Slots
	}
	for _, c := range f.node.log {
		wanted := page.Slots.Contains(shardmap.SlotOf(c.Key)) && Filter{Ranges: q.Ranges}.wants(string(c.Key), c.Kind)
		if wanted && q.After < c.Version && c.Version <= page.UpTo {
			page.Changes, page.Held = append(page.Changes, c), f.pageBytes
		}
	}
	return page, nil
}

// withBacklog runs a test on a node that has 100 puts of old/key only in its files.
func withBacklog(t *testing.T, test func(*testing.T, *testNode, *testFiles, *Stream)) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(1, 1<<20)
		files := n.recordFiles()
		for range 100 {
			n.write(state.ChangePut, "old/key")
		}
		n.buffers[0].Keep(0)
		s := n.hub.NewStream(Heartbeat, nil)
		defer func() {
			s.Close()
			n.hub.Close()
			if held := n.hub.opts.Memory.InUse(); held != 0 {
				t.Errorf("%d bytes stay charged", held)
			}
		}()
		test(t, n, files, s)
	})
}

// readSets reads until it has enough sets, a piece ends, or a minute has passed.
func readSets(t *testing.T, s *Stream, enough int) (sets int, _ error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for sets < enough {
		batch, err := s.Next(ctx)
		if err != nil {
			return sets, err
		}
		for _, e := range batch.Events {
			if e.Err != nil {
				return sets, e.Err
			}
			sets += e.Deliveries
		}
	}
	return sets, nil
}

func TestWH1_WH2_WithFilesNoWatchIsCompacted(t *testing.T) {
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			n := newTestNode(2, 1<<10)
			n.recordFiles().readTime = time.Duration(seed%3) * 100 * time.Millisecond
			if stats := runModel(t, n, rand.New(rand.NewPCG(seed, 1))); stats.Compacted > 0 {
				t.Errorf("seed %d: %+v", seed, stats)
			}
		})
	}
}

func TestHF1_AGapIsCompactedUnlessItIsBeingFetched(t *testing.T) {
	for name, gap := range map[string]func(*testFiles){
		"known at the start": func(f *testFiles) { f.floor = 50 },
		"found by a read":    func(f *testFiles) { f.damaged = true },
	} {
		for fetching, want := range map[bool]kverr.Kind{false: kverr.Compacted, true: kverr.Unavailable} {
			withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, s *Stream) {
				gap(files)
				files.fetching = fetching
				n.create(t, s, prefixRequest(1, "old"))
				if sets, err := readSets(t, s, 1); sets > 0 || kverr.KindOf(err) != want {
					t.Errorf("%s: got %d sets and %v, want %v", name, sets, err, want)
				}
			})
		}
	}
}

func TestHF3_NoPageIsServedAfterADiscard(t *testing.T) {
	withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, s *Stream) {
		files.readTime = time.Second
		n.create(t, s, prefixRequest(1, "old"))
		n.buffers[0].Reset(1000)
		if sets, err := readSets(t, s, 1); sets > 0 || kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("got %d sets and %v, want the watch to start again", sets, err)
		}
	})
}

func TestWH6_ASlowDiskDelaysNoLiveWatch(t *testing.T) {
	withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, s *Stream) {
		files.readTime = 10 * time.Second
		live := prefixRequest(2, "live")
		live.Arcs[0].After = n.version
		n.create(t, s, prefixRequest(1, "old"), live)
		for range 5 {
			n.write(state.ChangePut, "live/key")
			if _, err := readSets(t, s, 1); err != nil || time.Since(files.began) > 0 {
				t.Fatalf("after %v: %v", time.Since(files.began), err)
			}
		}
	})
}

func TestAQuietWatchReportsProgressEachPageAndEachSecond(t *testing.T) {
	for _, readTime := range []time.Duration{0, 10 * time.Second} {
		for _, reporting := range []Reporting{Heartbeat, EveryConfirmation} {
			withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, _ *Stream) {
				files.readTime = readTime
				s := n.hub.NewStream(reporting, nil)
				defer s.Close()
				n.create(t, s, prefixRequest(1, "quiet"))
				for position, at := uint64(0), time.Now(); position < n.version; {
					batch, _ := s.Next(t.Context())
					for _, p := range batch.Progress {
						if p.Version > position+versionsPerPage || time.Since(at) > 2*ProgressEvery {
							t.Fatalf("progress went from %d to %d after %v", position, p.Version, time.Since(at))
						}
						position, at = p.Version, time.Now()
					}
				}
			})
		}
	}
}

func TestP9_APageIsChargedUntilItsEventsAreSent(t *testing.T) {
	withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, _ *Stream) {
		memory := clientmem.NewPool(32<<20, nil)
		n.hub.opts.Memory, files.pageBytes = memory, 40<<20
		first, second := n.hub.NewStream(Heartbeat, nil), n.hub.NewStream(Heartbeat, nil)
		defer first.Close()
		defer second.Close()
		n.create(t, first, prefixRequest(1, "old"))
		if _, err := readSets(t, first, 100); err != nil || memory.InUse() < 16<<20 {
			t.Errorf("%d bytes are charged: %v", memory.InUse(), err)
		}
		n.create(t, second, prefixRequest(1, "old"))
		if _, err := readSets(t, second, 1); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("a second huge page: %v", err)
		}
	})
}

func TestReadsShareAPaceThatYieldsToWritesButOutrunsThem(t *testing.T) {
	const seconds, writeRate, pageCost = 10, 5 << 20, 256 << 10
	for _, c := range []struct{ readers, writeRate, least, most int }{
		{1, 0, 10 * writeRate, 15 * writeRate},
		{1, writeRate, 1.5 * writeRate, 2.5 * writeRate},
		{2, writeRate, 1.5 * writeRate, 2.5 * writeRate},
		{5, writeRate, 1.5 * writeRate, 2.5 * writeRate},
		{100, writeRate, 1.5 * writeRate, 2.5 * writeRate},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newTestNode(1, 1<<20)
			files := n.recordFiles()
			files.pageBytes, files.readTime = pageCost*scanDiscount, time.Microsecond
			n.hub.opts.Budget.SetStorage(bulk.Storage{Applied: float64(c.writeRate)})
			ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
			defer cancel()
			var readers sync.WaitGroup
			var bytes atomic.Int64
			s := n.hub.NewStream(Heartbeat, nil)
			defer n.hub.Close()
			defer s.Close()
			n.create(t, s, prefixRequest(1, "quiet"))
			readers.Go(func() {
				value := make([]byte, c.writeRate/100)
				for version := uint64(1); ctx.Err() == nil; version++ {
					put := []state.Change{{Kind: state.ChangePut, Version: version, Value: value}}
					n.buffers[0].Append([]changes.Entry{changes.NewEntry(put, nil)}, version)
					time.Sleep(time.Second / 100)
				}
			})
			turns := make([]int, c.readers)
			for i := range turns {
				reader := new(Stream)
				readers.Go(func() {
					for ctx.Err() == nil {
						if _, err := n.hub.reads.read(ctx, reader, Query{UpTo: 1}); err == nil {
							turns[i]++
							bytes.Add(pageCost)
						}
					}
				})
			}
			readers.Wait()
			t.Logf("%+v: %d bytes per second", c, bytes.Load()/seconds)
			if rate := int(bytes.Load() / seconds); rate < c.least || rate > c.most {
				t.Errorf("%+v: %d bytes per second", c, rate)
			}
			slices.Sort(turns)
			others, favorite := turns[:c.readers-1], turns[c.readers-1]
			if favorite*pageCost/seconds < c.writeRate*5/4 {
				t.Errorf("%+v: no reader gains on the writes, with these turns: %v", c, turns)
			}
			if len(others) > 0 && (slices.Max(others) > others[0]+2 || bytes.Load()/pageCost < int64(favorite)*11/10) {
				t.Errorf("%+v: the others do not share the rest evenly: %v", c, turns)
			}
		})
	}
}

func TestASlowFavoriteGivesWay(t *testing.T) {
	pace := newReadPace(nil, 1)
	slow, other := new(Stream), new(Stream)
	for elapsed := time.Duration(0); elapsed <= favoriteLapse; elapsed += favoriteLapse / 4 {
		pace.favor(slow, elapsed)
		if favored := pace.favor(other, elapsed); favored != (elapsed == favoriteLapse) {
			t.Errorf("after %v, the other stream is favored: %t", elapsed, favored)
		}
	}
}
