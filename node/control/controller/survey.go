package controller

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// survey returns the planner's view of the cluster, the nodes that are declared dead, and a
// description of what the plan is waiting for.
func (c *Controller) survey(m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) (v placement.View, lost []shardmap.NodeID, waits string) {
	v = placement.View{
		Factor: m.ReplicationFactor(), Records: m.Records(), Even: c.settings.Balance, Weight: c.loads.replicas(m), Bytes: c.loads.bytes,
		Lost: make(map[shardmap.ReplicaID]bool), Later: make(map[shardmap.ShardID]bool), Paused: make(map[shardmap.ShardID]bool),
		Senders: make(map[shardmap.ShardID][]shardmap.NodeID),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	lost, why := c.surveyNodes(&v, m, status, now)
	why = append(why, c.surveyShards(&v, m, status, now)...)
	c.surveyLearners(&v, m, status, now)
	if wait := divergenceWait(status); wait != "" {
		v.Even, why = false, append(why, wait)
	}
	if v.Even && len(c.broken) > 0 { // a move could take away the only replica that all nodes reach
		v.Even, why = false, append(why, "a link between two nodes is broken, so replicas are not rebalanced")
	}
	return v, lost, strings.Join(why, "; ")
}

func (c *Controller) surveyNodes(v *placement.View, m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) (lost []shardmap.NodeID, why []string) {
	maps.DeleteFunc(c.silent, func(id shardmap.NodeID, _ time.Time) bool {
		_, member := m.Node(id)
		return !member // if it returns, it must not be declared dead immediately
	})
	maps.DeleteFunc(c.lost, func(id shardmap.NodeID, _ bool) bool { return c.silent[id].IsZero() })
	for _, s := range status.GetNodes() {
		node, member := m.Node(shardmap.NodeID(s.GetNode().GetId()))
		if !member {
			continue
		}
		if (s.GetReachable() || s.GetAlive()) && !c.cutOff[node.ID] {
			delete(c.silent, node.ID)
			delete(c.lost, node.ID)
		} else if c.silent[node.ID].IsZero() {
			c.silent[node.ID] = now
		}
		v.Nodes = append(v.Nodes, placement.Node{
			ID: node.ID, Zone: node.Zone, Condition: c.condition(node, s, now), Away: !s.GetReachable(), Room: room(s),
		})
		limit, repairs := c.silenceLimit(s)
		switch since, silent := c.silent[node.ID]; {
		case node.Cordoned() && !node.Draining:
			why = append(why, cordonWait(node, s.GetReachable()))
		case s.GetReachable() && !silent, node.Cordoned():
		case !silent:
			why = append(why, node.Name+" is unreachable, so its shards are not rebalanced")
		case node.Draining && (!repairs || now.Sub(since) < limit): // its replicas are already being replaced
		case !repairs:
			why = append(why, node.Name+" is unreachable, and automatic repair is disabled (--repair-after 0s)")
		case now.Sub(since) < limit:
			why = append(why, fmt.Sprintf("%s is unreachable and will be declared dead in %v", node.Name, (limit-now.Sub(since)).Round(time.Second)))
		default:
			lost = append(lost, node.ID)
		}
	}
	return lost, why
}

func (c *Controller) surveyShards(v *placement.View, m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) (why []string) {
	present := make(map[shardmap.NodeID]bool, len(v.Nodes))
	for _, n := range v.Nodes {
		present[n.ID] = !n.Away
	}
	for _, rec := range v.Records {
		v.Later[rec.Shard] = true // the status may be older than the map
		v.Paused[rec.Shard] = slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return !present[r.Node] })
	}
	maps.DeleteFunc(c.later, func(_ shardmap.ShardID, until time.Time) bool { return !now.Before(until) })
	for _, s := range status.GetShards() {
		shard := shardmap.ShardID(s.GetRecord().GetShard())
		rec, _ := m.Shard(shard)
		_, postponed := c.later[shard]
		v.Later[shard] = !s.GetReady() || postponed || c.locks.busy(shard)
		if s.GetReady() {
			v.Senders[shard] = senders(s, rec)
		} else {
			why = append(why, fmt.Sprintf("shard %d has no leader", shard))
		}
		surplus := len(rec.Replicas) > v.Factor // one must go even if repair is disabled
		for _, r := range s.GetReplicas() {
			if r.GetState() == StateQuarantined && !r.GetDiverged() && (c.settings.RepairAfter > 0 || surplus) {
				v.Lost[shardmap.ReplicaID(r.GetReplica())] = true
			}
		}
	}
	return why
}

