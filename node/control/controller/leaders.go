package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// evenFor is how long leaders must be unbalanced before a leadership is transferred, because a node
// that has just returned may fail again.
const evenFor = 30 * time.Second

// givenFor is the minimum time between two transfers of a shard's leadership to the same node. A node
// that loses the leadership again may be too slow to keep it.
const givenFor = 10 * time.Minute

// evenLeaders starts the transfers that balance the load and the number of leaders across nodes.
func (c *Controller) evenLeaders(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse, view placement.View) {
	if c.locks.count(kindTransfer) > 0 {
		return
	}
	maps.DeleteFunc(c.given, func(_ placement.HandOver, at time.Time) bool { return time.Since(at) >= givenFor })
	var due []placement.HandOver
	// Rebalancing would move leaders back to a broken or slow link.
	if c.settings.Balance && len(c.broken)+len(c.congested) == 0 && divergenceWait(status) == "" {
		nodes, led, _ := c.leadership(m, status, view)
		due = placement.Leaders(nodes, led)
		if len(nodes) > c.leading { // one has just returned or joined
			c.uneven = time.Time{}
		}
		c.leading = len(nodes)
	}
	if waited := since(&c.uneven, len(due) > 0); len(due) == 0 || waited < evenFor && !c.justSplitForLoad() {
		return
	}
	var shards []shardmap.ShardID
	for _, h := range due {
		shards = append(shards, h.Shard)
	}
	if !c.start(ctx, kindTransfer, func(ctx context.Context) error { c.transferLeaders(ctx, due, "to rebalance leaders"); return nil }, shards...) {
		return
	}
	for _, h := range due {
		c.noteTransfer(h)
	}
}

// noteTransfer keeps a transfer from being repeated soon.
func (c *Controller) noteTransfer(h placement.HandOver) {
	c.given[placement.HandOver{Shard: h.Shard, To: h.To}] = time.Now()
	delete(c.given, placement.HandOver{Shard: h.Shard, To: h.From}) // it did not lose the leadership
}

func (c *Controller) transferLeaders(ctx context.Context, due []placement.HandOver, why string) {
	systemLast(due, func(h placement.HandOver) {
		c.log.Info("transferring leadership "+why, "shard", h.Shard, "from", h.From, "to", h.To)
		if err := c.shards.TransferLeader(ctx, h.From, h.Shard, h.To); err != nil && ctx.Err() == nil {
			c.log.Warn("could not transfer a leadership", "shard", h.Shard, "to", h.To, "error", err)
		}
	})
}

// systemLast makes the transfers concurrently. That of the system shard comes last, because it
// ends the others.
func systemLast(due []placement.HandOver, transfer func(placement.HandOver)) {
	isSystem := func(h placement.HandOver) bool { return h.Shard == shardmap.SystemShard }
	others := slices.DeleteFunc(slices.Clone(due), isSystem)
	fanout.Each(askAtOnce, others, func(_ int, h placement.HandOver) { transfer(h) })
	if i := slices.IndexFunc(due, isSystem); i >= 0 {
		transfer(due[i])
	}
}

// leadership returns the nodes that can lead, and their shards with the voters that could take them
// over now. free reports that this is every voter of every shard. A node whose disk is full or stalled
// receives no leaderships, and gives up its own without the controller.
func (c *Controller) leadership(m *shardmap.Map, status *adminv1.ClusterStatusResponse, view placement.View) (nodes []shardmap.NodeID, shards []placement.Led, free bool) {
	serving, fit := make(map[shardmap.NodeID]bool), make(map[shardmap.NodeID]bool)
	for _, s := range status.GetNodes() {
		id := shardmap.NodeID(s.GetNode().GetId())
		serving[id] = s.GetReachable() && s.GetPhase() == PhaseServing
		fit[id] = serving[id] && !m.Cordoned(id) && id != c.slow && !s.GetDisk().GetHangs() && s.GetDisk().GetSpaceLevel() == diskspace.OK.String()
	}
	// A new controller would have to start its timers and estimates again.
	keepSystem := time.Since(c.timers.merged) < excessFor || c.repairPending(m) ||
		c.locks.count(kindMove)+c.locks.count(kindSplit)+c.locks.count(kindMerge) > 0
	free = len(status.GetShards()) == len(m.Records())
	for _, s := range status.GetShards() {
		rec, exists := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		leader := shardmap.NodeID(s.GetLeaderNode())
		if !exists || !s.GetReady() || !fit[leader] {
			free = false
			continue
		}
		stays := view.Later[rec.Shard] || c.locks.busy(rec.Shard) || rec.Shard == shardmap.SystemShard && keepSystem ||
			slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return !serving[r.Node] })
		led := placement.Led{Shard: rec.Shard, Nodes: []shardmap.NodeID{leader}, Weight: c.loads.leader(rec)}
		for _, r := range rec.Replicas {
			if fit[r.Node] {
				nodes = append(nodes, r.Node)
			}
			_, tried := c.given[placement.HandOver{Shard: rec.Shard, To: r.Node}]
			if r.Node != leader && r.Role == shardmap.Voter && fit[r.Node] && !stays && !tried && !lags(s, r.Node) {
				led.Nodes = append(led.Nodes, r.Node)
			}
		}
		free = free && len(led.Nodes) == len(rec.Replicas)
		nodes, shards = append(nodes, leader), append(shards, led)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), shards, free
}

// repairPending reports whether a replica is on a node whose time until its replacement is running or over.
func (c *Controller) repairPending(m *shardmap.Map) bool {
	for id := range c.silent {
		if slices.ContainsFunc(m.Records(), func(rec shardmap.Record) bool { return holdsAny(rec, id) }) {
			return true
		}
	}
	return false
}

// lags reports whether a node says that its replica has not caught up. Writes would pause while a
// transfer waited for it.
func lags(s *adminv1.ShardSummary, node shardmap.NodeID) bool {
	return slices.ContainsFunc(s.GetReplicas(), func(r *adminv1.ReplicaStatus) bool {
		return r.GetNodeId() == string(node) && !r.GetCaughtUp()
	})
}
