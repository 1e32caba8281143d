package groups

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

var fromAny = replica.ReadSpec{AnyReplica: true}

// Followers show every write that was acknowledged before they were asked.
func TestFollowersReadLinearizably(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Known(2)
		for i := range 50 {
			value := fmt.Sprint(i)
			storetest.MustPut(t, g, "a", value)
			for _, n := range c.Nodes {
				want := replica.ByFollower
				if n.Group(2) == g {
					want = replica.ByLeader
				}
				mustAsk(t, n.Group(2), fromAny, "a", value, want)
			}
		}
		f := c.Follower(2)
		v := storetest.MustView(t, f, fromAny)
		storetest.MustList(t, v, "a=49 ")
		if v.Served != replica.ByFollower {
			t.Errorf("the view was served %d", v.Served)
		}
		if a := <-storetest.Ask(f, replica.ReadSpec{}, "a", time.Second); kverr.KindOf(a.Err) != kverr.NotLeader {
			t.Errorf("a read that did not allow it was answered by a follower: %v", a.Err)
		}
		// A session read that asks for more than is applied goes the same way.
		storetest.MustPut(t, g, "a", "50")
		if a := <-storetest.Ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: 1 << 52}, "a", time.Second); a.Err != nil || a.Served != replica.ByFollower ||
			string(a.Values[0].Data) != "50" {
			t.Errorf("session read: %q, served %d, %v", storetest.ValuesOf(a), a.Served, a.Err)
		}
		synctest.Wait() // an answered read leaves the account a moment later
		if n := f.Status().QueuedReads; n != 0 {
			t.Errorf("%d keys of reads are left over", n)
		}
	})
}

// A follower that is cut off together with its old leader must not be told an index
// by it: others lead meanwhile, and write.
func TestADeposedLeaderTellsNoIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 5)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3, 4, 5))
		old := c.Leader(2)
		storetest.MustPut(t, old, "a", "1")
		c.Agree(2)
		var with *group.Group
		for _, n := range c.Nodes {
			if g := n.Group(2); g != old {
				with = g
				break
			}
		}
		minority := []shardmap.NodeID{old.Node(), with.Node()}
		c.Lose(func(from, to shardmap.NodeID, _ *peerv1.Message) bool {
			return slices.Contains(minority, from) != slices.Contains(minority, to)
		})
		read := storetest.Ask(with, fromAny, "a", 4*time.Second)
		var fresh *group.Group
		c.Await("others lead", 20*time.Second, func() bool {
			for id, n := range c.Nodes {
				if g := n.Group(2); !slices.Contains(minority, id) && g.Status().Ready {
					fresh = g
				}
			}
			return fresh != nil
		})
		storetest.MustPut(t, fresh, "a", "2")
		if a := <-read; a.Err == nil {
			t.Errorf("the read was answered %q, served %d", storetest.ValuesOf(a), a.Served)
		}
		a := <-storetest.Ask(with, fromAny, "a", time.Second)
		if a.Err == nil {
			t.Errorf("a read after the write was answered %q", storetest.ValuesOf(a))
		}
		c.Lose(nil)
		c.Await("it reads again", 20*time.Second, func() bool {
			a := <-storetest.Ask(with, fromAny, "a", time.Second)
			if a.Err == nil && string(a.Values[0].Data) != "2" {
				t.Fatalf("read %q", storetest.ValuesOf(a))
			}
			return a.Err == nil
		})
	})
}

// indexRequests counts the requests for read indexes, and what they ask for.
type indexRequests struct {
	mu     sync.Mutex
	sent   int
	groups int
}

func countIndexRequests(c *storetest.Cluster) *indexRequests {
	f := &indexRequests{}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Seen = func(_, _ shardmap.NodeID, m *peerv1.Message) {
		if q := m.GetPoll(); q != nil {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.sent++
			f.groups += len(q.GetGroups())
		}
	}
	return f
}

func (f *indexRequests) count() (sent, groups int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent, f.groups
}

