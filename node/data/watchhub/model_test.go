package watchhub

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var allSlots = shardmap.Arc{To: shardmap.Slots}

// testNode is a hub over real change buffers. All its shards draw versions from one counter.
type testNode struct {
	hub            *Hub
	share, reserve atomic.Int64
	rounds         atomic.Int64
	roundTime      time.Duration

	mu      sync.Mutex
	buffers []*changes.Buffer // in slot order
	version uint64
	log     []state.Change
}

func newTestNode(shards, queueBytes int) *testNode {
	n := &testNode{}
	n.share.Store(4 << 20)
	for _, slots := range shardmap.Arcs(shards) {
		b := changes.New(&n.share, 0)
		b.Slots, n.buffers = slots, append(n.buffers, b)
	}
	n.hub = New(Options{
		MaxWatches: 200_000, MaxStreamWatches: 100_000, MaxWatchBytes: 1 << 28, QueueBytes: queueBytes,
		Memory: clientmem.NewPool(1<<30, nil), NoMemory: func() error { return kverr.Overloaded },
		AtLimit: func(format string, args ...any) error { return kverr.New(kverr.Overloaded, format, args...) },
	})
	return n
}

func (n *testNode) buffer(slot shardmap.Slot) *changes.Buffer {
	return n.buffers[slices.IndexFunc(n.buffers, func(b *changes.Buffer) bool { return b.Slots.Contains(slot) })]
}

func (n *testNode) locate(slot shardmap.Slot) Location {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := testReplica{n, n.buffer(slot)}
	return Location{Shard: r.Record().Shard, Slots: r.buffer.Slots, Replica: r, Seams: func() []state.Seam { return r.buffer.Seams }}
}

// write applies one version to the shard of the first key, and leaves out the keys of other shards.
func (n *testNode) write(kind state.ChangeKind, keys ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.version++
	b := n.buffer(shardmap.SlotOf([]byte(keys[0])))
	var set []state.Change
	for _, key := range keys {
		if b.Slots.Contains(shardmap.SlotOf([]byte(key))) {
			set = append(set, state.Change{Kind: kind, Version: n.version, Key: []byte(key)})
		}
	}
	n.log = append(n.log, set...)
	b.Append([]changes.Entry{changes.NewEntry(set, nil)}, n.version)
}

// reshape splits or merges a shard, or replaces its history as a snapshot does.
func (n *testNode) reshape(rng *rand.Rand) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := rng.IntN(len(n.buffers))
	b := n.buffers[i]
	switch how := rng.IntN(3); {
	case how == 0 && b.Slots.Len() > 1:
		middle := (b.Slots.From + b.Slots.To) / 2
		kept, gave := b.Divide(func(key []byte) bool { return shardmap.SlotOf(key) >= middle }, kverr.WrongShard)
		kept.Slots, gave.Slots = shardmap.Arc{From: b.Slots.From, To: middle}, shardmap.Arc{From: middle, To: b.Slots.To}
		n.buffers = slices.Replace(n.buffers, i, i+1, kept, gave)
	case how == 1 && i+1 < len(n.buffers):
		both := changes.Unite(b, n.buffers[i+1], n.version, kverr.WrongShard)
		both.Slots = shardmap.Arc{From: b.Slots.From, To: n.buffers[i+1].Slots.To}
		n.buffers = slices.Replace(n.buffers, i, i+2, both)
	default:
		b.Reset(n.version)
	}
}

type testReplica struct {
	node   *testNode
	buffer *changes.Buffer
}

func (r testReplica) Record() shardmap.Record {
	return shardmap.Record{Shard: shardmap.ShardID(r.buffer.Slots.From) + 2, Arc: r.buffer.Slots}
}

func (r testReplica) Tail() (Reader, error) {
	reader, err := r.buffer.Reader(0, true)
	return testReader{reader, r}, err
}

