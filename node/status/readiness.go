package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/status/adminhttp"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// readiness is what /readyz shows. It answers from memory.
func (rep *Reporter) readiness() adminhttp.Readiness {
	verdict := rep.o.Verdict()
	r := adminhttp.Readiness{Ready: verdict.NotReady == "", NotServing: verdict.NotServing(), NotPrimary: verdict.NotPrimary, Shards: []adminhttp.Shard{}}
	r.Phase, r.Problem = rep.o.Agent.Phase(), rep.o.Security.Problem(rep.o.Now())
	for _, g := range rep.o.Store.Groups() {
		r.Shards = append(r.Shards, shardReadiness(g.Status(), rep.votes(g)))
	}
	if r.Ready {
		r.Unfinished = rep.unfinished(r.Shards)
	}
	return r
}

// votes reports whether a replica is a voter. Neither source suffices alone: a removed replica is
// not told, and the map of a node that has just started is old.
func (rep *Reporter) votes(g *group.Group) bool {
	rec := g.Record()
	if mapped, ok := rep.o.Maps.Map().Shard(rec.Shard); ok && mapped.MemberEpoch >= rec.MemberEpoch {
		rec = mapped
	}
	member, ok := rec.On(rep.o.Self.ID)
	return ok && member.ID == g.Replica() && member.Role == shardmap.Voter
}

func shardReadiness(st group.Status, votes bool) adminhttp.Shard {
	return adminhttp.Shard{
		Shard: uint64(st.Shard), Replica: uint64(st.Replica), State: st.State, Leader: string(st.Leader), Term: st.Term,
		Ready:    st.Ready || st.State == "follower" && st.Leader != "",
		CaughtUp: st.CaughtUp, NonVoter: !votes,
		Commit: st.Commit, Applied: st.Applied, NoQuorum: st.NoQuorumFor.Seconds(),
	}
}

// unfinished says what the next node of a rolling restart has to wait for although
// every replica here serves or follows a leader; empty when there is nothing.
func (rep *Reporter) unfinished(shards []adminhttp.Shard) string {
	m := rep.o.Maps.Map()
	var missing, underReplicated []string
	for _, rec := range m.Records() {
		if _, wanted := rec.On(rep.o.Self.ID); wanted {
			if !replicas.HasAllVoters(rep.o.Maps.Map(), rec) {
				underReplicated = append(underReplicated, fmt.Sprint(rec.Shard))
			}
			if _, here := rep.o.Replicas.Group(rec.Shard); !here {
				missing = append(missing, fmt.Sprint(rec.Shard))
			}
		}
	}
	if len(missing) > 0 {
		return "this node is missing its replicas of these shards: " + strings.Join(missing, ", ")
	}
	if len(underReplicated) > 0 {
		return "these shards have fewer voters than the replication factor: " + strings.Join(underReplicated, ", ")
	}
	if lost, ok := predecessor(m, rep.o.Self); ok {
		return fmt.Sprintf("the replicas of node %s, which had its address, have not all been replaced: "+
			"a node that loses its data directory rejoins as a new, empty node and receives replicas gradually; see kvctl cluster plan", lost.Short())
	}
	// Without another node that leads a shard here, the others may just be down.
	if slices.ContainsFunc(shards, func(s adminhttp.Shard) bool { return s.Leader != "" && s.Leader != string(rep.o.Self.ID) }) {
		return cmp.Or(rep.isolation(), lagging(shards))
	}
	return ""
}

// lagging names the voters that have not caught up; it is empty if there are none.
func lagging(shards []adminhttp.Shard) string {
	var ids []string
	for _, s := range shards {
		if !s.NonVoter && !s.CaughtUp {
			ids = append(ids, fmt.Sprint(s.Shard))
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "this node has not caught up on these shards: " + strings.Join(ids, ", ")
}

// predecessor is the node with replicas that the map has at the address of another one.
func predecessor(m *shardmap.Map, self shardmap.Node) (shardmap.NodeID, bool) {
	for _, node := range m.Nodes() {
		if node.Address != self.Address || node.ID == self.ID {
			continue
		}
		for _, rec := range m.Records() {
			if _, held := rec.On(node.ID); held {
				return node.ID, true
			}
		}
	}
	return "", false
}

// isolation says why this node is connected to none of the others.
func (rep *Reporter) isolation() string {
	var why []string
	for _, l := range rep.o.Network.Links() {
		if l.Responsive {
			return ""
		}
		if l.Err != nil {
			node, _ := rep.o.Maps.Map().Node(l.Node)
			why = append(why, fmt.Sprintf("%s: %s", cmp.Or(node.Name, l.Node.Short()), l.Err))
		}
	}
	if len(why) == 0 {
		return "this node has not connected to any other node yet"
	}
	return "this node cannot connect to any other node: " + strings.Join(why, "; ")
}
