package controller

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// evenFor is how long leaders must be unbalanced before a leadership is transferred, because a node
// that has just returned may fail again.
const evenFor = 30 * time.Second

// givenFor is the minimum time between two transfers of a shard's leadership to the same node. A node
// that loses the leadership again may be too slow to keep it.
const givenFor = 10 * time.Minute

// evenLeaders transfers leaderships when the number of leaders, or their load, is unbalanced across
// nodes.
func (c *Controller) evenLeaders(ctx context.Context, status *adminv1.ClusterStatusResponse) error {
	due := c.unevenLeaders(status)
	switch {
	case !c.cfg.Balance || len(due) == 0 || divergenceWait(status) != "":
		c.uneven = time.Time{}
		return nil
	case c.uneven.IsZero():
		c.uneven = time.Now()
		return nil
	case time.Since(c.uneven) < evenFor:
		return nil
	}
	for _, h := range due {
		c.log.Info("transferring leadership to rebalance leaders", "shard", h.Shard, "from", h.From, "to", h.To)
		c.given[placement.HandOver{Shard: h.Shard, To: h.To}] = time.Now()
		if err := c.shards.TransferLeader(ctx, h.From, h.Shard, h.To); err != nil {
			return err
		}
	}
	return nil
}

// unevenLeaders returns the next leadership transfers, or none while a member or a shard is
// unhealthy. A node whose disk is full or stalled receives no leaderships, and gives up its own
// without the controller.
func (c *Controller) unevenLeaders(status *adminv1.ClusterStatusResponse) []placement.HandOver {
	var fit []shardmap.NodeID
	for _, s := range status.GetNodes() {
		id := shardmap.NodeID(s.GetNode().GetId())
		member := slices.ContainsFunc(c.view.Nodes, func(n placement.Node) bool { return n.ID == id })
		switch {
		case !member: // known only from gossip
		case !s.GetReachable() || s.GetPhase() != PhaseServing:
			return nil
		case !s.GetDisk().GetHangs() && s.GetDisk().GetSpaceLevel() == diskspace.OK.String():
			fit = append(fit, id)
		}
	}
	var shards []placement.Led
	weights := c.loads.leaders()
	for _, s := range status.GetShards() {
		if !s.GetReady() {
			return nil
		}
		led := placement.Led{Shard: shardmap.ShardID(s.GetRecord().GetShard()), Nodes: []shardmap.NodeID{shardmap.NodeID(s.GetLeaderNode())}}
		led.Weight = weights[led.Shard]
		for _, r := range s.GetRecord().GetReplicas() {
			if id := shardmap.NodeID(r.GetNodeId()); id != led.Nodes[0] && slices.Contains(fit, id) && !lags(s, id) {
				led.Nodes = append(led.Nodes, id)
			}
		}
		if slices.Contains(fit, led.Nodes[0]) {
			shards = append(shards, led)
		}
	}
	return placement.Leaders(fit, shards, func(h placement.HandOver) bool {
		return time.Since(c.given[placement.HandOver{Shard: h.Shard, To: h.To}]) < givenFor
	})
}

// lags reports whether a node says that its replica has not caught up. Writes would pause while a
// transfer waited for it.
func lags(s *adminv1.ShardSummary, node shardmap.NodeID) bool {
	return slices.ContainsFunc(s.GetReplicas(), func(r *adminv1.ReplicaStatus) bool {
		return r.GetNodeId() == string(node) && r.CaughtUp != nil && !r.GetCaughtUp()
	})
}
