package serving

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// gossipNotices is how long gossip may still list a node that has died.
const gossipNotices = 10 * time.Second

// findProblem asks peers only if the node's own knowledge leaves a doubt.
func (v *View) findProblem(now time.Time, shards []shardmap.Record) Problem {
	switch {
	case slices.ContainsFunc(shards, v.leads): // It may be the only way to its shard, so some node always stays.
		return noProblem
	case v.Blamed():
		return Unreachable
	case !slices.ContainsFunc(shards, v.seemsLed) && !slices.ContainsFunc(shards, v.reachesLeader):
		return NoLeader
	case v.SlowNetwork():
		return SlowNetwork
	case slices.ContainsFunc(shards, func(shard shardmap.Record) bool { return v.ledBehindBrokenLink(now, shard) }):
		return SomeLeaders
	}
	return noProblem
}

// Led reports whether this node has reason to believe that it reaches a leader of a shard. A replica
// forgets a leader that it no longer hears. Without one, a quorum is assumed to have elected a leader.
func (v *View) Led(shard shardmap.Record) bool {
	leader, here := v.Follows(shard.Shard)
	return leader != "" || !here && v.mayElect(shard) || v.reachesLeader(shard)
}

func (v *View) leads(shard shardmap.Record) bool {
	leader, _ := v.Follows(shard.Shard)
	return leader == v.Self
}

// seemsLed sends nothing. Without a replica, it assumes that a quorum has elected a leader.
func (v *View) seemsLed(shard shardmap.Record) bool {
	if leader, here := v.Follows(shard.Shard); here {
		return v.reaches(leader)
	}
	return v.reachesQuorum(shard)
}

// reachesLeader reports whether a node with a working link is known to lead a shard.
func (v *View) reachesLeader(shard shardmap.Record) bool {
	if leader, _ := v.Follows(shard.Shard); v.reaches(leader) {
		return true
	}
	isShard := func(h shardmap.LeaderHint) bool { return h.Shard == shard.Shard }
	return slices.ContainsFunc(shard.Replicas, func(r shardmap.Replica) bool {
		return v.Link(r.Node).Up && slices.ContainsFunc(v.Leaderships(r.Node), isShard)
	})
}

// ledBehindBrokenLink reports whether a shard's leader can only be a running node that is out of reach.
func (v *View) ledBehindBrokenLink(now time.Time, shard shardmap.Record) bool {
	hidden := func(r shardmap.Replica) bool {
		if v.reaches(r.Node) || !v.Alive(r.Node) {
			return false
		}
		// A quorum would replace a dead leader. Without one, only gossip can tell that nobody leads.
		return v.reachesQuorum(shard) || now.Sub(v.Link(r.Node).Since) >= gossipNotices
	}
	return slices.ContainsFunc(shard.Replicas, hidden) && !v.reachesLeader(shard)
}

// mayElect also counts on unreliable links, which carry some requests.
func (v *View) mayElect(shard shardmap.Record) bool {
	return hasQuorum(shard, func(id shardmap.NodeID) bool { return id == v.Self || v.Link(id).Responsive })
}

func (v *View) reachesQuorum(shard shardmap.Record) bool { return hasQuorum(shard, v.reaches) }

func (v *View) reaches(id shardmap.NodeID) bool { return id == v.Self || v.Link(id).Up }

func hasQuorum(shard shardmap.Record, counts func(shardmap.NodeID) bool) bool {
	voters, counted := 0, 0
	for _, r := range shard.Replicas {
		if r.Role != shardmap.Voter {
			continue
		}
		voters++
		if counts(r.Node) {
			counted++
		}
	}
	return counted > voters/2
}
