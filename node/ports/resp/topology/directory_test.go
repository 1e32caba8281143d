package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// ring is a cluster in which node i first leads shard i+2, whose other replicas are the next two nodes.
type ring struct {
	*Directory
	spec    shardmap.MapSpec
	m       *shardmap.Map
	leaders map[shardmap.ShardID]shardmap.LeaderHint
	hints   map[shardmap.ShardID]shardmap.LeaderHint
	live    []shardmap.NodeID
	now     time.Duration

	mu    sync.Mutex
	asked []shardmap.NodeID
}

func newRing(t *testing.T, n int) *ring {
	r := &ring{
		spec:    shardmap.MapSpec{ClusterID: "c1", ReplicationFactor: 3},
		leaders: make(map[shardmap.ShardID]shardmap.LeaderHint), hints: make(map[shardmap.ShardID]shardmap.LeaderHint),
	}
	for i := range n {
		rec := shardmap.Record{Shard: shardmap.ShardID(i + 2), ArcEpoch: 1, MemberEpoch: 1,
			Arc: shardmap.Arc{From: shardmap.Slot(i * shardmap.Slots / n), To: shardmap.Slot((i + 1) * shardmap.Slots / n)}}
		for j := range 3 {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(3*i + j + 1), Node: nodeID((i + j) % n), Role: shardmap.Voter})
		}
		r.spec.Records, r.spec.Nodes = append(r.spec.Records, rec), append(r.spec.Nodes, shardmap.Node{ID: nodeID(i)})
		r.live = append(r.live, nodeID(i))
		r.elect(rec.Shard, i)
	}
	r.newMap(t)
	r.Directory = NewDirectory(Options{
		Map: func() *shardmap.Map { return r.m }, Live: func() []shardmap.NodeID { return r.live }, Now: func() time.Duration { return r.now },
		Hint: func(shard shardmap.ShardID) shardmap.LeaderHint { return r.hints[shard] }, Learn: func(shardmap.LeaderHint) {}, Ask: r.answer,
	})
	return r
}

func (r *ring) newMap(t *testing.T) {
	r.spec.Epoch++
	var err error
	if r.m, err = shardmap.NewMap(r.spec); err != nil {
		t.Fatal(err)
	}
}

func (r *ring) elect(shard shardmap.ShardID, node int) shardmap.LeaderHint {
	r.leaders[shard] = shardmap.LeaderHint{Shard: shard, Term: r.leaders[shard].Term + 1, Node: nodeID(node)}
	return r.leaders[shard]
}

func (r *ring) answer(_ context.Context, node shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = append(r.asked, node)
	response := leads(string(node))
	for shard, hint := range r.leaders {
		if hint.Node == node {
			response.Leaderships = append(response.Leaderships, &peerv1.Leadership{Shard: uint64(shard), Term: hint.Term})
		}
	}
	return response, nil
}

func TestOnlyTheNodesConcernedAreAsked(t *testing.T) {
	for _, n := range []int{30, 300} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			r := newRing(t, n)
			r.Current(t.Context())
			after := func(what string, wantAsked ...int) {
				t.Helper()
				r.asked, r.now = nil, r.now+maxAge
				got := r.Current(t.Context())
				var want []shardmap.NodeID
				for _, i := range wantAsked {
					want = append(want, nodeID(i))
				}
				if slices.Sort(r.asked); !slices.Equal(r.asked, want) || !maps.Equal(got.leaders, r.leaders) {
					t.Errorf("after %s, nodes %v were asked, want %v; the leaders are right: %v", what, r.asked, want, maps.Equal(got.leaders, r.leaders))
				}
			}
			after("nothing")
			r.hints[2] = r.elect(2, 1)
			after("a hint", 1)

			r.spec.Records[5].Replicas[0].Node = nodeID(20)
			r.elect(7, 6)
			r.newMap(t)
			after("a leader's move", 6, 7, 20)

			r.live = slices.Delete(r.live, 10, 11)
			r.elect(12, 11)
			after("a leader's death", 11, 12)

			r.asked, r.now = nil, r.now+maxAge
			hint := r.elect(17, 16)
			for range 10 {
				if p := r.Confirm(t.Context(), hint); p == nil || p.ID != hint.Node || len(r.asked) != 1 {
					t.Fatalf("a redirect leads to %v after %d questions", p, len(r.asked))
				}
			}
			r.now += maxAge
			if r.elect(17, 17); r.Confirm(t.Context(), hint) != nil {
				t.Error("a deposed leader was confirmed")
			}
		})
	}
}

func TestUnnoticedChangesAreFoundAtAConstantRate(t *testing.T) {
	for _, n := range []int{30, 300} {
		r := newRing(t, n)
		r.Current(t.Context())
		r.asked = nil
		r.elect(2, 1)
		const seconds = 30
		for ; r.now < seconds*time.Second; r.now += maxAge {
			r.Current(t.Context())
		}
		if got := r.Current(t.Context()); len(r.asked) > 20*seconds || !maps.Equal(got.leaders, r.leaders) {
			t.Errorf("%d nodes: %d questions in %d seconds, and shard 2 is led by %v", n, len(r.asked), seconds, got.leaders[2])
		}
	}
}
