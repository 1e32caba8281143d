package store

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/views/scans"
	"github.com/ringfort/ringfort/shardmap"
)

// twoIndexedShards returns three nodes with the shards 2 and 3.
func twoIndexedShards(t *testing.T) *storetest.Cluster {
	c := storetest.NewCluster(t, 3)
	c.Create(storetest.Record(2, storetest.LowerHalf, 1, 2, 3), storetest.Record(3, storetest.UpperHalf, 1, 2, 3))
	for _, shard := range []shardmap.ShardID{2, 3} {
		storetest.MustPut(t, c.Leader(shard), storetest.KeyIn(c.Leader(shard).Record().Arc), "0")
		c.Agree(shard)
		c.Known(shard)
	}
	return c
}

// scanNode scans all slots linearizably.
func scanNode(t *testing.T, s *raftstore.Store, spec scan.Spec) (map[string]string, *replica.NodeViewInfo) {
	t.Helper()
	return scanNodeAt(t, s, replica.NodeReadSpec{}, spec)
}

func scanNodeAt(t *testing.T, s *raftstore.Store, read replica.NodeReadSpec, spec scan.Spec) (map[string]string, *replica.NodeViewInfo) {
	t.Helper()
	read.Range, read.Slots = &replica.KeyRange{}, []shardmap.Arc{{To: shardmap.Slots}}
	v, err := s.Scans().NodeView(context.Background(), &read, func(*shardmap.Record) bool { return true })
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
		c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
			if m.GetPoll() != nil {
				polls.Add(1)
			} else if m.GetConfirm() != nil || m.GetReadIndex() != nil {
				others.Add(1)
			}
			return false
		})
		for i := 1; i <= 3; i++ {
			value := fmt.Sprint(i)
			version := storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.UpperHalf), value)
			found, info := scanNode(t, c.Nodes[storetest.NodeID(i)].Store, scan.Spec{Reverse: i == 2})
			if len(found) != 2 || found[storetest.KeyIn(storetest.UpperHalf)] != value || len(info.Refused) != 0 {
				t.Fatalf("node %d: found %v in %+v", i, found, info)
			}
			if info.Versions[1] != version || !info.Parts[0].Indexed || !info.Parts[1].Indexed {
				t.Errorf("node %d: %+v, want version %d and the index", i, info, version)
			}
		}
		if polls.Load() != 4 || others.Load() != 0 {
			t.Errorf("three views took %d polls and %d other questions, want two from the leader and one from each follower", polls.Load(), others.Load())
		}
	})
}

func TestAFollowerCommitsWhatAPollReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool { // appends that only announce a commit
			return m.GetAppend().GetLeaderCommit() > 0 && len(m.GetAppend().GetEntries()) == 0
		})
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.LowerHalf), "1")
		synctest.Wait()
		for id, n := range c.Nodes {
			if found, info := scanNode(t, n.Store, scan.Spec{}); found[storetest.KeyIn(storetest.LowerHalf)] != "1" {
				t.Errorf("node %s: found %v in %+v", id, found, info)
			}
		}
	})
}

func TestP2_ADeposedLeaderProvesNothingByAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		old := c.Leader(2)
		term, self := old.Role().Raft().CurrentTerm(), old.Node()
		c.Isolate(self, true)
		if _, info := scanNode(t, storetest.StoreOf(old), scan.Spec{}); len(info.Parts) != 0 || len(info.Refused) != 2 {
			t.Errorf("a node without a quorum served %+v", info)
		}
		next := c.Leader(2, self)
		r := storetest.StoreOf(next).TestHooks().Reads().AnswerPoll(&peerv1.Poll{Groups: []uint64{2, 2}, Replicas: []uint64{uint64(next.Replica()), 99}, Terms: []uint64{term, next.Role().Raft().CurrentTerm()}})
		if r.SameTerm[0] || r.SameTerm[1] || len(r.Led) != 0 {
			t.Errorf("a poll of an old term and of another replica got %v", r)
		}
	})
}

func TestP8_ANodeViewRefusesOnlyTheShardThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		behind := c.Nodes[storetest.NodeID(3)]
		if behind.Store == storetest.StoreOf(c.Leader(2)) {
			behind = c.Nodes[storetest.NodeID(2)]
		}
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == behind.ID && m.GetGroup() == 2 && len(m.GetAppend().GetEntries()) > 0
		})
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.LowerHalf), "1")
		found, info := scanNode(t, behind.Store, scan.Spec{})
		if len(found) != 1 || found[storetest.KeyIn(storetest.UpperHalf)] != "0" || len(info.Refused) != 1 || info.Refused[0].Slots != storetest.LowerHalf {
			t.Errorf("found %v in %+v", found, info)
		}
	})
}

func TestANodeViewRefusesAReplicaThatIsBeingReplacedOrWasSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := twoIndexedShards(t).Leader(2)
		synctest.Wait()
		g.Applied().BeginExcision()
		_, info := scanNode(t, storetest.StoreOf(g), scan.Spec{})
		g.Applied().EndExcision()
		if len(info.Refused) != 1 || info.Refused[0].Shard != 2 || len(info.Parts) != 1 {
			t.Errorf("during an excision: %+v", info)
		}
		if refusal, err := scans.Describe(g, g.Record().ArcEpoch-1, g.Engine().State().Durable()); err != nil || kverr.KindOf(refusal) != kverr.Unavailable {
			t.Errorf("after a change of the slot range: %v, %v", err, refusal)
		}
	})
}