// surveyLearners gives up the learners that stay out of reach although their nodes are not dead. A shard
// has only one learner, so each would block its repair.
func (c *Controller) surveyLearners(v *placement.View, m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) {
	serving := make(map[shardmap.NodeID]bool)
	for _, s := range status.GetNodes() {
		serving[shardmap.NodeID(s.GetNode().GetId())] = s.GetReachable() && s.GetPhase() == PhaseServing
	}
	for _, rec := range v.Records {
		if learner, found := learnerBeside(rec, ""); found {
			c.targets.observe(learnerLink{shard: rec.Shard, learner: learner.ID}, serving[learner.Node], now)
		}
	}
	for _, learner := range c.targets.unreachable(m) {
		v.Lost[learner] = true
	}
}

// senders returns the nodes that may send a shard's data: its leader, and the voters that have caught
// up. If the replicas differ, a move chooses a leader that can be trusted, and only that one sends.
func senders(s *adminv1.ShardSummary, rec shardmap.Record) []shardmap.NodeID {
	nodes := []shardmap.NodeID{shardmap.NodeID(s.GetLeaderNode())}
	if hasDiverged(s) {
		return nodes
	}
	for _, r := range rec.Replicas {
		if r.Node != nodes[0] && r.Role == shardmap.Voter && Runs(s, uint64(r.ID)) && !lags(s, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// unfitAfter is how long a node may be unreachable before moves to it are abandoned.
const unfitAfter = time.Minute

func (c *Controller) condition(node shardmap.Node, s *adminv1.NodeSummary, now time.Time) placement.Condition {
	limit, repairs := c.silenceLimit(s)
	since, silent := c.silent[node.ID]
	switch {
	case node.Cordoned() && !node.Draining:
		return placement.Unfit
	case node.Draining, silent && repairs && now.Sub(since) >= limit:
		return placement.Leaving
	case silent && now.Sub(since) >= unfitAfter, s.GetDisk().GetHangs(), s.GetReachable() && s.GetDisk().GetSpaceLevel() != diskspace.OK.String():
		return placement.Unfit
	case !s.GetReachable(), s.GetPhase() != PhaseServing, c.targets.avoids(node.ID, now):
		return placement.Closed
	}
	return placement.Open
}

// room returns the free space above a node's threshold for low space, or no limit if it is unknown.
func room(s *adminv1.NodeSummary) uint64 {
	disk := s.GetDisk()
	if disk.GetTotalBytes() == 0 {
		return math.MaxUint64
	}
	return disk.GetFreeBytes() - min(disk.GetFreeBytes(), disk.GetLowBytes())
}

// silenceLimit returns how long a node may be unreachable before its replicas are replaced, and
// whether automatic repair is enabled.
func (c *Controller) silenceLimit(s *adminv1.NodeSummary) (limit time.Duration, repairs bool) {
	limit = c.settings.RepairAfter
	if s.GetUnreachableReason() == adminv1.LinkReason_LINK_REASON_OTHER_NODE {
		limit = min(limit, replacedAfter)
	}
	return limit, limit > 0
}

func (c *Controller) noteLost(ctx context.Context, system catalog.Catalog, lost []shardmap.NodeID) {
	for _, id := range lost {
		if !c.lost[id] {
			c.lost[id] = true
			c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventLost, Node: string(id)})
		}
	}
}
