package placement

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// awaySplit is a cluster whose shard 2 is split while one of its nodes is away, which will get
// the shard as a snapshot from after that.
type awaySplit struct {
	*nodetest.Cluster
	t            *testing.T
	away, leader *nodetest.Server
	client       nodetest.Client
	written      int
	mute         atomic.Bool // nobody hears of shard 70
}

func newAwaySplit(t *testing.T, nodes int) *awaySplit {
	a := &awaySplit{t: t}
	a.Cluster = nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: nodes, Shards: 1, ReplicationFactor: 3,
		Configure: func(_ int, c *config.Config) { c.RepairAfter = time.Hour },
		Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if !a.mute.Load() || m.GetGroup() != 70 {
					send(m)
				}
			}
		},
		Tune: func(_ int, o *raftstore.Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 2<<10, 256<<10, 4<<10, 300*time.Millisecond
		}})
	for _, s := range a.Servers {
		if _, here := s.Node().Store().Group(2); here && s != a.Cluster.Leader(2) {
			a.away = s
		}
	}
	a.reach(false)
	nodetest.Await(t, "others lead", func() bool {
		a.leader = a.Cluster.Leader(2)
		system := a.Cluster.Leader(shardmap.SystemShard)
		return a.leader != nil && a.leader != a.away && system != nil && system != a.away
	})
	a.client = a.Cluster.Client(t, a.leader.Index)
	return a
}

// reach cuts the node off, or no longer.
func (a *awaySplit) reach(it bool) {
	for _, s := range a.Servers {
		if s != a.away && it {
			a.Network.HealBoth(s.Index, a.away.Index)
		} else if s != a.away {
			a.Network.CutBoth(s.Index, a.away.Index)
		}
	}
}

// write fills the slots before one.
func (a *awaySplit) write(before shardmap.Slot) {
	for range 200 {
		for a.written++; shardmap.SlotOf(fmt.Append(nil, "k", a.written)) >= before; {
			a.written++
		}
		a.client.MustPut(fmt.Sprint("k", a.written), "v")
	}
}

// split has shard 2 give the slots from one on to a new shard, and tells nobody.
func (a *awaySplit) split(child shardmap.ShardID, at shardmap.Slot) {
	a.t.Helper()
	g, _ := a.leader.Node().Store().Group(2)
	rec := g.Record().Clone()
	rec.Shard, rec.Arc.From, rec.ArcEpoch, rec.MemberEpoch = child, at, rec.ArcEpoch+1, 1
	for i := range rec.Replicas {
		rec.Replicas[i].ID = shardmap.ReplicaID(uint64(child)*1000) + shardmap.ReplicaID(i)
	}
	if err := g.Split(a.t.Context(), g.Record(), rec); err != nil {
		a.t.Fatal(err)
	}
}

// awaitReplica waits until the node that was away has the data of a shard and votes in it.
func (a *awaySplit) awaitReplica(shard shardmap.ShardID) (id shardmap.ReplicaID) {
	a.t.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if g, here := a.away.Node().Store().Group(shard); here && !g.Blank() {
			if member, _ := g.Record().On(a.away.Node().Self().ID); member.Role == shardmap.Voter {
				return g.Replica()
			}
		}
		if time.Now().After(end) {
			_, mapped := a.away.Node().Map().Shard(shard)
			a.t.Fatalf("no replica of shard %d; it is in the map: %t", shard, mapped)
		}
	}
}

// Two nodes split a shard, and one of them is lost before the new one is led. It is on one node
// then, and has no leader until the node that was away has made its replica.
func TestASplitIsFinishedWithANodeThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAwaySplit(t, 3)
		a.write(shardmap.Slots)
		a.mute.Store(true)
		a.split(70, 8000)
		a.write(8000)
		time.Sleep(5 * time.Second) // the logs are cut
		for _, s := range a.Servers {
			if s != a.away && s != a.leader {
				s.Crash(100, nodetest.Rand(1)) // for good
			}
		}
		a.mute.Store(false)
		a.reach(true)
		a.awaitReplica(70)
		nodetest.Await(t, "the map has the new shard", func() bool { _, mapped := a.leader.Node().Map().Shard(70); return mapped })
		for k := range a.written {
			if k%20 == 0 && k > 0 {
				a.client.MustPut(fmt.Sprint("k", k), "w")
			}
		}
	})
}

// The members of the new shards change before the node that was away gets the old one. Of the
// last split it can tell that its replica has never been anywhere, and makes it. Of the one
// before it cannot: it says that it lacks one, and another takes its place.
func TestANodeThatWasAwayGetsReplicasOfChangedShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAwaySplit(t, 4)
		a.write(shardmap.Slots)
		a.split(70, 8000)
		nodetest.Await(t, "the map has shard 70", func() bool { _, mapped := a.leader.Node().Map().Shard(70); return mapped })
		a.split(71, 4000)
		nodetest.Await(t, "the map has shard 71", func() bool { _, mapped := a.leader.Node().Map().Shard(71); return mapped })
		first := map[shardmap.ShardID]shardmap.ReplicaID{}
		for _, shard := range []shardmap.ShardID{70, 71} {
			rec, _ := a.leader.Node().Map().Shard(shard)
			member, _ := rec.On(a.away.Node().Self().ID)
			first[shard] = member.ID
			req := &adminv1.MoveReplicaRequest{Shard: uint64(shard)}
			for _, s := range a.Servers {
				id := s.Node().Self().ID
				if _, holds := rec.On(id); !holds {
					req.ToNode = string(id)
				} else if s != a.away && s != a.leader {
					req.FromNode = string(id)
				}
			}
			if err := a.Cluster.SystemAdmin(t, func(c adminv1.AdminClient) error { _, err := c.MoveReplica(t.Context(), req); return err }); err != nil {
				t.Fatal(err)
			}
		}
		a.write(4000)
		time.Sleep(5 * time.Second) // the logs are cut
		a.reach(true)
		if id := a.awaitReplica(71); id != first[71] {
			t.Errorf("shard 71: replica %d was made, not %d", id, first[71])
		}
		nodetest.Await(t, "shard 70 has three replicas that vote, and the missing one is none of them", func() bool {
			rec, _ := a.leader.Node().Map().Shard(70)
			lost := slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.ID == first[70] || r.Role != shardmap.Voter })
			return len(rec.Replicas) == 3 && !lost
		})
		nodetest.Await(t, "no node lacks a replica", func() bool {
			return !slices.ContainsFunc(a.client.Status().GetShards(), func(s *adminv1.ShardSummary) bool {
				return slices.ContainsFunc(s.GetReplicas(), func(r *adminv1.ReplicaStatus) bool { return r.GetState() == "quarantined" })
			})
		})
	})
}
