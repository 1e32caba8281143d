package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

var lowerHalf, upperHalf = shardmap.Arc{To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}

// twoIndexedShards returns three nodes with the shards 2 and 3.
func twoIndexedShards(t *testing.T) *testCluster {
	c := newTestCluster(t, 3)
	for _, n := range c.nodes {
		n.store.RaiseLevel(4)
	}
	c.create(record(2, lowerHalf, 1, 2, 3), record(3, upperHalf, 1, 2, 3))
	for _, shard := range []shardmap.ShardID{2, 3} {
		mustPut(t, c.leader(shard), keyIn(c.leader(shard).Record().Arc), "0")
		c.agree(shard)
		c.known(shard)
	}
	return c
}

// scanNode scans all slots linearizably.
func scanNode(t *testing.T, s *Store, spec scan.Spec) (map[string]string, *replica.NodeViewInfo) {
	t.Helper()
	return scanNodeAt(t, s, replica.NodeReadSpec{}, spec)
}

func scanNodeAt(t *testing.T, s *Store, read replica.NodeReadSpec, spec scan.Spec) (map[string]string, *replica.NodeViewInfo) {
	t.Helper()
	read.Range, read.Slots = &replica.KeyRange{}, []shardmap.Arc{{To: shardmap.Slots}}
	v, err := s.NodeView(context.Background(), &read, func(*shardmap.Record) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	found := map[string]string{}
	err = v.Use(func(at scan.NodeCursors) error {
		page, err := scan.NewNode(spec, v.Info().Parts, at).Page(scan.Bounds{Items: 100, Bytes: 1 << 20, Steps: 1 << 20})
		for _, item := range page.Items {
			found[string(item.Key)] = string(item.Value)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found, v.Info()
}

func TestR5_EveryNodeViewShowsTheLastWriteAfterOnePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		var polls, others atomic.Int32
		c.lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
			if m.GetPoll() != nil {
				polls.Add(1)
			} else if m.GetConfirm() != nil || m.GetReadIndex() != nil {
				others.Add(1)
			}
			return false
		})
		for i := 1; i <= 3; i++ {
			value := fmt.Sprint(i)
			version := mustPut(t, c.leader(3), keyIn(upperHalf), value)
			found, info := scanNode(t, c.nodes[nodeID(i)].store, scan.Spec{Reverse: i == 2})
			if len(found) != 2 || found[keyIn(upperHalf)] != value || len(info.Refused) != 0 {
				t.Fatalf("node %d: found %v in %+v", i, found, info)
			}
			if info.Versions[1] != version || !info.Parts[0].Indexed || !info.Parts[1].Indexed {
				t.Errorf("node %d: %+v, want version %d and the index", i, info, version)
			}
		}
		if polls.Load() != 6 || others.Load() != 0 {
			t.Errorf("three views took %d polls and %d other questions, want one poll per peer", polls.Load(), others.Load())
		}
	})
}

func TestAFollowerCommitsWhatAPollReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		c.lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool { // appends that only announce a commit
			return m.GetAppend().GetLeaderCommit() > 0 && len(m.GetAppend().GetEntries()) == 0
		})
		mustPut(t, c.leader(2), keyIn(lowerHalf), "1")
		synctest.Wait()
		for id, n := range c.nodes {
			if found, info := scanNode(t, n.store, scan.Spec{}); found[keyIn(lowerHalf)] != "1" {
				t.Errorf("node %s: found %v in %+v", id, found, info)
			}
		}
	})
}

func TestP2_ADeposedLeaderProvesNothingByAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		old := c.leader(2)
		term, self := old.raft.CurrentTerm(), old.store.opts.Self
		c.isolate(self, true)
		if _, info := scanNode(t, old.store, scan.Spec{}); len(info.Parts) != 0 || len(info.Refused) != 2 {
			t.Errorf("a node without a quorum served %+v", info)
		}
		next := c.leader(2, self)
		r := next.store.answerPoll(&peerv1.Poll{Groups: []uint64{2, 2}, Replicas: []uint64{uint64(next.replica), 99}, Terms: []uint64{term, next.raft.CurrentTerm()}})
		if r.SameTerm[0] || r.SameTerm[1] || len(r.Led) != 0 {
			t.Errorf("a poll of an old term and of another replica got %v", r)
		}
	})
}

func TestP8_ANodeViewRefusesOnlyTheShardThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		behind := c.nodes[nodeID(3)]
		if behind.store == c.leader(2).store {
			behind = c.nodes[nodeID(2)]
		}
		c.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == behind.id && m.GetGroup() == 2 && len(m.GetAppend().GetEntries()) > 0
		})
		mustPut(t, c.leader(2), keyIn(lowerHalf), "1")
		found, info := scanNode(t, behind.store, scan.Spec{})
		if len(found) != 1 || found[keyIn(upperHalf)] != "0" || len(info.Refused) != 1 || info.Refused[0].Slots != lowerHalf {
			t.Errorf("found %v in %+v", found, info)
		}
	})
}

func TestANodeViewRefusesAReplicaThatIsBeingReplacedOrWasSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := twoIndexedShards(t).leader(2)
		synctest.Wait()
		g.excisions.Add(1)
		_, info := scanNode(t, g.store, scan.Spec{})
		g.excisions.Add(1)
		if len(info.Refused) != 1 || info.Refused[0].Shard != 2 || len(info.Parts) != 1 {
			t.Errorf("during an excision: %+v", info)
		}
		sh := share{group: g, epoch: g.Record().ArcEpoch - 1, published: g.applied.Load(), excisions: g.excisions.Load()}
		if err := sh.describe(g.store.state.Durable()); err != nil || kverr.KindOf(sh.err) != kverr.Unavailable {
			t.Errorf("after a change of the slot range: %v, %v", err, sh.err)
		}
	})
}

