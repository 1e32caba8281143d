package recovery

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Nodes gives access to the nodes of the cluster, including the local one.
type Nodes interface {
	// Alive returns the nodes of this cluster that gossip considers alive.
	Alive() []shardmap.Node
	// Inventory asks one node what it knows and stores.
	Inventory(ctx context.Context, node shardmap.NodeID) (Inventory, error)
}

// Survey is the state of the reachable part of the cluster.
type Survey struct {
	Map         *shardmap.Map // the newest that any node has
	Survivors   []Inventory   // ordered by node id
	Unreachable []shardmap.Node
}

// TakeSurvey asks every live node, and every member of m or of a newer map, for its inventory. It
// fails if a live node does not report, because that node may have a replica (RC1).
func TakeSurvey(ctx context.Context, nodes Nodes, m *shardmap.Map) (*Survey, error) {
	s := &Survey{Map: m}
	alive := nodes.Alive()
	asked := make(map[shardmap.NodeID]bool)
	for {
		var round []shardmap.Node
		for _, node := range slices.Concat(s.Map.Nodes(), alive) {
			if !asked[node.ID] {
				asked[node.ID], round = true, append(round, node)
			}
		}
		if len(round) == 0 {
			break
		}
		answers, errs := fanout.Try(fanout.AtOnce, round, func(node shardmap.Node) (Inventory, error) {
			return nodes.Inventory(ctx, node.ID)
		})
		for i, node := range round {
			switch {
			case errs[i] == nil && answers[i].Node.ID == node.ID:
				s.Survivors = append(s.Survivors, answers[i])
				if Supersedes(answers[i].Map, s.Map) {
					s.Map = answers[i].Map
				}
			case errs[i] != nil && slices.ContainsFunc(alive, func(a shardmap.Node) bool { return a.ID == node.ID }):
				return nil, kverr.New(kverr.Conflict, "node %s appears to be alive but did not report its replicas (%v): "+
					"if it has just failed, retry in a minute; otherwise stop it, or upgrade it if it runs an older version", node.Name, errs[i])
			default: // it is down, or another node has its address
				s.Unreachable = append(s.Unreachable, node)
			}
		}
	}
	if s.Map == nil || len(s.Survivors) == 0 {
		return nil, kverr.New(kverr.Unavailable, "no reachable node has a shard map: start a node that was a member, or restore a backup into a new cluster")
	}
	slices.SortFunc(s.Survivors, func(a, b Inventory) int { return cmp.Compare(a.Node.ID, b.Node.ID) })
	slices.SortFunc(s.Unreachable, func(a, b shardmap.Node) int { return cmp.Compare(a.Name, b.Name) })
	return s, ctx.Err()
}

// replicas yields the stored replicas that no earlier recreation has fenced.
func (s *Survey) replicas() iter.Seq2[shardmap.Node, raftstore.StoredReplica] {
	return func(yield func(shardmap.Node, raftstore.StoredReplica) bool) {
		for _, inv := range s.Survivors {
			for _, r := range inv.Replicas {
				if !s.Map.Fenced(r.Record) && !yield(inv.Node, r) {
					return
				}
			}
		}
	}
}

// hasQuorum reports whether a shard has a leader, or enough voters to elect one.
func (s *Survey) hasQuorum(rec shardmap.Record) bool {
	present := make(map[shardmap.ReplicaID]bool)
	for _, r := range s.replicas() {
		if r.Record.Shard != rec.Shard {
			continue
		}
		if r.HasLeader {
			return true
		}
		present[r.ID] = r.Readable
		if r.Record.MemberEpoch > rec.MemberEpoch {
			rec = r.Record
		}
	}
	voters, reachable := 0, 0
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter {
			voters++
			if present[r.ID] {
				reachable++
			}
		}
	}
	return reachable > voters/2
}

// now is the median of the survivors' clocks, so that one wrong clock does not decide.
func (s *Survey) now() uint64 {
	var clocks []uint64
	for _, inv := range s.Survivors {
		clocks = append(clocks, inv.WallMicros)
	}
	slices.Sort(clocks)
	return clocks[len(clocks)/2]
}
