package topology

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

func nodeID(n int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", n)) }

// reports are the answers of nodes 1 to 4. A node without one is silent.
type reports map[int]*peerv1.LeadershipsResponse

// leads returns the answer of a node, given alternating shards and terms.
func leads(address string, shardsAndTerms ...uint64) *peerv1.LeadershipsResponse {
	r := &peerv1.LeadershipsResponse{RedisClusterAddress: address}
	for i := 0; i < len(shardsAndTerms); i += 2 {
		r.Leaderships = append(r.Leaderships, &peerv1.Leadership{Shard: shardsAndTerms[i], Term: shardsAndTerms[i+1]})
	}
	return r
}

// newDirectory has shard 2 with the lower half of the slots on nodes 2 and 3, and shard 3 on nodes 3 and 4.
func newDirectory(t *testing.T, answers reports) (d *Directory, asked *atomic.Int64) {
	spec, numbers := shardmap.MapSpec{Epoch: 1, ClusterID: "c1", ReplicationFactor: 2}, make(map[shardmap.NodeID]int)
	var live []shardmap.NodeID
	for n := 4; n >= 1; n-- {
		spec.Nodes = append(spec.Nodes, shardmap.Node{ID: nodeID(n), Name: fmt.Sprint("n", n)})
		live, numbers[nodeID(n)] = append(live, nodeID(n)), n
	}
	for i := range 2 {
		spec.Records = append(spec.Records, shardmap.Record{
			Shard: shardmap.ShardID(2 + i), Arc: shardmap.Arc{From: shardmap.Slot(8192 * i), To: shardmap.Slot(8192 * (i + 1))}, ArcEpoch: 1, MemberEpoch: 1,
			Replicas: []shardmap.Replica{
				{ID: shardmap.ReplicaID(10 + 2*i), Node: nodeID(2 + i), Role: shardmap.Voter},
				{ID: shardmap.ReplicaID(11 + 2*i), Node: nodeID(3 + i), Role: shardmap.Voter},
			},
		})
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	asked = new(atomic.Int64)
	return NewDirectory(Options{
		Map: func() *shardmap.Map { return m }, Live: func() []shardmap.NodeID { return live }, Learn: func(shardmap.LeaderHint) {}, Now: clock.NewVirtual().Mono,
		Hint: func(shardmap.ShardID) shardmap.LeaderHint { return shardmap.LeaderHint{} },
		Ask: func(ctx context.Context, node shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
			asked.Add(1)
			if answers[numbers[node]] == nil {
				<-ctx.Done()
			}
			return answers[numbers[node]], ctx.Err()
		},
	}), asked
}

func TestEverySlotHasOneOwner(t *testing.T) {
	for name, tc := range map[string]struct {
		answers    reports
		want       string
		confirmed  int // the node to which clients of shard 2 may be redirected
		leaderless int
	}{
		"leaders":          {reports{2: leads("b", 2, 1), 4: leads("d", 3, 1)}, "b:0-8192 d:8192-16384 ", 2, 0},
		"adjoining shards": {reports{3: leads("c", 2, 1, 3, 1)}, "c:0-16384 ", 3, 0},
		"a deposed leader": {reports{2: leads("b", 2, 5), 3: leads("c", 2, 4, 3, 1)}, "b:0-8192 c:8192-16384 ", 2, 0},
		"no cluster port":  {reports{1: leads("a"), 2: leads("", 2, 1), 3: leads("c"), 4: leads("d", 3, 1)}, "c:0-8192 d:8192-16384 ", 0, 0},
		"no replica":       {reports{1: leads("a"), 4: leads("d")}, "a:0-8192 d:8192-16384 ", 0, shardmap.Slots},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := newDirectory(t, tc.answers)
			topology, got := d.Current(t.Context()), ""
			for _, p := range topology.Primaries {
				for _, arc := range p.Slots {
					got += fmt.Sprintf("%s:%d-%d ", p.Address, arc.From, arc.To)
				}
			}
			if got != tc.want || topology.Leaderless != tc.leaderless {
				t.Errorf("%s: the owners are %q, and %d slots have no leader", name, got, topology.Leaderless)
			}
			for n := 1; n <= 4; n++ {
				if p := topology.Confirmed(shardmap.LeaderHint{Shard: 2, Term: 1, Node: nodeID(n)}); (p != nil) != (n == tc.confirmed) {
					t.Errorf("%s: a hint for node %d is confirmed as %v", name, n, p)
				}
			}
		})
	}
}

// If a caller waited for a mutex here, the time of the bubble would stop and the test would hang.
func TestConcurrentCallersShareOneRoundOfQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, asked := newDirectory(t, reports{1: leads("a")})
		start := time.Now()
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { d.Current(t.Context()) })
		}
		callers.Wait()
		if asked.Load() != 4 || time.Since(start) > askTimeout {
			t.Errorf("%d questions took %v", asked.Load(), time.Since(start))
		}
		time.Sleep(maxAge)
		d.Current(t.Context())
		if synctest.Wait(); asked.Load() != 8 {
			t.Errorf("%d questions were asked after the topology had aged", asked.Load())
		}
	})
}