func TestTX5_ANodeViewWaitsForWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := twoIndexedShards(t), storetest.KeyIn(storetest.LowerHalf)
		resolve := storetest.Prepare(t, c.Leader(2), 1, storetest.PutOp(key, "new"))
		c.Agree(2)
		for id, n := range c.Nodes {
			if _, info := scanNode(t, n.Store, scan.Spec{}); len(info.Refused) != 1 || kverr.KindOf(info.Refused[0].Err) != kverr.Overloaded {
				t.Errorf("node %s with a locked key: %+v", id, info)
			}
			_, info := scanNodeAt(t, n.Store, replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.Any}}, scan.Spec{})
			if len(info.Refused) != 0 || !info.Locked[key] {
				t.Errorf("node %s at the level Any: %+v", id, info)
			}
		}
		storetest.MustDo(t, c.Leader(2), resolve, state.Applied)
		for id, n := range c.Nodes {
			if found, _ := scanNode(t, n.Store, scan.Spec{}); found[key] != "new" {
				t.Errorf("node %s after the commit: %v", id, found)
			}
		}
	})
}

func TestAFollowersNodeViewHasTheLeadersShardTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoIndexedShards(t)
		time.Sleep(time.Second) // shard time goes on without an entry
		for id, n := range c.Nodes {
			least := c.Leader(2).Role().ShardNow()
			if _, info := scanNode(t, n.Store, scan.Spec{}); info.Parts[0].Now < least {
				t.Errorf("node %s lets keys expire by %d, the leader by %d", id, info.Parts[0].Now, least)
			}
		}
	})
}

func TestWeakerNodeViewsAskOnlyWhenTheyMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := twoIndexedShards(t), storetest.KeyIn(storetest.LowerHalf)
		follower := c.Nodes[storetest.NodeID(3)].Store
		if follower == storetest.StoreOf(c.Leader(2)) {
			follower = c.Nodes[storetest.NodeID(2)].Store
		}
		session := replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.Session}}
		session.MinVersions = []replica.ArcVersion{{Arc: shardmap.Arc{From: 10, To: 20}, Version: storetest.MustPut(t, c.Leader(2), key, "1")}}
		bounded := replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Second}}
		for _, read := range []replica.NodeReadSpec{session, bounded} {
			if found, _ := scanNodeAt(t, follower, read, scan.Spec{}); found[key] != "1" {
				t.Errorf("level %d: found %v", read.Level, found)
			}
			if _, info := scanNodeAt(t, follower, read, scan.Spec{}); info.Served != replica.ByReplica {
				t.Errorf("level %d asked again: %+v", read.Level, info)
			}
		}
		c.Isolate(follower.Groups()[0].Node(), true)
		time.Sleep(2 * bounded.MaxAge)
		if _, info := scanNodeAt(t, follower, bounded, scan.Spec{}); len(info.Parts) != 0 {
			t.Errorf("R4: an index that is too old served %+v", info)
		}
	})
}

// The client's last resort is to ask the leader for one shard, so that request must not be refused early.
func TestANodeViewOfOneShardWaitsAtItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		var holds []func() func()
		for _, n := range c.Nodes {
			holds = append(holds, c.Holdable(n))
		}
		c.Create(storetest.Record(2, storetest.LowerHalf, 1, 2, 3))
		leader := c.Leader(2)
		storetest.MustPut(t, leader, storetest.KeyIn(storetest.LowerHalf), "0")
		c.Agree(2)
		var releases []func()
		for _, hold := range holds {
			releases = append(releases, hold())
		}
		go func() { _, _ = storetest.Put(leader, storetest.KeyIn(storetest.LowerHalf), "1") }()
		time.Sleep(scans.NodeReadWait) // it is committed, and nobody applies it
		serves := func(ctx context.Context, g *group.Group) bool {
			spec := replica.NodeReadSpec{Slots: []shardmap.Arc{storetest.LowerHalf}}
			spec.Range = &replica.KeyRange{}
			v, err := storetest.StoreOf(g).Scans().NodeView(ctx, &spec, func(*shardmap.Record) bool { return true })
			if err != nil {
				t.Error(err)
				return false
			}
			defer v.Close()
			return len(v.Info().Parts) == 1
		}
		atLeader, atFollower := make(chan bool, 1), make(chan bool, 1)
		follower := c.Follower(2)
		go func() { atLeader <- serves(t.Context(), leader) }()
		go func() { atFollower <- serves(t.Context(), follower) }()
		time.Sleep(3 * scans.NodeReadWait)
		for _, release := range releases {
			release()
		}
		if led, followed := <-atLeader, <-atFollower; !led || followed {
			t.Errorf("the leader waited for the write: %t, the follower: %t", led, followed)
		}
	})
}
