package controller

import (
	"cmp"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// This file draws conclusions from what the nodes report about their links.

// slowLinkFor is how long a single link must be slow before leaders leave it. If a node is at fault, its
// other links turn slow within that time.
const slowLinkFor = 2 * controlInterval

// cutOffNodes returns the nodes that have lost their links to most other running members. Their replicas are
// of no use, whatever gossip says (LH7). A node whose own links are mostly broken is no witness.
func cutOffNodes(running map[shardmap.NodeID]*adminv1.NodeSummary) map[shardmap.NodeID]bool {
	lost := make(map[placement.Link]bool)
	for id, node := range running {
		for _, l := range node.GetLinksDown() {
			// Replicas keep up over an unstable link, which a large transfer may even have caused.
			if l.GetDownUs() > 0 && l.GetReason() != adminv1.LinkReason_LINK_REASON_UNSTABLE {
				lost[placement.LinkBetween(id, shardmap.NodeID(l.GetNodeId()))] = true
			}
		}
	}
	faults := make(map[shardmap.NodeID]int)
	for link := range lost {
		faults[link[0]]++
		faults[link[1]]++
	}
	witnesses := make(map[shardmap.NodeID]int)
	for link := range lost {
		for i, id := range link {
			if node := running[id]; node != nil && 2*faults[id] <= int(node.GetLinksUp())+len(node.GetLinksDown()) {
				witnesses[link[1-i]]++
			}
		}
	}
	cutOff := make(map[shardmap.NodeID]bool)
	for id, count := range witnesses {
		others := len(running)
		if running[id] != nil {
			others--
		}
		// A node that still leads has found no successor. A move would force one that cannot ask for its vote.
		cutOff[id] = 2*count > others && running[id].GetLeaders() == 0
	}
	return cutOff
}

// slowLinks returns the links between running nodes that either end reports as slow.
func slowLinks(running map[shardmap.NodeID]*adminv1.NodeSummary) map[placement.Link]bool {
	slow := make(map[placement.Link]bool)
	for id, node := range running {
		for _, l := range node.GetLinksImpaired() {
			if peer := shardmap.NodeID(l.GetNodeId()); l.GetSlow() && running[peer] != nil {
				slow[placement.LinkBetween(id, peer)] = true
			}
		}
	}
	return slow
}

// watchSlowLinks updates c.congested with the slow links whose ends have no other. Several slow links are
// the fault of one node, which is marked instead, or of the whole network, where a transfer gains nothing.
func (c *Controller) watchSlowLinks(m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) {
	before := c.congested
	c.congested = nil
	if !c.settings.AvoidSlowNodes {
		return
	}
	slow := slowLinks(runningMembers(m, status))
	count := make(map[shardmap.NodeID]int)
	for link := range slow {
		count[link[0]]++
		count[link[1]]++
	}
	blameless := func(id shardmap.NodeID) bool { return count[id] == 1 && id != c.slow }
	c.congested = make(map[placement.Link]time.Time)
	for link := range slow {
		if blameless(link[0]) && blameless(link[1]) {
			c.congested[link] = cmp.Or(before[link], now)
		}
	}
}

// withOnlyBetter drops the successors that would lead no better than the end of a slow link. Some would
// hand the leadership back at once. A shard has none while it moves, because the copy may be what fills the
// link, and a node gets it only once, because the slowness may follow the leader.
func (c *Controller) withOnlyBetter(m *shardmap.Map, s placement.Led, slow []placement.Link, running map[shardmap.NodeID]*adminv1.NodeSummary) placement.Led {
	better := slices.DeleteFunc(slices.Clone(s.Nodes[1:]), func(id shardmap.NodeID) bool {
		_, tried := c.given[placement.HandOver{Shard: s.Shard, To: id}]
		unfit := m.Cordoned(id) || c.isSlow(id) || running[id].GetDisk().GetSpaceLevel() != diskspace.OK.String()
		return placement.IsEnd(slow, id) || unfit || tried || c.locks.busy(s.Shard)
	})
	s.Nodes = slices.Concat(s.Nodes[:1], better)
	return s
}

// linksOlderThan returns the links that have been watched for some time.
func linksOlderThan(age time.Duration, watched map[placement.Link]time.Time) (links []placement.Link) {
	for link, since := range watched {
		if time.Since(since) >= age {
			links = append(links, link)
		}
	}
	return links
}
