package usage

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/workcount"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

var zeros = make([]byte, 1<<20)

// node is a store in memory with a meter, whose steps the test takes.
type node struct {
	*Meter
	t       testing.TB
	sizes   map[string]int    // of the contents, by stored key
	heads   map[string][]byte // of the keys that are collections
	sorted  []string          // the data keys; nil after a change
	buffers []*changes.Buffer
	share   atomic.Int64
	version uint64
	quotas  []prefixquota.Quota
}

func newNode(t testing.TB, prefixes ...string) *node {
	n := &node{t: t, sizes: make(map[string]int), heads: make(map[string][]byte)}
	n.share.Store(math.MaxInt64)
	n.buffers = []*changes.Buffer{changes.New(&n.share, 0)}
	n.buffers[0].Slots = allSlots
	n.Meter = NewMeter(Options{
		Replicas: n.replicas, Reserve: new(atomic.Int64), Load: func() float64 { return 0 }, Seed: 7, Logger: slog.New(slog.DiscardHandler),
	})
	for _, p := range prefixes {
		n.addQuota(0, p)
	}
	return n
}

func (n *node) addQuota(db database.Number, prefix string) {
	n.quotas = append(n.quotas, prefixquota.Quota{Scope: prefixquota.Scope{Database: db, Prefix: prefix}, Limit: 1})
	n.SetQuotas(prefixquota.NewTable(slices.Clone(n.quotas)))
}

func (n *node) replicas() (all []Replica) {
	for _, b := range n.buffers {
		all = append(all, Replica{Changes: b, Read: func(_ context.Context, fn func(scan.Cursor, shardmap.Arc) error) error {
			if n.sorted == nil {
				for key := range n.sizes {
					n.sorted = append(n.sorted, string(state.DataKey(nil, shardmap.SlotOf([]byte(key)), []byte(key))))
				}
				n.sorted = append(n.sorted, string(state.RecordKey(0)), string(state.DeadlineKey(nil, 9, 1, []byte("a/due"))))
				slices.Sort(n.sorted)
			}
			return fn(&cursor{node: n}, b.Slots)
		}})
	}
	return all
}

// change applies a write, whose content has so many bytes afterwards.
func (n *node) change(c state.Change, size int) {
	n.version++
	c.Version = n.version
	key := string(c.Key)
	if _, existed := n.sizes[key]; !existed || c.Kind == state.ChangeDelete {
		n.sorted = nil
	}
	n.sizes[key] = size
	if c.Kind == state.ChangeDelete {
		delete(n.sizes, key)
	}
	for _, b := range n.buffers {
		if b.Slots.Contains(shardmap.SlotOf(c.Key)) {
			b.Append([]changes.Entry{changes.NewEntry([]state.Change{c}, nil)}, n.version)
		}
	}
}

func (n *node) put(key string, size int) {
	n.change(state.Change{Kind: state.ChangePut, Key: []byte(key), Value: zeros[:size]}, size)
}

func (n *node) delete(key string) {
	n.change(state.Change{Kind: state.ChangeDelete, Key: []byte(key)}, 0)
}

// putHash makes the key a small hash with one field.
func (n *node) putHash(key string, size int) {
	patch := collection.Patch{Type: collection.Hash, Elements: []collection.Element{{Name: []byte("f"), Value: zeros[:size-1]}}}
	cmd := patch.Command()
	cmd.Rules = collection.Rules5
	c := collection.Open(collection.Head{}, nil)
	if _, _, err := c.Run(cmd, 1, new(collection.Cost)); err != nil || !c.Head().Inline() {
		n.t.Fatalf("the hash is not inline: %v", err)
	}
	n.heads[key] = c.Head().Encode()
	n.change(state.Change{Kind: state.ChangeCollection, Key: []byte(key), Value: patch.Encode()}, size)
}

func (n *node) runFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(n.step(context.Background()))
	}
}

