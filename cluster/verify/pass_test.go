package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ringSlots, rangeSlots = 40, 4

// ring is a cluster with one key in every slot, whose shards can change between two ranges. Its
// replicas share one node ID, so its shards are compared in turn.
type ring struct {
	mu      sync.Mutex
	shards  []Shard
	listed  []Shard        // what Shards returns, if that is out of date
	odd     int            // the slot in which replica 3 differs, or -1
	down    uint64         // the replica that does not answer
	after   map[int]func() // runs instead of the proposal with that number, which fails
	entries int
	reads   map[uint64][]int // how often each replica has hashed each slot
}

func newRing() *ring {
	replicas := []Replica{{ID: 1}, {ID: 2}, {ID: 3}}
	return &ring{odd: -1, after: map[int]func(){}, reads: map[uint64][]int{}, shards: []Shard{
		{ID: 2, Leader: "a", Replicas: replicas, To: 20}, {ID: 3, Leader: "a", Replicas: replicas, From: 20, To: ringSlots},
	}}
}

func (c *ring) split(i int, at uint32) {
	child := c.shards[i]
	child.ID, child.From, c.shards[i].To = 9, at, at
	c.shards = slices.Insert(c.shards, i+1, child)
}

func (c *ring) merge() { c.shards[0].To, c.shards = ringSlots, c.shards[:1] }

func (c *ring) Shards(context.Context) ([]Shard, error) {
	if c.listed != nil {
		return c.listed, nil
	}
	return slices.Clone(c.shards), nil
}

func (c *ring) NewID() [16]byte { return [16]byte{} }

func (c *ring) Propose(_ context.Context, shard uint64, _ string, _ [16]byte) error {
	c.entries++
	if change := c.after[c.entries]; change != nil {
		change()
		return errors.New("not the leader")
	}
	if !slices.ContainsFunc(c.shards, func(s Shard) bool { return s.ID == shard }) {
		return errors.New("no such shard")
	}
	return nil
}

func (c *ring) Watch(_ context.Context, shard Shard, from uint32, r Replica, _ [16]byte) (Watch, error) {
	if r.ID == c.down {
		return nil, ErrNothing
	}
	return ringWatch{c, shard.ID, r.ID, from}, nil
}

type ringWatch struct {
	*ring
	shard, replica uint64
	from           uint32
}

func (ringWatch) Taken() error { return nil }

func (w ringWatch) Hashed() (Taken, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.shards[slices.IndexFunc(w.shards, func(s Shard) bool { return s.ID == w.shard })]
	if w.reads[w.replica] == nil {
		w.reads[w.replica] = make([]int, ringSlots)
	}
	t := Taken{Index: uint64(w.entries), Next: min(max(w.from, s.From), s.To), End: s.To}
	for ; t.Next < s.To && t.Keys < rangeSlots; t.Next++ {
		w.reads[w.replica][t.Next]++
		if t.Keys++; w.replica == 3 && int(t.Next) == w.odd {
			t.Hash++
		}
	}
	return t, nil
}

func (c *ring) verify(t *testing.T) *Report {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	report, err := Run(ctx, c, func(Result) {})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestVR1_ADifferenceInAnySlotIsFoundWhateverHappensToItsShard(t *testing.T) {
	for name, change := range map[string]func(*ring){
		"a leader change":       func(*ring) {},
		"a split of the first":  func(c *ring) { c.split(0, 10) },
		"a split of the second": func(c *ring) { c.split(1, 30) },
		"a merge":               (*ring).merge,
	} {
		for entry := 1; entry <= ringSlots/rangeSlots; entry++ {
			synctest.Test(t, func(t *testing.T) {
				for odd := -1; odd < ringSlots; odd += rangeSlots {
					c := newRing()
					c.odd, c.after[entry] = odd, func() { change(c) }
					if r := c.verify(t); r.Agree != (odd < 0) || odd < 0 && !r.Complete {
						t.Fatalf("%s at entry %d, with a difference in slot %d: %+v", name, entry, odd, r)
					}
				}
			})
		}
	}
}

func TestSlotsThatMergeIntoAShardWithADifferenceAreCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRing()
		c.odd, c.after[2] = 0, c.merge // the shard is settled before its last range
		if r := c.verify(t); r.Agree || slices.Min(c.reads[1]) != 1 {
			t.Errorf("got %+v after the slots were read %v times", r, c.reads[1])
		}
	})
}

func TestAPassResumesAfterALeaderChangeAndCountsEveryKeyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRing()
		c.after[4] = func() {}
		r := c.verify(t)
		if first := r.Shards[0]; first.Result != Equal || first.Attempts != 2 || first.Replicas[0].Keys != 20 {
			t.Errorf("got %+v", first)
		}
		if reads := c.reads[1]; slices.Min(reads) != 1 || slices.Max(reads) != 1 {
			t.Errorf("the slots were read %v times", reads)
		}
	})
}

func TestVR1_AnAddedReplicaIsComparedFromTheFirstSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRing()
		c.after[4] = func() { c.shards[0].Replicas = []Replica{{ID: 1}, {ID: 2}, {ID: 4}} }
		if r := c.verify(t); !r.Complete || slices.Min(c.reads[4][:20]) != 1 {
			t.Errorf("got %+v after the new replica's slots were read %v times", r, c.reads[4])
		}
	})
}

func TestVR1_AShardWithASkippedRangeIsNotEqual(t *testing.T) {
	for name, trouble := range map[string]func(*ring){
		"the leader is lost": func(c *ring) { c.after[3] = func() { c.shards[0].Leader = "" } },
		"a replica misses one range": func(c *ring) {
			c.after[2], c.after[9] = func() {}, func() { c.down = 0 }
			c.after[7] = func() { c.down = 3 }
		},
		"the new shard of a split is never listed": func(c *ring) {
			c.after[2] = func() { c.split(0, 10); c.listed = []Shard{c.shards[0], c.shards[2]} }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newRing()
			trouble(c)
			if r := c.verify(t); r.Complete || r.Shards[0].Result != Incomplete || r.Shards[0].Verification() != nil {
				t.Errorf("%s: got %+v", name, r)
			}
		})
	}
}

func TestASavedPassKeepsADifferenceUntilItsEnd(t *testing.T) {
	c := newRing()
	c.odd = 5
	shard, pass := c.shards[0], new(Pass)
	var results []string
	for more := true; more; {
		result, _ := pass.Step(t.Context(), c, shard)
		results = append(results, result.Result)
		pass, more = Resume(shard, pass.Progress())
	}
	if got, want := fmt.Sprint(results), "[incomplete different different different different]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	pass.Step(t.Context(), c, shard)
	shard.Replicas = []Replica{{ID: 1}, {ID: 2}, {ID: 4}}
	if _, resumed := Resume(shard, pass.Progress()); resumed {
		t.Error("a pass was resumed with a replica that it had not read")
	}
}
