package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// scanShards is a scan by key with a source for each shard, as if each were on another node.
func scanShards(ctx context.Context, c *Client, opts ...ScanOption) iter.Seq2[Item, error] {
	return mergeWith(ctx, c, maxMergeStreams, mergeMemory, func(*scan) {}, opts...)
}

// mergeWith is scanShards with so many streams and bytes. look is called between the items.
func mergeWith(ctx context.Context, c *Client, streams, budget int, look func(*scan), opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		s, err := c.newScan(ctx, verbScan, All(), append(opts, Piecewise()))
		defer s.end(&err)
		if err != nil {
			yield(Item{}, err)
			return
		}
		s.streams, s.budget = streams, budget
		s.pending[0].routed = true
		err = s.merge(func(item Item, err error) bool {
			look(s)
			return yield(item, err)
		})
		if err != nil && err != errStop {
			yield(Item{}, err)
		}
	}
}

// fillLarge puts keys with values that fill a stream's window soon: a stream whose
// pages nobody takes stays open.
func (m *model) fillLarge(t *testing.T, c *Client, n int) (keys []string) {
	t.Helper()
	keys = numbered("k%04d", n)
	var pairs []KV
	for _, key := range keys {
		pairs = append(pairs, KV{key, []byte(strings.Repeat(key, 6000))})
	}
	if _, err := c.PutMany(within(t, time.Minute), pairs); err != nil {
		t.Fatal(err)
	}
	return keys
}

// More shards than a node serves scans: it refuses none, since no more are asked for
// at a time than it has room for.
func TestP9_ScanByKeyOverManyShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 200)
		m.streams.most = 64
		// No page comes before so many streams are there at a time.
		m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error {
			return m.await(func() bool { return m.streams.peak >= maxMergeStreams/4 })
		}
		c := m.w.open("n1:7400")
		keys := m.fillLarge(t, c, 1000)
		var report ScanReport
		if got := keysOf(t, scanShards(within(t, time.Minute), c, WithReport(&report))); !slices.Equal(got, keys) {
			t.Fatalf("%d of %d keys", len(got), len(keys))
		}
		if got := keysOf(t, scanShards(within(t, time.Minute), c, Reverse(), KeysOnly())); !slices.Equal(got, reversed(keys)) {
			t.Fatalf("%d of %d keys", len(got), len(keys))
		}
		if m.streams.peak > maxMergeStreams || m.streams.refused > 0 {
			t.Errorf("%d streams at a time, %d refused", m.streams.peak, m.streams.refused)
		}
		if report.Streams > len(keys) {
			t.Errorf("%d streams for %d keys", report.Streams, len(keys))
		}
		// Two at a time have to share.
		next, stop := iter.Pull2(scanShards(context.Background(), c))
		defer stop()
		next()
		if got := keysOf(t, scanShards(within(t, time.Minute), c)); !slices.Equal(got, keys) {
			t.Fatalf("beside another: %d of %d keys", len(got), len(keys))
		}
		for i := 1; i < len(keys); i++ {
			if item, err, _ := next(); err != nil || item.Key != keys[i] {
				t.Fatalf("%v, %v; want %s", item.Key, err, keys[i])
			}
		}
	})
}

// A node with room for fewer scans than one of them would like.
func TestScanByKeyGivesWay(t *testing.T) {
	for most := 1; most < 6; most++ {
		t.Run(fmt.Sprint(most), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newModel(t, 1, 20)
				m.streams.page, m.streams.most = 2, most
				m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error {
					return m.await(func() bool { return m.streams.refused > 0 })
				}
				c := m.w.open("n1:7400")
				keys := m.fillLarge(t, c, 200)
				var report ScanReport
				if got := keysOf(t, scanShards(within(t, time.Minute), c, WithReport(&report))); !slices.Equal(got, keys) {
					t.Fatalf("%d of %d keys", len(got), len(keys))
				}
			})
		})
	}
}

// A node that refuses a stream once, for others' sake, takes no snapshot from a scan.
func TestScanByKeyStaysOneSnapshotPerShardThroughARefusal(t *testing.T) {
	for _, shards := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newModel(t, 1, shards)
				m.streams.page = 2
				c := m.w.open("n1:7400")
				keys := m.fillLarge(t, c, 100)
				var refused atomic.Bool
				m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error {
					if refused.Swap(true) {
						return nil
					}
					return wire.StatusFromError(&kverr.Error{Kind: kverr.Overloaded, Message: "too many scans", RetryAfter: 50 * time.Millisecond})
				}
				var report ScanReport
				old := 0
				for item, err := range scanShards(within(t, time.Minute), c, WithReport(&report)) {
					if err != nil {
						t.Fatal(err)
					}
					if old++; old == 1 {
						m.fill(t, c, keys...)
					}
					if string(item.Value) == "v:"+item.Key {
						t.Fatalf("item %d, %s, is newer than the first", old, item.Key)
					}
				}
				if old != len(keys) || report.Resumed > 0 || report.Streams != shards+1 {
					t.Errorf("%d keys, %d streams, %d resumed", old, report.Streams, report.Resumed)
				}
			})
		})
	}
}