// want compares every quota with the truth.
func (n *node) want(tolerance float64) {
	n.t.Helper()
	report := n.Report()
	for i, q := range report.Quotas {
		var got, want float64
		for _, r := range report.Replicas {
			got += float64(r.Bytes[i])
			if r.Incomplete[i] {
				n.t.Fatalf("%v is incomplete in %v", q.Scope, r.Slots)
			}
		}
		for stored, size := range n.sizes {
			held := slices.ContainsFunc(n.buffers, func(b *changes.Buffer) bool { return b.Slots.Contains(shardmap.SlotOf([]byte(stored))) })
			if db, key := database.Split(stored); held && db == q.Database && strings.HasPrefix(key, q.Prefix) {
				want += float64(len(key) + size)
			}
		}
		if math.Abs(got-want) > tolerance*want || len(n.samples[i].keys) > maxKeys {
			n.t.Fatalf("%v: got %.0f bytes from %d keys, want %.0f", q.Scope, got, len(n.samples[i].keys), want)
		}
	}
	if len(report.Quotas) != len(n.quotas) {
		n.t.Fatalf("%d of %d quotas are measured", len(report.Quotas), len(n.quotas))
	}
}

func (n *node) split(at shardmap.Slot) {
	parent := n.buffers[0]
	kept, gave := parent.Divide(func(key []byte) bool { return shardmap.SlotOf(key) >= at }, kverr.New(kverr.WrongShard, "split"))
	kept.Slots = shardmap.Arc{From: parent.Slots.From, To: at}
	gave.Slots = shardmap.Arc{From: at, To: parent.Slots.To}
	n.buffers = slices.Replace(n.buffers, 0, 1, kept, gave)
}

type cursor struct {
	node *node
	at   int
}

func (c *cursor) to(at int) bool {
	c.at = at
	return at >= 0 && at < len(c.node.sorted)
}

func (c *cursor) SeekGE(key []byte) bool {
	at, _ := slices.BinarySearch(c.node.sorted, string(key))
	return c.to(at)
}

func (c *cursor) SeekLT(key []byte) bool {
	c.SeekGE(key)
	return c.Prev()
}

func (c *cursor) Next() bool   { return c.to(c.at + 1) }
func (c *cursor) Prev() bool   { return c.to(c.at - 1) }
func (c *cursor) Key() []byte  { return []byte(c.node.sorted[c.at]) }
func (c *cursor) Error() error { return nil }

func (c *cursor) ValueAndErr() ([]byte, error) {
	_, key, _ := state.ParseDataKey(c.Key())
	v := state.Value{Version: 1, Data: zeros[:c.node.sizes[string(key)]]}
	if head, is := c.node.heads[string(key)]; is {
		v.Collection, v.Data = true, head
	}
	return v.AppendTo(nil), nil
}

func TestQU4_FewKeysAreMeasuredExactlyWhateverHappens(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			n := newNode(t, "a/", "a/b/")
			later := []prefixquota.Scope{{Prefix: "b/{tag}"}, {Database: 3, Prefix: "a/"}, {}, {Database: 3}}
			for step := range 40 {
				for range 100 {
					prefix := []string{"a/", "a/b/", "b/{tag}", "c", "~z"}[rng.IntN(5)]
					key := string(database.Number(3 * rng.IntN(2)).Store(fmt.Append(nil, prefix, rng.IntN(100))))
					if rng.IntN(3) == 0 {
						n.delete(key)
					} else {
						n.put(key, rng.IntN(1<<rng.IntN(18)))
					}
				}
				switch action := rng.IntN(8); {
				case action == 0:
					n.buffers[rng.IntN(len(n.buffers))].Reset(n.version) // as by a snapshot
				case action == 1 && n.buffers[0].Slots.Len() > 1:
					n.split(n.buffers[0].Slots.To / 2)
				case action == 2 && len(later) > 0:
					n.addQuota(later[0].Database, later[0].Prefix)
					later = later[1:]
				}
				n.runFor(time.Duration(rng.IntN(4)) * time.Millisecond) // counts are under way during the next writes
				if step%8 == 7 {
					n.runFor(5 * time.Second)
					n.want(0)
				}
			}
		})
	}
}

func TestQU4_MissedChangesMakeTheUsageIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a/")
		for i := range 2000 {
			n.put(fmt.Sprint("a/", i), 10_000)
		}
		n.runFor(time.Second)
		n.share.Store(0)
		n.delete("a/1")
		n.put("a/new", 5)
		n.step(t.Context())
		if r := n.Report().Replicas[0]; !r.Incomplete[0] || r.Bytes[0] < 2000*10_000 {
			t.Fatalf("while it counts again, the meter reports %+v", r)
		}
		n.runFor(time.Second)
		n.want(0)
	})
}