// One request per pair of nodes at a time, for all shards and readers; and R3: who comes
// while it is outstanding goes with the next.
func TestR3_ReadersShareIndexRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3), storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1, 2, 3))
		if storetest.StoreOf(c.Leader(2)) != storetest.StoreOf(c.Leader(3)) {
			t.Fatal("the test needs both shards led by one node")
		}
		leader := c.Leader(2)
		keys := map[shardmap.ShardID]string{2: storetest.KeyIn(leader.Record().Arc), 3: storetest.KeyIn(c.Leader(3).Record().Arc)}
		storetest.MustPut(t, leader, keys[2], "1")
		storetest.MustPut(t, c.Leader(3), keys[3], "1")
		c.Agree(2)
		c.Agree(3)
		c.Known(2)
		c.Known(3)
		f := storetest.StoreOf(c.Follower(2))
		c.SlowDown(2 * time.Millisecond)
		seen := countIndexRequests(c)
		var reads []<-chan storetest.Answer
		burst := func() {
			for range 20 {
				for shard, key := range keys {
					g, _ := f.Group(shard)
					reads = append(reads, storetest.Ask(g, fromAny, key, time.Second))
				}
			}
		}
		burst()
		time.Sleep(time.Millisecond) // the first request is outstanding
		burst()
		if n, _ := seen.count(); n != 1 {
			t.Errorf("%d requests are outstanding", n)
		}
		for _, r := range reads {
			if a := <-r; a.Err != nil || a.Served != replica.ByFollower {
				t.Fatalf("%q, served %d, %v", storetest.ValuesOf(a), a.Served, a.Err)
			}
		}
		// The first poll has one shard or both, depending on how much of the burst it has waited for.
		// The second burst came while it was outstanding.
		if n, groups := seen.count(); n != 2 || groups < 3 || groups > 4 {
			t.Errorf("80 reads of two shards made %d requests for %d groups; want 2, for 3 or 4", n, groups)
		}
	})
}

// P8: a shard without a quorum holds up no other shard's questions, nor does a
// question that gets lost for long.
func TestP8_ASickShardsQuestionsDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 5)
		sick := storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 5, 3, 4)
		sick.Replicas = sick.Replicas[:4]
		sound := storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1, 5, 2)
		for _, n := range c.Nodes {
			for _, rec := range []shardmap.Record{sick, sound} {
				if _, here := rec.On(n.ID); here {
					if err := n.Store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		if storetest.StoreOf(c.Leader(2)) != storetest.StoreOf(c.Leader(3)) || c.Leader(2).Node() != storetest.NodeID(1) {
			t.Fatal("the test needs both shards led by node 1")
		}
		key := storetest.KeyIn(sound.Arc)
		storetest.MustPut(t, c.Leader(3), key, "1")
		f := c.Nodes[storetest.NodeID(5)]
		c.Known(3)
		mustAsk(t, f.Group(3), fromAny, key, "1", replica.ByFollower)
		// Two of four voters are gone: node 1 leads for a while yet and confirms nothing.
		c.Isolate(storetest.NodeID(3), true)
		c.Isolate(storetest.NodeID(4), true)
		start := time.Now()
		for time.Since(start) < 400*time.Millisecond {
			f.Group(2).Get(&replica.Read{ReadSpec: fromAny, Keys: [][]byte{[]byte(storetest.KeyIn(sick.Arc))}, Deadline: time.Now().Add(time.Second),
				Done: func([]replica.Value, uint64, error) {}})
			began := time.Now()
			mustAsk(t, f.Group(3), fromAny, key, "1", replica.ByFollower)
			if took := time.Since(began); took > reads.NextRequestAfter+raftstore.SweepEvery+reads.IndexGrace {
				t.Fatalf("a read of a healthy shard took %v", took)
			}
			time.Sleep(3 * time.Millisecond)
		}
	})
}

// A bounded-stale read of a follower goes by the newest index while that is young
// enough, counted from before the question left, and asks otherwise.
func TestR4_BoundedStaleFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		c.Known(2)
		f := c.Follower(2)
		c.SlowDown(20 * time.Millisecond)
		began := time.Now()
		mustAsk(t, f, fromAny, "a", "1", replica.ByFollower)
		took := time.Since(began)
		storetest.MustPut(t, g, "a", "2")
		c.Agree(2)
		at := time.Since(began)
		mustAsk(t, f, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: at}, "a", "2", replica.ByReplica)
		if took < 40*time.Millisecond {
			t.Fatalf("the question took %v", took)
		}
		mustAsk(t, f, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: at - 1}, "a", "2", replica.ByFollower)

		// What it may miss is no older than it says: cut off, it stops to answer.
		c.Isolate(f.Node(), true)
		storetest.MustPut(t, c.Leader(2, f.Node()), "a", "3")
		cut := time.Now()
		for {
			a := <-storetest.Ask(f, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Second}, "a", 2*time.Second)
			if a.Err != nil {
				break
			}
			if time.Since(cut) > time.Second {
				t.Fatalf("cut off for %v it answers %q", time.Since(cut), storetest.ValuesOf(a))
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// A replica that is cut off cannot confirm a watch, and can again when it is back.
func TestP6_ACutOffReplicaConfirmsNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		last := storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		c.Known(2)
		f := c.Follower(2)
		w := storetest.MustWatch(t, f, 0, true)
		if w.UpTo() != last {
			t.Errorf("a watch from now begins after %d; %d was acknowledged", w.UpTo(), last)
		}
		if err := <-w.Confirm(time.Second, 3*time.Second); err != nil {
			t.Errorf("a follower in touch: %v", err)
		}
		time.Sleep(time.Second + 1)
		c.Isolate(f.Node(), true)
		start := time.Now()
		if err := <-w.Confirm(time.Second, 3*time.Second); err == nil || time.Since(start) > 3*time.Second+2*raftstore.SweepEvery {
			t.Errorf("cut off: %v after %v", err, time.Since(start))
		}
		c.Isolate(f.Node(), false)
		c.Await("it knows again", 20*time.Second, func() bool { return <-w.Confirm(time.Second, 3*time.Second) == nil })
	})
}

