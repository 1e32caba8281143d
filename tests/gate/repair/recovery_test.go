package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// leaders counts the nodes that say they lead a shard and serve it.
func leaders(c *nodetest.Cluster, shard shardmap.ShardID) (n int) {
	for _, s := range c.Servers {
		if s.Up() {
			if g, here := s.Node().Store().Group(shard); here && g.Status().Ready {
				n++
			}
		}
	}
	return n
}

// A shard that lost two of three replicas is recovered from the third one. When the lost
// ones come back, both at once, they do not lead, and are retired.
func TestALostShardIsRecovered(t *testing.T) {
	for _, shard := range []shardmap.ShardID{2, shardmap.SystemShard} {
		t.Run(fmt.Sprint(shard), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { loseAndRecover(t, shard) })
		})
	}
}

// The only replica left has not heard of the latest change of members. The shard goes on from
// it all the same, and those that made the change are retired when they come back.
func TestAShardIsRecoveredByOneThatWasBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var behind atomic.Value // gets no entries
		behind.Store(shardmap.NodeID(""))
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1, Intercept: func(int) transport.Intercept {
			return func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if to != behind.Load() || m.GetGroup() != 2 || len(m.GetAppend().GetEntries()) == 0 {
					send(m)
				}
			}
		}})
		with, without := c.Holders(2)
		if l := c.Leader(2); l == with[0] {
			with[0], with[1] = with[1], with[0]
		}
		behind.Store(with[0].Node().Self().ID)
		if _, err := c.Move(t, 2, with[1], without[0]); err != nil {
			t.Fatal(err)
		}
		lost := []*nodetest.Server{with[2], without[0]}
		for _, s := range lost {
			s.Crash(100, nodetest.Rand(1))
		}
		behind.Store(shardmap.NodeID(""))
		time.Sleep(20 * time.Second)
		g, _ := with[0].Node().Store().Group(2)
		known, _ := with[1].Node().Map().Shard(2)
		if g.Record().MemberEpoch >= known.MemberEpoch {
			t.Fatalf("it was to be behind: %+v, the map has %+v", g.Record(), known)
		}
		c.RecoverFound(t, 2)
		for _, s := range lost {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		for range 600 {
			time.Sleep(50 * time.Millisecond)
			if n := leaders(c, 2); n > 1 {
				t.Fatalf("%d nodes lead the shard", n)
			}
		}
		if rec, _ := with[0].Node().Map().Shard(2); rec.MemberEpoch <= known.MemberEpoch+1 || len(rec.Replicas) != 3 {
			t.Errorf("the map has %+v", rec)
		}
	})
}

func loseAndRecover(t *testing.T, shard shardmap.ShardID) {
	c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
	client := c.Client(t, 0)
	for k := range 20 {
		client.MustPut(fmt.Sprint("k", k), "v")
	}
	with, _ := c.Holders(shard)
	leader := func() *nodetest.Server {
		if l := c.Leader(shardmap.SystemShard); l != nil {
			return l
		}
		return with[0]
	}
	if _, err := c.RecoverShard(t, leader(), shard, 0); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "has not lost quorum") {
		t.Fatalf("a sound shard: %v", err)
	}
	lost := with[1:]
	old := make(map[shardmap.ReplicaID]bool)
	for _, s := range lost {
		g, _ := s.Node().Store().Group(shard)
		old[g.Replica()] = true
		s.Crash(100, nodetest.Rand(1))
	}
	time.Sleep(20 * time.Second)
	found, err := c.RecoverShard(t, leader(), shard, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.RecoverShard(t, leader(), shard, found.GetBest()+100); !errors.Is(err, kverr.Conflict) {
		t.Errorf("another replica than the best: %v", err)
	}
	if _, err := c.RecoverShard(t, leader(), shard, found.GetBest()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.RecoverShard(t, leader(), shard, found.GetBest()); !errors.Is(err, kverr.Conflict) {
		t.Errorf("recovered twice: %v", err)
	}
	for _, s := range lost {
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for range 600 {
		time.Sleep(50 * time.Millisecond)
		if n := leaders(c, shard); n > 1 {
			t.Fatalf("%d nodes lead shard %d", n, shard)
		}
	}
	for _, s := range lost {
		if g, here := s.Node().Store().Group(shard); here && old[g.Replica()] {
			t.Errorf("%s still has its lost replica", s.Name)
		}
	}
	client = c.Client(t, with[0].Index)
	for k := range 20 {
		client.WantValue(fmt.Sprint("k", k), "v")
	}
	if rec, _ := with[0].Node().Map().Shard(shard); len(rec.Replicas) != 3 {
		t.Errorf("the shard got no other replicas: %+v", rec)
	}
}

// The lost nodes come back while the recovered shard has one copy. What they have of it stops,
// and stays set aside even when there are others.
func TestRC7_OldCopiesOfARecoveredShardStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1, Configure: func(_ int, c *config.Config) { c.SnapshotRate = 8 << 10 }})
		client := c.Client(t, 0)
		random, value := nodetest.Rand(1), make([]byte, 4<<10)
		for k := range 20 {
			for i := range value {
				value[i] = byte(random.Uint32())
			}
			client.MustPut(fmt.Sprint("k", k), string(value))
		}
		with, _ := c.Holders(2)
		lost := with[1:]
		for _, s := range lost {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(20 * time.Second)
		for _, s := range lost { // so that no new replica takes the place of the old one
			if err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
				_, err := a.DrainNode(t.Context(), &adminv1.DrainNodeRequest{Node: string(s.Node().Self().ID)})
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		c.RecoverFound(t, 2)
		for _, s := range lost {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		voters := func() (n int) {
			g, _ := with[0].Node().Store().Group(2)
			for _, r := range g.Record().Replicas {
				if r.Role == shardmap.Voter {
					n++
				}
			}
			return n
		}
		kept := func(s *nodetest.Server) (n int) { return len(s.Node().Store().Archive().List()) }
		nodetest.Await(t, "the old copies stop", func() bool { return kept(lost[0]) == 1 && kept(lost[1]) == 1 })
		for voters() < 3 {
			if kept(lost[0]) != 1 || kept(lost[1]) != 1 {
				t.Fatalf("an old copy is gone while the shard has %d voters", voters())
			}
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		for _, s := range lost {
			if q := s.Node().Store().Quarantined(); kept(s) != 1 || len(q) > 0 {
				t.Errorf("%s has set aside %d replicas, and still has %v in its store", s.Name, kept(s), q)
			}
		}
	})
}

// Two lost nodes come back together and reach only each other at first. They do not lead the
// shard that was recovered without them.
func TestLostNodesThatComeBackTogetherDoNotLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
		with, without := c.Holders(2)
		lost := with[1:]
		for _, s := range lost {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(20 * time.Second)
		c.RecoverFound(t, 2)
		reach := func(change func(a, b int)) {
			for _, s := range lost {
				for _, other := range append(without, with[0]) {
					change(s.Index, other.Index)
				}
			}
		}
		reach(c.Network.CutBoth)
		for _, s := range lost {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 400 {
			time.Sleep(50 * time.Millisecond)
			if i == 80 {
				reach(c.Network.HealBoth)
			}
			if n := leaders(c, 2); n > 1 {
				t.Fatalf("%d nodes lead the shard %v after the start", n, time.Duration(i)*50*time.Millisecond)
			}
		}
	})
}

