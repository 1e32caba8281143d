package views

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Premise is what a destructive operation assumes about the nodes that it takes for lost. It
// returns an error of kind Conflict if a survey contradicts that.
type Premise func(*Survey) error

// Confirm checks a premise against everything that can be reached (VW2). decider is the view of the
// node that would perform the operation. A survey that was cut short confirms nothing.
func (n Network) Confirm(ctx context.Context, decider View, premise Premise) error {
	if err := premise(n.Survey(ctx, decider)); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return kverr.New(kverr.Deadline, "nothing was changed, because the unreachable nodes could not be checked in time: %w", err)
	}
	return nil
}

// ReachesAll is the premise that the deciding node reaches every running member.
func ReachesAll(s *Survey) error { return s.reaches(func(string) bool { return true }) }

// ReachesReplicas is the premise that the deciding node reaches every running member of a shard.
// For the system shard that includes all nodes, since each has a copy of the shard map.
func ReachesReplicas(shard uint64) Premise {
	if shard == uint64(shardmap.SystemShard) {
		return ReachesAll
	}
	return func(s *Survey) error {
		return s.reaches(func(id string) bool { return s.holds(id, shard) })
	}
}

// Stopped is the premise that nodes do not run. advice is the next step if one does.
func Stopped(advice string, ids ...string) Premise {
	return func(s *Survey) error {
		for _, id := range ids {
			if find(s.first.Status, id).GetReachable() {
				return kverr.New(kverr.Conflict, "%s is still reachable: %s", s.name(id), advice)
			}
		}
		return s.reaches(func(id string) bool { return slices.Contains(ids, id) })
	}
}

// Skipped is the premise of an upgrade that is finished without some nodes.
func Skipped(ids []string) Premise {
	return Stopped("--without is only for permanently lost nodes, so upgrade this one, or stop it", ids...)
}

// Drained is the premise that a node runs no replicas that the deciding node cannot see, and has
// set none aside. The disk of a removed node is usually wiped next.
func Drained(id string) Premise {
	return func(s *Survey) error {
		if len(find(s.merged, id).GetSetAside()) > 0 || len(s.responded[id].GetSetAside()) > 0 {
			return kverr.New(kverr.Conflict, "%s has set-aside replicas that may hold the last copy of lost writes: "+
				"export and discard them first; see kvctl shard set-aside list", s.name(id))
		}
		return s.reaches(func(other string) bool {
			return other == id && (find(s.merged, id).GetReplicas() > 0 || len(s.responded[id].GetReplicas()) > 0 || s.rejected[id] != nil)
		})
	}
}

// reaches fails if a node that matters is running although the deciding node cannot reach it.
func (s *Survey) reaches(matters func(id string) bool) error {
	ids := slices.Collect(maps.Keys(s.responded))
	for _, n := range s.merged.GetNodes() {
		ids = append(ids, idOf(n))
	}
	slices.Sort(ids)
	var running []string
	for _, id := range slices.Compact(ids) {
		switch {
		case find(s.first.Status, id).GetReachable() || !matters(id):
		case s.runs(id):
			running = append(running, s.name(id))
		case s.rejected[id] != nil:
			return kverr.New(kverr.Conflict, "%s may be running, because a node at its address rejects your credentials (%v): "+
				"stop it if it is to be given up", s.name(id), s.rejected[id])
		}
	}
	if len(running) == 0 {
		return nil
	}
	slices.Sort(running)
	are, them := "are", "them"
	if len(running) == 1 {
		are, them = "is", "it"
	}
	return kverr.New(kverr.Conflict, "%s %s running, although %s cannot reach %s, so nothing was changed: "+
		"repair the network between them, which loses no data; kvctl cluster status shows the broken links",
		strings.Join(running, ", "), are, s.name(s.first.Observer), them)
}

// runs reports whether a node has responded, to the caller or to another node, as a member.
func (s *Survey) runs(id string) bool {
	n := find(s.merged, id)
	return s.responded[id] != nil || n.GetReachable() && n.GetMapEpoch() > 0
}

// holds reports whether anybody, including the node itself, places a replica of a shard on a node.
func (s *Survey) holds(id string, shard uint64) bool {
	replicas := slices.Clone(s.responded[id].GetReplicas())
	for _, v := range s.views {
		for _, summary := range v.Status.GetShards() {
			if summary.GetRecord().GetShard() != shard {
				continue
			}
			for _, member := range summary.GetRecord().GetReplicas() {
				if member.GetNodeId() == id {
					return true
				}
			}
			replicas = append(replicas, summary.GetReplicas()...)
		}
	}
	return slices.ContainsFunc(replicas, func(r *adminv1.ReplicaStatus) bool { return r.GetShard() == shard && r.GetNodeId() == id })
}

func (s *Survey) name(id string) string {
	return cmp.Or(find(s.merged, id).GetNode().GetName(), s.responded[id].GetNode().GetName(), shardmap.NodeID(id).Short())
}