// Followers read while leaders change and messages get lost: what they answer is
// never older than what was acknowledged before.
func TestFollowerReadsThroughChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "n", "0")
		var mu sync.Mutex
		acked := 0
		stop := make(chan struct{})
		var users sync.WaitGroup
		users.Go(func() {
			for i := 1; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(13 * time.Millisecond):
				}
				for _, n := range c.Nodes {
					if g := n.Group(2); g.Status().Ready {
						if r, err := storetest.Put(g, "n", fmt.Sprint(i)); err == nil && r.Version > 0 {
							mu.Lock()
							acked = i
							mu.Unlock()
						}
						break
					}
				}
			}
		})
		served := make(map[replica.ServedBy]int)
		for _, n := range c.Nodes {
			users.Go(func() {
				for {
					select {
					case <-stop:
						return
					case <-time.After(7 * time.Millisecond):
					}
					mu.Lock()
					least := acked
					mu.Unlock()
					a := <-storetest.Ask(n.Group(2), fromAny, "n", 500*time.Millisecond)
					if a.Err != nil {
						continue
					}
					got := 0
					fmt.Sscan(storetest.ValuesOf(a), &got)
					mu.Lock()
					served[a.Served]++
					mu.Unlock()
					if got < least {
						t.Errorf("read %d, served %d, after %d was acknowledged", got, a.Served, least)
						return
					}
				}
			})
		}
		for i := range 3 {
			time.Sleep(time.Second)
			id := storetest.NodeID(i + 1)
			c.Isolate(id, true)
			time.Sleep(1500 * time.Millisecond)
			c.Isolate(id, false)
		}
		close(stop)
		users.Wait()
		if acked < 100 || served[replica.ByFollower] < 100 || served[replica.ByLeader] < 50 {
			t.Errorf("%d writes, reads by how they were served: %v: the test shows little", acked, served)
		}
	})
}

// P8: a question that gets lost holds up those after it for a moment only.
func TestP8_ALostQuestionDelaysNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		c.Known(2)
		f := c.Follower(2)
		lost := false
		c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
			if m.GetPoll() == nil || lost {
				return false
			}
			lost = true
			return true
		})
		start := time.Now()
		first := storetest.Ask(f, fromAny, "a", 2*time.Second)
		time.Sleep(time.Millisecond)
		mustAsk(t, f, fromAny, "a", "1", replica.ByFollower)
		if took := time.Since(start); !lost || took > reads.NextRequestAfter+2*raftstore.SweepEvery {
			t.Errorf("a question after one that was lost (%t) took %v", lost, took)
		}
		if a := <-first; a.Err != nil || time.Since(start) > reads.ReadIndexTimeout+2*raftstore.SweepEvery {
			t.Errorf("the read whose question was lost: %v after %v", a.Err, time.Since(start))
		}
	})
}

// A follower whose polls fail still serves the reads that have asked for a follower, by a round of the leader.
func TestAFollowerAsksForARoundIfItsPollFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		c.Known(2)
		c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool { return m.GetPoll() != nil })
		mustAsk(t, c.Follower(2), fromAny, "a", "1", replica.ByFollower)
		spread := replica.ReadSpec{Spread: true, MaxLag: time.Second}
		if a := <-storetest.Ask(c.Follower(2), spread, "a", 2*time.Second); kverr.KindOf(a.Err) != kverr.NotLeader {
			t.Errorf("a spread get without a proof got %q, %v; want NotLeader", storetest.ValuesOf(a), a.Err)
		}
	})
}
