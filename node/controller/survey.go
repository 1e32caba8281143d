package controller

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// survey returns the planner's view of the cluster, the nodes that are declared dead, and a
// description of what the plan is waiting for.
func (c *Controller) survey(m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) (v placement.View, lost []shardmap.NodeID, waits string) {
	v = placement.View{
		Factor: m.ReplicationFactor(), Records: m.Records(), Even: c.cfg.Balance,
		Lost: make(map[shardmap.ReplicaID]bool), Later: make(map[shardmap.ShardID]bool), Weight: c.loads.replicas(),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.silent, func(id shardmap.NodeID, _ time.Time) bool {
		_, member := m.Node(id)
		return !member // if it returns, it must not be declared dead immediately
	})
	var why []string
	for _, s := range status.GetNodes() {
		node, member := m.Node(shardmap.NodeID(s.GetNode().GetId()))
		if !member {
			continue
		}
		if s.GetReachable() || s.GetAlive() {
			delete(c.silent, node.ID)
			delete(c.lost, node.ID)
		} else if c.silent[node.ID].IsZero() {
			c.silent[node.ID] = now
		}
		at := placement.Node{ID: node.ID, Zone: node.Zone, Condition: c.condition(node, s, now)}
		if !s.GetReachable() {
			v.Even = false // it may return with all its replicas, or its shards may need repair first
		}
		if since, silent := c.silent[node.ID]; silent {
			if limit, repairs := c.silenceLimit(s); !repairs {
				why = append(why, node.Name+" is unreachable, and automatic repair is disabled (--repair-after 0s)")
			} else if left := limit - now.Sub(since); left > 0 {
				why = append(why, fmt.Sprintf("%s is unreachable and will be declared dead in %v", node.Name, left.Round(time.Second)))
			} else {
				lost = append(lost, node.ID)
			}
		}
		v.Nodes = append(v.Nodes, at)
	}
	for _, s := range status.GetShards() {
		shard := shardmap.ShardID(s.GetRecord().GetShard())
		v.Later[shard] = !s.GetReady() || now.Before(c.later[shard]) || c.locks.busy(shard)
		if !s.GetReady() {
			why = append(why, fmt.Sprintf("shard %d has no leader", shard))
		}
		rec, _ := m.Shard(shard)
		surplus := len(rec.Replicas) > v.Factor // one must go even if repair is disabled
		for _, r := range s.GetReplicas() {
			if r.GetState() == StateQuarantined && !r.GetDiverged() && (c.cfg.RepairAfter > 0 || surplus) {
				v.Lost[shardmap.ReplicaID(r.GetReplica())] = true
			}
		}
	}
	if wait := divergenceWait(status); wait != "" {
		v.Even, why = false, append(why, wait)
	}
	return v, lost, strings.Join(why, "; ")
}

// unfitAfter is how long a node may be unreachable before moves to it are abandoned.
const unfitAfter = time.Minute

func (c *Controller) condition(node shardmap.Node, s *adminv1.NodeSummary, now time.Time) placement.Condition {
	limit, repairs := c.silenceLimit(s)
	since, silent := c.silent[node.ID]
	switch {
	case node.Draining, silent && repairs && now.Sub(since) >= limit:
		return placement.Leaving
	case silent && now.Sub(since) >= unfitAfter, s.GetDisk().GetHangs(), s.GetReachable() && s.GetDisk().GetSpaceLevel() != diskspace.OK.String():
		return placement.Unfit
	case !s.GetReachable(), s.GetPhase() != PhaseServing, now.Before(c.avoid[node.ID]):
		return placement.Closed
	}
	return placement.Open
}

// silenceLimit returns how long a node may be unreachable before its replicas are replaced, and
// whether automatic repair is enabled.
func (c *Controller) silenceLimit(s *adminv1.NodeSummary) (limit time.Duration, repairs bool) {
	limit = c.cfg.RepairAfter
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