func TestR1_ALeaderComparesItsLatestVotersWithTheAppliedOnes(t *testing.T) {
	three, four := record(2, lowerHalf, 1, 2, 3), record(2, lowerHalf, 1, 2, 3, 4)
	withLearner := configurationOf(four)
	withLearner.Servers[3].Suffrage = raft.Nonvoter
	if !sameVoters(configurationOf(three), three.Replicas) || !sameVoters(withLearner, three.Replicas) {
		t.Error("the same voters were taken for others")
	}
	if sameVoters(configurationOf(four), three.Replicas) || sameVoters(configurationOf(three), four.Replicas) {
		t.Error("an added or removed voter went unnoticed")
	}
}

func TestTX5_ANodeViewWaitsForWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := twoIndexedShards(t), keyIn(lowerHalf)
		resolve := prepare(t, c.leader(2), 1, putOp(key, "new"))
		c.agree(2)
		for id, n := range c.nodes {
			if _, info := scanNode(t, n.store, scan.Spec{}); len(info.Refused) != 1 || kverr.KindOf(info.Refused[0].Err) != kverr.Overloaded {
				t.Errorf("node %s with a locked key: %+v", id, info)
			}
			_, info := scanNodeAt(t, n.store, replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.Any}}, scan.Spec{})
			if len(info.Refused) != 0 || !info.Locked[key] {
				t.Errorf("node %s at the level Any: %+v", id, info)
			}
		}
		mustDo(t, c.leader(2), resolve, state.Applied)
		for id, n := range c.nodes {
			if found, _ := scanNode(t, n.store, scan.Spec{}); found[key] != "new" {
				t.Errorf("node %s after the commit: %v", id, found)
			}
		}
	})
}

func TestAFollowersNodeViewHasTheLeadersShardTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		time.Sleep(time.Second) // shard time goes on without an entry
		for id, n := range c.nodes {
			least := c.leader(2).shardNow()
			if _, info := scanNode(t, n.store, scan.Spec{}); info.Parts[0].Now < least {
				t.Errorf("node %s lets keys expire by %d, the leader by %d", id, info.Parts[0].Now, least)
			}
		}
	})
}

func TestWeakerNodeViewsAskOnlyWhenTheyMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := twoIndexedShards(t), keyIn(lowerHalf)
		follower := c.nodes[nodeID(3)].store
		if follower == c.leader(2).store {
			follower = c.nodes[nodeID(2)].store
		}
		session := replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.Session}}
		session.MinVersions = []replica.ArcVersion{{Arc: shardmap.Arc{From: 10, To: 20}, Version: mustPut(t, c.leader(2), key, "1")}}
		bounded := replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Second}}
		for _, read := range []replica.NodeReadSpec{session, bounded} {
			if found, _ := scanNodeAt(t, follower, read, scan.Spec{}); found[key] != "1" {
				t.Errorf("level %d: found %v", read.Level, found)
			}
			if _, info := scanNodeAt(t, follower, read, scan.Spec{}); info.Served != replica.ByReplica {
				t.Errorf("level %d asked again: %+v", read.Level, info)
			}
		}
		c.isolate(follower.opts.Self, true)
		time.Sleep(2 * bounded.MaxAge)
		if _, info := scanNodeAt(t, follower, bounded, scan.Spec{}); len(info.Parts) != 0 {
			t.Errorf("R4: an index that is too old served %+v", info)
		}
	})
}

// The client's last resort is to ask the leader for one shard, so that request must not be refused early.
func TestANodeViewOfOneShardWaitsAtItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var holds []func() func()
		for _, n := range c.nodes {
			holds = append(holds, c.holdable(n))
		}
		c.create(record(2, lowerHalf, 1, 2, 3))
		leader := c.leader(2)
		mustPut(t, leader, keyIn(lowerHalf), "0")
		c.agree(2)
		var releases []func()
		for _, hold := range holds {
			releases = append(releases, hold())
		}
		go func() { _, _ = put(leader, keyIn(lowerHalf), "1") }()
		time.Sleep(nodeReadWait) // it is committed, and nobody applies it
		serves := func(ctx context.Context, g *Group) bool {
			spec := replica.NodeReadSpec{Slots: []shardmap.Arc{lowerHalf}}
			spec.Range = &replica.KeyRange{}
			v, err := g.store.NodeView(ctx, &spec, func(*shardmap.Record) bool { return true })
			if err != nil {
				t.Error(err)
				return false
			}
			defer v.Close()
			return len(v.Info().Parts) == 1
		}
		atLeader, atFollower := make(chan bool, 1), make(chan bool, 1)
		follower := c.follower(2)
		go func() { atLeader <- serves(t.Context(), leader) }()
		go func() { atFollower <- serves(t.Context(), follower) }()
		time.Sleep(3 * nodeReadWait)
		for _, release := range releases {
			release()
		}
		if led, followed := <-atLeader, <-atFollower; !led || followed {
			t.Errorf("the leader waited for the write: %t, the follower: %t", led, followed)
		}
	})
}
