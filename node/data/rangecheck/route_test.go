package rangecheck

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// remoteSet is the nodes a, b and c, which have all three shards of a cluster, and each lead one.
type remoteSet struct {
	cordoned, slow, lagging, deposed shardmap.NodeID
	caughtUp                         shardmap.NodeID // has only the history of the shard that it leads
	allCompacted                     bool
	// arrived, if set, sees each request first, and can fail it.
	arrived func(context.Context, shardmap.NodeID) error

	mu    sync.Mutex
	asked map[shardmap.NodeID]int
}

// checker returns that of a node outside of the set.
func (s *remoteSet) checker(t *testing.T) *Checker {
	ids := []shardmap.NodeID{"a", "b", "c"}
	spec, conns := shardmap.MapSpec{ClusterID: "c", Epoch: 1}, make(map[shardmap.NodeID]*grpc.ClientConn)
	for i, arc := range shardmap.Arcs(len(ids)) {
		rec := shardmap.Record{Shard: shardmap.ShardID(2 + i), Arc: arc, ArcEpoch: 1, MemberEpoch: 1}
		for j, id := range ids {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(1 + len(ids)*i + j), Node: id, Role: shardmap.Voter})
		}
		spec.Records = append(spec.Records, rec)
	}
	for _, id := range ids {
		node := shardmap.Node{ID: id, Name: string(id), Address: string(id) + ":1"}
		if id == s.cordoned {
			node.CordonedUntil = 1
		}
		spec.Nodes, conns[id] = append(spec.Nodes, node), s.connect(t, id)
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	leaders := leadersearch.NewTracker(leadersearch.Options{Local: func(shard shardmap.ShardID) (shardmap.LeaderHint, bool) {
		leader := ids[shard-2]
		if leader == s.deposed {
			leader = ids[0]
		}
		return shardmap.LeaderHint{Shard: shard, Node: leader, Term: 1}, true
	}})
	t.Cleanup(leaders.Close)
	s.asked = make(map[shardmap.NodeID]int)
	return New(Options{
		Self: "outside", ClusterID: m.ClusterID, Map: func() *shardmap.Map { return m }, Leaders: leaders,
		SlowNode: func(id shardmap.NodeID) bool { return id == s.slow },
		Connect:  func(_ context.Context, id shardmap.NodeID) (*grpc.ClientConn, error) { return conns[id], nil },
	})
}

// connect returns a connection that answers for a node without dialing.
func (s *remoteSet) connect(t *testing.T, id shardmap.NodeID) *grpc.ClientConn {
	answer := func(ctx context.Context, _ string, req, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		if s.arrived != nil {
			if err := s.arrived(ctx, id); err != nil {
				return err
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.asked[id]++; id == s.lagging {
			return nil
		}
		response := reply.(*peerv1.CheckReplicasResponse)
		response.Result = &kvv1.CheckResponse{Verdict: Unchanged}
		slots := req.(*peerv1.CheckReplicasRequest).Slots
		if follows := len(slots) > 1; s.allCompacted || follows && id == s.caughtUp {
			response.Result.Verdict = Compacted
		}
		for _, arc := range slots {
			response.Checked = append(response.Checked, &kvv1.ArcVersion{Arc: arc, Version: readAt})
		}
		return nil
	}
	conn, err := grpc.NewClient("passthrough:///unused", grpc.WithUnaryInterceptor(answer), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestRG1_ChecksAskOneFitNodeOfAnotherSet(t *testing.T) {
	const checks = 6
	type counts = map[shardmap.NodeID]int
	for name, tc := range map[string]struct {
		set     *remoteSet
		verdict Verdict
		asked   counts
	}{
		"all in turn":                {&remoteSet{}, Unchanged, counts{"a": 2, "b": 2, "c": 2}},
		"a slow node":                {&remoteSet{slow: "c"}, Unchanged, counts{"a": 3, "b": 3}},
		"a cordoned node":            {&remoteSet{cordoned: "c"}, Unchanged, counts{"a": 3, "b": 3}},
		"a lagging follower":         {&remoteSet{lagging: "c"}, Unchanged, counts{"a": 4, "b": 2, "c": 1}},
		"a deposed leader":           {&remoteSet{deposed: "c"}, Unchanged, counts{"a": 3, "b": 3}},
		"a follower without history": {&remoteSet{caughtUp: "c"}, Unchanged, counts{"a": 4, "b": 4, "c": 4}},
		"no node with history":       {&remoteSet{allCompacted: true}, Compacted, counts{"a": 8, "b": 8, "c": 8}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tc.set.checker(t)
				for range checks {
					if res, err := c.Check(t.Context(), Request{Conditions: []Condition{{Range: dir}}}); err != nil || res.Verdict != tc.verdict {
						t.Fatalf("got %v and %v, want %v", res.Verdict, err, tc.verdict)
					}
				}
				if !maps.Equal(tc.set.asked, tc.asked) {
					t.Errorf("the nodes were asked %v times, want %v", tc.set.asked, tc.asked)
				}
			})
		})
	}
}

// Node c is asked about all shards, but only the last one has an election when it hangs.
func TestRG1_ACheckLeavesAHungNodeOnceItIsDeposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set remoteSet
		c := set.checker(t)
		leaders := c.opts.Leaders
		for _, rec := range c.opts.Map().Records() {
			leaders.Learn(leaders.Leader(rec.Shard))
		}
		var ended error
		set.arrived = func(ctx context.Context, node shardmap.NodeID) error {
			if node != "c" {
				return nil
			}
			leaders.Learn(shardmap.LeaderHint{Shard: 4, Node: "a", Term: 2})
			<-ctx.Done()
			ended = ctx.Err()
			return ended
		}
		for range 3 {
			if res, err := c.Check(t.Context(), Request{Conditions: []Condition{{Range: dir}}}); err != nil || res.Verdict != Unchanged {
				t.Fatalf("got %v and %v, want %v", res.Verdict, err, Unchanged)
			}
		}
		if !errors.Is(ended, context.Canceled) {
			t.Errorf("the request to the hung node ended with %v, want it canceled before its timeout", ended)
		}
	})
}