// A shard was split, and both it and the new one lost their majority before the new one had a
// leader. First the old one is recovered, then the new one, which the map has from then on.
func TestAShardIsRecoveredWhoseSplitWasCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mute atomic.Bool // the new shard's replicas
		mute.Store(true)
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1, Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetGroup() != 3 || !mute.Load() {
					send(m)
				}
			}
		}})
		client := c.Client(t, 0)
		for k := range 20 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
			_, err := a.SplitShard(ctx, &adminv1.SplitShardRequest{Shard: 2})
			return err
		})
		if err == nil {
			t.Fatal("the split was to be cut short")
		}
		with, _ := c.Holders(3)
		for _, s := range with[1:] {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(20 * time.Second)
		mute.Store(false)
		for _, shard := range []shardmap.ShardID{2, 3} {
			nodetest.Await(t, fmt.Sprintf("the map has shard %d", shard), func() bool {
				_, told := c.Leader(shardmap.SystemShard).Node().Map().Shard(shard)
				return told
			})
			c.RecoverFound(t, shard)
		}
		c.AwaitServed(t)
		client = c.Client(t, with[0].Index)
		for k := range 20 {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
	})
}

// Two of three nodes are lost, and all shards with them. The third goes on alone, and when the
// others come back with what they had, they get new replicas in the place of the old ones.
func TestAClusterOfThreeIsRecoveredFromOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		client := c.Client(t, 0)
		for k := range 20 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		for _, s := range c.Servers[1:] {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(20 * time.Second)
		for _, shard := range []shardmap.ShardID{shardmap.SystemShard, 2} {
			found, err := c.RecoverShard(t, c.Servers[0], shard, 0)
			if err == nil {
				_, err = c.RecoverShard(t, c.Servers[0], shard, found.GetBest())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		client.MustPut("after", "v")
		for _, s := range c.Servers[1:] {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		for range 1200 {
			time.Sleep(50 * time.Millisecond)
			if one, two := leaders(c, shardmap.SystemShard), leaders(c, 2); one > 1 || two > 1 {
				t.Fatalf("%d nodes lead shard 1, and %d shard 2", one, two)
			}
		}
		for _, s := range c.Servers {
			for _, g := range s.Node().Store().Groups() {
				if rec := g.Record(); len(rec.Replicas) != 3 || rec.Replicas[2].Role != shardmap.Voter {
					t.Errorf("%s: shard %d has %v", s.Name, rec.Shard, rec.Replicas)
				}
			}
			if q := s.Node().Store().Quarantined(); len(q) > 0 || len(s.Node().Store().Groups()) != 2 {
				t.Errorf("%s: quarantined: %v", s.Name, q)
			}
		}
		c.Servers[0].Crash(100, nodetest.Rand(1)) // so that the new ones have to count
		c.AwaitServed(t)
		client = c.Client(t, 1)
		client.WantValue("after", "v")
	})
}