func TestManyKeysAreEstimatedWithinThreePercent(t *testing.T) {
	for name, size := range map[string]func(*rand.Rand) int{
		"equal":  func(*rand.Rand) int { return 100 },
		"skewed": func(rng *rand.Rand) int { return int(min(10/math.Pow(rng.Float64(), 0.9), 1<<20)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const keys = 60_000
				rng := rand.New(rand.NewPCG(1, 1))
				n := newNode(t, "a/", "a/{tag}")
				key := func(i int) string { return fmt.Sprint([]string{"a/", "a/{tag}"}[i%2], i) }
				for i := range keys {
					n.put(key(i), size(rng))
				}
				n.runFor(5 * time.Second)
				n.want(0.03)
				read := n.RecordsRead()
				for i := range keys / 2 {
					n.put(key(i), 2*size(rng)%len(zeros))
				}
				n.runFor(5 * time.Second)
				n.want(0.03)
				if n.RecordsRead() != read {
					t.Errorf("puts have caused %d reads", n.RecordsRead()-read)
				}
				for i := 200; i < keys; i++ {
					n.delete(key(i))
				}
				n.runFor(20 * time.Second)
				n.want(0.03) // only a new count makes that possible
			})
		})
	}
}

func TestQU5_NothingIsReadWithoutChangesOrAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a/")
		for i := range 1000 {
			n.put(fmt.Sprint("a/", i), 10)
		}
		n.runFor(time.Second)
		read := n.RecordsRead()
		n.put("a/before", 1)
		n.split(5000)
		n.put("a/after", 2)
		n.runFor(time.Minute)
		n.want(0)
		if read < 1000 || n.RecordsRead() != read {
			t.Fatalf("%d records were read at first, and %d in all", read, n.RecordsRead())
		}

		n.buffers = n.buffers[:1]
		n.addQuota(0, "b/")
		n.runFor(10 * time.Second)
		if pause := n.step(t.Context()); pause != idlePoll {
			t.Errorf("while a count waits for the replica that has left, the meter wakes after %v", pause)
		}
		n.runFor(time.Minute)
		n.want(0)
		if slot := slices.Max(slices.Collect(maps.Keys(n.samples[0].keys))).slot(); slot >= 5000 {
			t.Fatalf("a key of slot %d is remembered after its replica has left", slot)
		}
	})
}

func TestCollectionsAreMeasuredWhenTheyChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a/")
		n.putHash("a/old", 100)
		n.runFor(time.Second)
		n.putHash("a/old", 30)
		n.putHash("a/new", 900)
		n.runFor(5 * time.Second)
		n.want(0)

		// More of them change at once than the backlog holds.
		long := strings.Repeat("k", 4000)
		for i := range 2 * maxBacklogBytes / len(long) {
			n.putHash(fmt.Sprint("a/", long, i), 10)
		}
		n.runFor(5 * time.Second)
		n.want(0)
	})
}

func TestSmallChangesOfCollectionsInLargeDataCauseFewReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a/")
		n.runFor(time.Second)
		for i := range 2 * targetKeys {
			n.put(fmt.Sprint("a/large", i), 1<<20)
		}
		n.runFor(time.Second)
		read := n.RecordsRead()
		for i := range 2000 {
			n.putHash(fmt.Sprint("a/", i), 10)
		}
		n.runFor(5 * time.Second)
		if reads := n.RecordsRead() - read; reads == 0 || reads > 100 {
			t.Fatalf("2000 changes have caused %d reads", reads)
		}
	})
}

// BenchmarkChange is what a put costs each replica in the background, with 100 quotas whose samples are full.
func BenchmarkChange(b *testing.B) {
	n := newNode(b)
	for i := range 100 {
		n.addQuota(0, fmt.Sprint("tenant", i, "/"))
	}
	n.step(b.Context())
	entry := make([]state.Change, 3_000_000)
	for i := range entry {
		entry[i] = state.Change{Kind: state.ChangePut, Key: fmt.Append(nil, "tenant", i%100, "/key", i), Value: zeros[:100]}
	}
	n.apply(entry)
	for i := 0; b.Loop(); i++ {
		n.apply(entry[i%len(entry):][:1])
	}
}

func TestWorkGrowsLinearlyWithTheReplicas(t *testing.T) {
	workcount.RequireLinear(t, 125, func(replicas int) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "a/")
			n.buffers = nil
			for _, slots := range shardmap.Arcs(replicas) {
				b := changes.New(&n.share, 0)
				b.Slots = slots
				n.buffers = append(n.buffers, b)
			}
			for i := range replicas {
				n.put(fmt.Sprint("a/", i), 10)
			}
			n.runFor(10 * time.Second)
			n.want(0)
		})
	})
}
