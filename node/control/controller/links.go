package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// brokenFor is how long the controller watches a broken link before it acts, because the links of a
// node that has just started need a moment.
const brokenFor = controlInterval

// watchLinks updates c.broken and c.cutOff. If a link may be down, it returns the status as all nodes see it,
// because this node may be an end of the link. It marks the nodes that reach at least half of the others
// as alive in own, so that they are not declared dead.
func (c *Controller) watchLinks(ctx context.Context, m *shardmap.Map, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse {
	suspect := func(n *adminv1.NodeSummary) bool {
		return len(n.GetLinksDown()) > 0 || !n.GetReachable() && !n.GetAlive()
	}
	if !slices.ContainsFunc(own.GetNodes(), suspect) {
		c.broken, c.cutOff = nil, nil
		return own
	}
	status := c.cluster.Combine(ctx, own)
	running := runningMembers(m, status)
	for _, n := range own.GetNodes() {
		seen := running[shardmap.NodeID(n.GetNode().GetId())]
		reachesHalf := seen != nil && int(seen.GetLinksUp()) >= len(seen.GetLinksDown())
		n.Alive = n.Alive || reachesHalf
	}
	c.cutOff = cutOffNodes(running)
	before := c.broken
	c.broken = make(map[placement.Link]time.Time)
	for _, link := range brokenLinks(running) {
		c.broken[link] = cmp.Or(before[link], time.Now())
	}
	return status
}

// avoidBrokenLinks transfers leaderships away from broken links between running nodes. The steps of
// cross-shard transactions travel directly between leaders, and so do forwarded requests.
func (c *Controller) avoidBrokenLinks(ctx context.Context, m *shardmap.Map, own, status *adminv1.ClusterStatusResponse) {
	lasting := linksOlderThan(brokenFor, c.broken)
	if len(c.broken) == 0 { // A slow link is still the better way around a broken one.
		lasting = linksOlderThan(slowLinkFor, c.congested)
	}
	if len(lasting) == 0 || divergenceWait(status) != "" {
		return
	}
	var shards []placement.Led
	running, direct := runningMembers(m, status), runningMembers(m, own)
	for _, s := range status.GetShards() {
		if s.GetReady() && running[shardmap.NodeID(s.GetLeaderNode())] != nil {
			led := withoutCordoned(m, c.successorsAround(lasting, s, running), lasting)
			if len(c.broken) == 0 {
				led = c.withOnlyBetter(m, led, lasting, running)
			}
			shards = append(shards, withoutAvoided(c.isSlow, led, lasting))
		}
	}
	due := placement.AwayFromLinks(lasting, shards)
	for _, h := range due {
		c.given[placement.HandOver{Shard: h.Shard, To: h.To}] = time.Now()
	}
	systemLast(due, func(h placement.HandOver) {
		c.log.Info("transferring leadership away from a broken or slow link", "shard", h.Shard, "from", h.From, "to", h.To)
		transfer := c.shards.TransferLeader
		if direct[h.From] == nil { // The system shard may have no voter that reaches the leader.
			transfer = c.shards.RelayTransfer
		}
		if err := transfer(ctx, h.From, h.Shard, h.To); err != nil { // it must not block the others
			c.log.Warn("could not transfer a leadership away from a broken link", "shard", h.Shard, "error", err)
		}
	})
}

// withoutCordoned drops a shard's cordoned successors if another one has no broken link (MT1).
// They lead the fewest shards, so they would win every tie.
func withoutCordoned(m *shardmap.Map, s placement.Led, broken []placement.Link) placement.Led {
	return withoutAvoided(m.Cordoned, s, broken)
}

// withoutAvoided is like withoutCordoned, for the nodes that avoided selects.
func withoutAvoided(avoided func(shardmap.NodeID) bool, s placement.Led, broken []placement.Link) placement.Led {
	others := slices.DeleteFunc(slices.Clone(s.Nodes[1:]), avoided)
	intact := func(id shardmap.NodeID) bool { return !placement.IsEnd(broken, id) }
	if slices.ContainsFunc(others, intact) {
		s.Nodes = slices.Concat(s.Nodes[:1], others)
	}
	return s
}

func runningMembers(m *shardmap.Map, status *adminv1.ClusterStatusResponse) map[shardmap.NodeID]*adminv1.NodeSummary {
	running := make(map[shardmap.NodeID]*adminv1.NodeSummary)
	for _, s := range status.GetNodes() {
		if node, member := m.Node(shardmap.NodeID(s.GetNode().GetId())); member && s.GetReachable() && s.GetPhase() == PhaseServing {
			running[node.ID] = s
		}
	}
	return running
}

// brokenLinks returns the broken links between running nodes. A link that has only failed one request
// does not count, since its peer may merely be slow.
func brokenLinks(running map[shardmap.NodeID]*adminv1.NodeSummary) []placement.Link {
	broken := make(map[placement.Link]bool)
	for id, node := range running {
		for _, l := range node.GetLinksDown() {
			if peer := shardmap.NodeID(l.GetNodeId()); running[peer] != nil && l.GetDownUs() > 0 {
				broken[placement.LinkBetween(id, peer)] = true
			}
		}
	}
	return slices.Collect(maps.Keys(broken))
}

// CheckLinks returns placement.PoorlyLinked for the links that are broken in a status.
func CheckLinks(m *shardmap.Map, status *adminv1.ClusterStatusResponse) raftstore.LinkCheck {
	broken := brokenLinks(runningMembers(m, status))
	return func(shard shardmap.ShardID, withSpace []shardmap.NodeID, voters int) []shardmap.NodeID {
		return placement.PoorlyLinked(broken, shard, withSpace, voters)
	}
}

// successorsAround is like successors, but adds the voters that are low on disk space if all others
// are poorly linked. Such a leader refuses new data, but serves reads and removals through every node.
func (c *Controller) successorsAround(broken []placement.Link, s *adminv1.ShardSummary, running map[shardmap.NodeID]*adminv1.NodeSummary) placement.Led {
	var withSpace []shardmap.NodeID
	voters := 0
	for _, r := range s.GetRecord().GetReplicas() {
		if r.GetRole() != kvv1.Role_ROLE_VOTER {
			continue
		}
		voters++
		if id := shardmap.NodeID(r.GetNodeId()); running[id].GetDisk().GetSpaceLevel() == diskspace.OK.String() {
			withSpace = append(withSpace, id)
		}
	}
	led := c.successors(s, running)
	allPoorlyLinked := len(placement.PoorlyLinked(broken, led.Shard, withSpace, voters)) == len(withSpace)
	if allPoorlyLinked {
		led.Nodes = append(led.Nodes, c.successorsWith(diskspace.Low.String(), s, running).Nodes[1:]...)
	}
	return led
}

// successors returns the leader of a shard and the voters that could take over from it: they have
// caught up, have disk space and links to the leader and to a quorum, and were not tried a moment ago.
func (c *Controller) successors(s *adminv1.ShardSummary, running map[shardmap.NodeID]*adminv1.NodeSummary) placement.Led {
	return c.successorsWith(diskspace.OK.String(), s, running)
}

// successorsWith is like successors, for the voters whose disks are in the given state.
func (c *Controller) successorsWith(space string, s *adminv1.ShardSummary, running map[shardmap.NodeID]*adminv1.NodeSummary) placement.Led {
	leader := shardmap.NodeID(s.GetLeaderNode())
	led := placement.Led{Shard: shardmap.ShardID(s.GetRecord().GetShard()), Nodes: []shardmap.NodeID{leader}}
	var voters []shardmap.NodeID // those that run
	all := 0
	for _, r := range s.GetRecord().GetReplicas() {
		if r.GetRole() != kvv1.Role_ROLE_VOTER {
			continue
		}
		if all++; running[shardmap.NodeID(r.GetNodeId())] != nil && Runs(s, r.GetId()) {
			voters = append(voters, shardmap.NodeID(r.GetNodeId()))
		}
	}
	for _, id := range voters {
		linked := slices.DeleteFunc(slices.Clone(voters), func(peer shardmap.NodeID) bool {
			_, broken := c.broken[placement.LinkBetween(id, peer)]
			return broken
		})
		disk := running[id].GetDisk()
		if id != leader && slices.Contains(linked, leader) && len(linked) > all/2 && !disk.GetHangs() && disk.GetSpaceLevel() == space &&
			!lags(s, id) && time.Since(c.given[placement.HandOver{Shard: led.Shard, To: id}]) >= laterFor {
			led.Nodes = append(led.Nodes, id)
		}
	}
	return led
}