// When the others are read to their end, the last source keeps its stream, whatever
// was refused before.
func TestScanByKeyLastShardKeepsItsStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 2)
		m.streams.page, m.streams.most = 2, 1
		c := m.w.open("n1:7400")
		all, large := m.fillLarge(t, c, 300), 0
		for _, key := range all { // many keys of one shard, behind a few of the other
			if m.shardOf(shardmap.SlotOf([]byte(key))) != m.shards[0] {
				if _, err := c.Delete(within(t, time.Minute), key); err != nil {
					t.Fatal(err)
				}
			} else {
				large++
			}
		}
		const few = 8 // and more than is sent ahead, so that their stream lasts
		for _, key := range keysIn(m.shards[1].record.Arc, "a%03d", few) {
			if _, err := c.Put(within(t, time.Minute), key, make([]byte, 1_000_000)); err != nil {
				t.Fatal(err)
			}
		}
		var report ScanReport
		if got := keysOf(t, scanShards(within(t, time.Minute), c, WithReport(&report))); len(got) != large+few {
			t.Fatalf("%d of %d keys", len(got), large+few)
		}
		if m.streams.refused == 0 || report.Streams > 20 {
			t.Errorf("%d refused, %d streams for %d keys", m.streams.refused, report.Streams, large)
		}
	})
}

// keysIn returns n keys whose slots are in the arc.
func keysIn(arc shardmap.Arc, format string, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprintf(format, i); arc.Contains(shardmap.SlotOf([]byte(key))) {
			keys = append(keys, key)
		}
	}
	return keys
}

// A refusal costs streams where it was made, not at other nodes.
func TestScanByKeyClosesStreamsWhereItIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 2, 8)
		m.streams.page, m.streams.most = 2, 3
		c := m.w.open("n1:7400,n2:7400")
		m.mu.Lock()
		m.shards[0].leader = 1 // the other seven stay at n1
		m.mu.Unlock()
		keys := m.fillLarge(t, c, 800)
		var there atomic.Int32 // streams of the first shard; others that n1 refuses may move to n2 as well
		m.streams.onPage = func(_ *fakeNode, r *kvv1.ScanRequest, count int) error {
			if r.GetSlots().GetFrom() == 0 && count == 0 {
				there.Add(1)
			}
			return nil
		}
		if got := keysOf(t, scanShards(within(t, time.Minute), c)); !slices.Equal(got, keys) {
			t.Fatalf("%d of %d keys", len(got), len(keys))
		}
		if m.streams.refused == 0 || there.Load() != 1 {
			t.Errorf("%d refused; %d streams where none was", m.streams.refused, there.Load())
		}
	})
}

// A refusal while nothing is open is not this scan's doing: it keeps its streams.
func TestScanByKeyHoldsNoStreamToClose(t *testing.T) {
	s := &scan{merger: merger{merging: true, streams: 8}}
	if s.closeSome(&conn{}); s.streams != 8 {
		t.Errorf("%d streams of 8", s.streams)
	}
}

// Two scans, each at the node that the other waits for: both come to their end.
func TestScansByKeyThatHoldEachOthersNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 2, 2)
		m.streams.page, m.streams.most = 2, 1
		c := m.w.open("n1:7400,n2:7400")
		m.mu.Lock()
		m.shards[0].leader, m.shards[1].leader = 0, 1
		m.mu.Unlock()
		keys := m.fillLarge(t, c, 100)
		// Whoever has a node keeps it until somebody was refused.
		m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error {
			return m.await(func() bool { return m.streams.refused > 0 })
		}
		var scans sync.WaitGroup
		for i := range 2 {
			scans.Go(func() {
				var opts []ScanOption
				want := keys
				if i == 1 {
					opts, want = append(opts, Reverse()), reversed(keys)
				}
				var got []string
				for item, err := range scanShards(within(t, time.Minute), c, opts...) {
					if err != nil {
						t.Error(err)
						break
					}
					got = append(got, item.Key)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%d of %d keys", len(got), len(want))
				}
			})
		}
		scans.Wait()
	})
}