func (r testReplica) Watch(ctx context.Context, _ uint64, _ bool) (Reader, error) {
	r.node.rounds.Add(1)
	select {
	case <-time.After(r.node.roundTime):
		return r.Tail()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type testReader struct {
	*changes.Reader
	testReplica
}

func (r testReader) Take(most int) ([][]state.Change, error) { return r.Reader.Take(int64(most)) }
func (r testReader) Retain() func()                          { return r.Reader.Retain(&r.node.reserve) }

func (r testReader) Fork(after uint64) (Reader, error) {
	reader, err := r.Reader.Fork(after)
	return testReader{reader, r.testReplica}, err
}

func (testReader) Confirm(_, _ time.Duration) <-chan error {
	confirmed := make(chan error, 1)
	confirmed <- nil
	return confirmed
}

// modelClient follows the protocol, and checks each step against the node's complete log.
type modelClient struct {
	t       *testing.T
	node    *testNode
	stream  *Stream
	filters []Filter // by ID
	pieces  map[modelKey]*modelPiece
}

type modelKey struct {
	id    uint64
	slots shardmap.Arc
}

type modelPiece struct{ feed, position uint64 }

func (f Filter) wants(key string, kind state.ChangeKind) bool {
	return f.Kinds.has(kind) && slices.ContainsFunc(f.Ranges, func(r Range) bool { return r.From <= key && (r.To == "" || key < r.To) })
}

func (c *modelClient) create(arc Arc, ids ...uint64) {
	var requests []Request
	for _, id := range ids {
		requests = append(requests, Request{ID: id, Filter: c.filters[id], Arcs: []Arc{arc}})
	}
	if err := c.stream.Create(requests, c.node.locate); err != nil {
		c.t.Fatal(err)
	}
}

// advance requires that got is exactly what a piece wants between its position and a version.
func (c *modelClient) advance(k modelKey, version uint64, got []string) {
	p := c.pieces[k]
	var want []string
	for _, ch := range c.node.log {
		if p.position < ch.Version && ch.Version <= version && k.slots.Contains(shardmap.SlotOf(ch.Key)) && c.filters[k.id].wants(string(ch.Key), ch.Kind) {
			want = append(want, fmt.Sprint(ch.Version, string(ch.Key)))
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("piece %v from %d to %d got %v, want %v", k, p.position, version, got, want)
	}
	p.position = max(p.position, version)
}

func (c *modelClient) read() {
	batch, err := c.stream.Next(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for i := range batch.Events {
		c.handle(&batch.Events[i])
	}
	for _, progress := range batch.Progress {
		for k, p := range c.pieces {
			if p.feed == progress.Feed {
				c.advance(k, progress.Version, nil)
			}
		}
	}
}

func (c *modelClient) handle(e *Event) {
	started := false
	for _, id := range e.IDs {
		switch k := (modelKey{id, e.Slots}); {
		case e.Set != nil:
			var got []string
			for _, ch := range e.Set.Changes {
				if c.filters[id].wants(string(ch.Key), state.ChangeKind(ch.Kind)) {
					got = append(got, fmt.Sprint(e.Set.Version, string(ch.Key)))
				}
			}
			if len(got) == 0 {
				c.t.Fatalf("piece %v got version %d, which does not concern it", k, e.Version)
			}
			c.advance(k, e.Set.Version, got)
		case e.Err == nil:
			c.pieces[k] = &modelPiece{e.Feed, e.Version}
		case c.pieces[k] != nil:
			started = true
			c.advance(k, e.Version, nil)
			delete(c.pieces, k)
		}
	}
	if e.Err != nil {
		resume := started && kverr.KindOf(e.Err) != kverr.Compacted
		c.create(Arc{Slots: e.Slots, After: e.Version, FromNow: !resume}, e.IDs...)
	}
}

// current reports whether every watch covers all slots, up to the newest version of each shard.
func (c *modelClient) current() bool {
	slots := 0
	for k, p := range c.pieces {
		if _, _, last := c.node.buffer(k.slots.From).Size(); p.position >= last {
			slots += k.slots.Len()
		}
	}
	return slots == len(c.filters)*allSlots.Len()
}

func (c *modelClient) addWatches(rng *rand.Rand, count int) {
	var ids []uint64
	for range count {
		f := Filter{Kinds: Kinds(rng.IntN(3) << 1)}
		for range 1 + rng.IntN(3) {
			f.Ranges = append(f.Ranges, Range{randomKey(rng), randomKey(rng)[:2*min(1, rng.IntN(4))]})
		}
		ids, c.filters = append(ids, uint64(len(c.filters))), append(c.filters, f)
	}
	c.create(Arc{Slots: allSlots, FromNow: rng.IntN(2) == 0}, ids...)
}

func randomKey(rng *rand.Rand) string { return fmt.Sprintf("%02d", rng.IntN(40)) }

func TestWH1_WH2_WatchesFollowTheLogThroughSlowStreamsSplitsMergesAndResets(t *testing.T) {
	var fellBehind, compacted uint64
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			stats := runModel(t, newTestNode(2, 1<<10), rand.New(rand.NewPCG(seed, 1)))
			fellBehind, compacted = fellBehind+stats.FellBehind, compacted+stats.Compacted
		})
	}
	if fellBehind == 0 || compacted == 0 {
		t.Errorf("the model fell behind %d times and was compacted %d times", fellBehind, compacted)
	}
}

func runModel(t *testing.T, n *testNode, rng *rand.Rand) Stats {
	n.share.Store(8 << 10)
	defer n.hub.Close()
	var clients []*modelClient
	for _, count := range []int{1, 2 * fewWatches} {
		c := &modelClient{t: t, node: n, stream: n.hub.NewStream(Heartbeat, nil), pieces: make(map[modelKey]*modelPiece)}
		c.addWatches(rng, count)
		clients = append(clients, c)
	}
	for range 200 {
		switch c, step := clients[rng.IntN(2)], rng.IntN(100); {
		case step < 3:
			n.reshape(rng)
		case step < 6:
			c.addWatches(rng, 1)
		case step < 12:
			time.Sleep(ProgressEvery)
		case step < 30:
			c.read()
		default:
			n.write(state.ChangeKind(1+rng.IntN(2)), []string{randomKey(rng), randomKey(rng), randomKey(rng)}[:1+rng.IntN(3)]...)
		}
	}
	for _, c := range clients {
		for reads := 0; !c.current(); reads++ {
			if c.read(); reads > 5000 {
				t.Fatal("the watches never become current")
			}
		}
		c.stream.Close()
	}
	stats := n.hub.Stats()
	if held := n.hub.opts.Memory.InUse(); held != 0 || stats.Watches != 0 || stats.Pieces != 0 || n.hub.index.root.Load() != nil {
		t.Errorf("closed streams leave %d bytes and %+v", held, stats)
	}
	return stats
}