// The heads of many shards may take longer than the client's timeout to gather: it is
// for the whole scan, and as long as pages come there is no reason to end it.
func TestScanByKeyWaitsWhilePagesCome(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 200)
		const hung = time.Minute
		var pause atomic.Int64
		pause.Store(int64(300 * time.Millisecond))
		m.streams.onPage = func(*fakeNode, *kvv1.ScanRequest, int) error {
			time.Sleep(time.Duration(pause.Load()))
			return nil
		}
		defer time.Sleep(2 * hung) // until the streams that were left have ended
		c := m.w.open("n1:7400", WithTimeout(time.Second))
		keys := m.fill(t, c, numbered("k%04d", 1000)...)
		began, first := time.Now(), time.Duration(0)
		n := 0
		for _, err := range scanShards(context.Background(), c) {
			if err != nil {
				t.Fatalf("after %v and %d items: %v", time.Since(began), n, err)
			}
			if n++; n == 1 {
				first = time.Since(began)
			}
		}
		if n != len(keys) || first < 2*time.Second {
			t.Errorf("%d of %d keys; the first after %v", n, len(keys), first)
		}
		if n, err := c.Count(context.Background(), All(), Piecewise()); err != nil || n != uint64(len(keys)) {
			t.Errorf("count: %d, %v", n, err)
		}
		pause.Store(int64(hung)) // now nothing comes
		began = time.Now()
		for _, err := range scanShards(context.Background(), c) {
			if !errors.Is(err, ErrTimeout) || time.Since(began) > 30*time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		}
	})
}

// Large values do not gather in memory, be they the rule or rare: there are those of
// the streams that stay, and one.
func TestP9_ScanByKeyHoldsFewValues(t *testing.T) {
	t.Run("most", func(t *testing.T) { fewValues(t, func(i int) bool { return i%3 > 0 }) })
	t.Run("some", func(t *testing.T) { fewValues(t, func(i int) bool { return i%15 == 0 }) })
}

func fewValues(t *testing.T, isLarge func(i int) bool) {
	const shards, keys, large, small, budget, streams = 60, 600, 50_000, 100, 60_000, 6
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, shards)
		m.streams.page = 1
		c := m.w.open("n1:7400")
		sizes := map[bool]int{false: small, true: large}
		var pairs []KV
		for i, key := range numbered("k%04d", keys) {
			pairs = append(pairs, KV{key, []byte(strings.Repeat("v", sizes[isLarge(i)]))})
		}
		if _, err := c.PutMany(within(t, time.Minute), pairs); err != nil {
			t.Fatal(err)
		}
		most, began := 0, 0
		var of *scan
		look := func(s *scan) {
			of = s
			held := 0
			for _, st := range s.heads.scans {
				for _, item := range st.items {
					held += len(item.GetKey()) + len(item.GetValue())
				}
			}
			if s.placesTaken > streams*2/3 {
				t.Fatalf("%d streams stay", s.placesTaken)
			}
			most, began = max(most, held-s.placesTaken*large), max(began, s.heads.Len())
		}
		var report ScanReport
		i := 0
		for item, err := range mergeWith(within(t, time.Minute), c, streams, budget, look, WithReport(&report)) {
			if err != nil {
				t.Fatal(err)
			}
			if item.Key != pairs[i].Key || len(item.Value) != len(pairs[i].Value) || item.Version == 0 || item.Served.Node == "" {
				t.Fatalf("%s has %d bytes; want %s with %d", item.Key, len(item.Value), pairs[i].Key, len(pairs[i].Value))
			}
			i++
		}
		if i != keys || began < shards-2 {
			t.Fatalf("%d keys by %d heads", i, began)
		}
		if of.placesTaken > 0 || len(of.open) > 0 {
			t.Errorf("%d places and %d streams at the end", of.placesTaken, len(of.open))
		}
		if most > budget+large {
			t.Errorf("%d bytes held; want %d at most", most, budget+large)
		}
		if report.Streams > 3*keys {
			t.Errorf("%d streams", report.Streams)
		}
	})
}

// A scan with a limit asks a shard for fewer items than would fit. When those it was
// told of are deleted before their turn, it goes on behind them.
func TestScanByKeyWithLimitAmongDeletes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const gone, limit = 300, 30
		m := newModel(t, 1, 6)
		m.streams.page = 50
		c := m.w.open("n1:7400")
		keys := m.fillLarge(t, c, 600)
		want := append([]string{keys[0]}, keys[gone:gone+limit-1]...)
		var got []string
		once := func(*scan) {
			if len(got) > 0 {
				return
			}
			if _, err := c.DeleteMany(within(t, time.Minute), keys[1:gone]); err != nil {
				t.Fatal(err)
			}
		}
		for item, err := range mergeWith(within(t, time.Minute), c, 1, 60_000, once, Limit(limit)) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, item.Key)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// TestScanByKeyAmongWrites: whatever is read in batches, keys that nobody touches come
// once and all keys in order, among writes, splits, leader changes and refusals. Where
// the scan has a limit, that holds up to the last key that it gives out.
func TestScanByKeyAmongWrites(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	bare, resumed := 0, 0
	for seed := range uint64(80) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b, r := scanAmongWrites(t, seed, newModel)
				bare, resumed = bare+b, resumed+r
			})
		})
	}
	if bare < 500 || resumed < 2000 {
		t.Errorf("too quiet: %d keys waited without their values, %d streams went on", bare, resumed)
	}
}

func scanAmongWrites(t *testing.T, seed uint64, newModel modelMaker) (bare, resumed int) {
	rng := rand.New(rand.NewPCG(seed, 2))
	m := newModel(t, 2, 3+rng.IntN(10))
	m.streams.page, m.streams.most = 1+rng.IntN(5), 2+rng.IntN(10)
	c := m.w.open("n1:7400,n2:7400")
	limit, least, every := 0, 0, 2
	var opts []ScanOption
	budget := 100 << rng.IntN(10)
	if seed%4 > 1 { // with large values, so that there are batches of more keys than are left
		limit, least, every = 2+rng.IntN(12), 4000, 8
		budget, m.streams.page = 10_000+rng.IntN(30_000), 1+rng.IntN(40)
		opts = append(opts, Limit(limit))
	}
	var stay []string
	for i := range 120 {
		key := fmt.Sprintf("k%03d", i)
		if i%every == 0 {
			stay = append(stay, key)
		}
		value := []byte("v:" + key + strings.Repeat(".", least+rng.IntN(2)*rng.IntN(4000)))
		if _, err := c.Put(within(t, time.Minute), key, value); err != nil {
			t.Fatal(err)
		}
	}
	trouble := 0
	var mu sync.Mutex // rng and trouble are the nodes' from here on; the loop draws by itself
	loop := rand.New(rand.NewPCG(seed, 3))
	m.streams.onPage = func(n *fakeNode, _ *kvv1.ScanRequest, _ int) error {
		mu.Lock()
		defer mu.Unlock()
		if trouble > 15 || rng.IntN(8) != 0 {
			return nil
		}
		trouble++
		switch which := rng.IntN(3); which {
		case 0, 1:
			return m.unsettle(which, rng)
		}
		return errors.New("some network")
	}
	want := stay
	if seed%2 == 1 {
		opts, want = append(opts, Reverse()), reversed(want)
	}
	var report ScanReport
	var got []string
	last := ""
	look := func(s *scan) {
		for i, st := range s.heads.scans {
			if len(st.items) > 0 && st.completeItems == 0 {
				bare++
			}
			held := 0
			for _, item := range st.items {
				held += len(item.GetValue())
			}
			if i > 0 && !st.keepsStream && held > budget/2 {
				t.Fatalf("a shard whose turn it is not has %d bytes of %d", held, budget)
			}
		}
	}
	for item, err := range mergeWith(within(t, time.Minute), c, 1+loop.IntN(8), budget, look, append(opts, WithReport(&report))...) {
		if err != nil {
			t.Fatal(err)
		}
		if last != "" && (item.Key > last) == (seed%2 == 1) || item.Key == last {
			t.Fatalf("%q comes behind %q", item.Key, last)
		}
		last = item.Key
		if slices.Contains(stay, item.Key) {
			if !strings.HasPrefix(string(item.Value), "v:"+item.Key) {
				t.Fatalf("%s = %.20q", item.Key, item.Value)
			}
			got = append(got, item.Key)
		}
		if limit > 0 && loop.IntN(4) == 0 { // all others at once
			others := slices.DeleteFunc(numbered("k%03d", 120), func(key string) bool { return slices.Contains(stay, key) })
			if _, err := c.DeleteMany(within(t, time.Minute), others); err != nil {
				t.Fatal(err)
			}
		}
		for range loop.IntN(4) { // keys between those that stay
			key := fmt.Sprintf("k%03d%s", every*loop.IntN(120/every)+1+loop.IntN(every-1), []string{"", "x"}[loop.IntN(2)])
			if loop.IntN(2) == 0 {
				_, err = c.Delete(within(t, time.Minute), key)
			} else {
				_, err = c.Put(within(t, time.Minute), key, []byte(strings.Repeat("n", loop.IntN(2000))))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if limit > 0 {
		if report.Items > uint64(limit) {
			t.Fatalf("%d items of %d", report.Items, limit)
		}
		if report.Items == uint64(limit) { // those behind the last one are not due
			want = slices.DeleteFunc(slices.Clone(want), func(key string) bool { return key != last && (key > last) == (seed%2 == 0) })
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%d keys, want %d: %q", len(got), len(want), got)
	}
	time.Sleep(time.Minute) // what was begun ends
	return bare, report.Resumed
}
