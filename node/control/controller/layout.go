package controller

import (
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/layoutcost"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// This file applies package layoutcost: it advises fewer shards, and chooses the splits for load (ADR 0120).

// minCrossShard is the rate of cross-shard transactions below which their cost does not matter.
const minCrossShard = 10

// advice is the result of the latest sample. Controller.mu guards it.
type advice struct {
	*adminv1.LayoutAdvice // nil if there is none; never modified
	arcs                  []shardmap.Arc
	given                 time.Time
}

// LayoutAdvice returns the advice to use fewer shards, or nil. Only the leader of the system shard has any.
func (c *Controller) LayoutAdvice() *adminv1.LayoutAdvice {
	c.mu.Lock()
	a := c.advice
	c.mu.Unlock()
	if a.LayoutAdvice == nil || c.RunningReshard() != nil {
		return nil
	}
	outdated := time.Since(a.given) > 2*sizeInterval // the control loop may be waiting for the placement lock
	if outdated || !slices.Equal(a.arcs, dataArcs(c.cluster.Map())) {
		return nil
	}
	return a.LayoutAdvice
}

// advise replaces the advice after a sample. There is none while a reshard would be refused.
func (c *Controller) advise(m *shardmap.Map) {
	next := advice{arcs: dataArcs(m), given: time.Now()}
	c.mu.Lock()
	repeated := c.advice.LayoutAdvice != nil
	c.mu.Unlock()
	if c.loads.contents != nil && m.Restoring() == "" {
		cluster := describeCluster(c.loads.contents, c.settings, len(m.Nodes()), m.ReplicationFactor())
		next.LayoutAdvice = c.loads.requests.advice(next.given, cluster, repeated)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advice = next
}

// advice returns nil unless the cross-shard transactions have lasted, and still go on.
func (s requestSamples) advice(now time.Time, cluster layoutcost.Cluster, repeated bool) *adminv1.LayoutAdvice {
	for _, sample := range s {
		if layoutcost.CrossShardRate(sample.requests, cluster.Arcs) < minCrossShard {
			return nil
		}
	}
	pooled := s.pooled(now)
	a, found := layoutcost.Advise(pooled, cluster, repeated)
	if !found {
		return nil
	}
	return &adminv1.LayoutAdvice{
		Shards: uint32(a.Shards), CurrentShards: uint32(len(cluster.Arcs)), Gain: a.Gain,
		CrossShardPerSecond: layoutcost.CrossShardRate(pooled, cluster.Arcs),
		RemainingPerSecond:  layoutcost.CrossShardRate(pooled, shardmap.Arcs(a.Shards)),
		PutRatio:            a.PutRatio, GetRatio: a.GetRatio, IdleNodes: uint32(a.IdleNodes),
	}
}

// splitsForLoad returns the splits of those busy shards that would gain, by their slot ranges.
func (p *policy) splitsForLoad() map[shardmap.Arc]change {
	rates := p.loads.dueForLoad(p.cfg, p.members)
	if len(rates) == 0 || p.loads.contents == nil {
		return nil
	}
	cluster := describeCluster(p.loads.contents, p.cfg, p.members, p.view.Factor)
	var busy []shardmap.Arc
	records := make(map[shardmap.Arc]shardmap.Record)
	for _, s := range p.shards {
		if rates[s.Shard] > 0 && p.changeable(s.Shard) {
			busy = append(busy, s.Arc)
			records[s.Arc] = s.Record
		}
		if p.loads.recent[s.Shard].applyBound >= lasting {
			cluster.ApplyBound = append(cluster.ApplyBound, s.Arc)
		}
	}
	splits := make(map[shardmap.Arc]change)
	for _, s := range layoutcost.Splits(p.loads.requests.pooled(time.Now()), cluster, busy) {
		rec := records[s.Arc]
		splits[s.Arc] = change{
			kind: kindSplit, left: rec, at: s.At,
			why: fmt.Sprintf("the original shard served %.0f keys per second, and the halves should allow %.1f times that", rates[rec.Shard], s.Gain),
		}
	}
	return splits
}

// describeCluster allows only merges that leave room for twice the data and tables, because a faster
// cluster fills them sooner, and would be split again.
func describeCluster(shards []placement.Contents, cfg Settings, nodes, factor int) layoutcost.Cluster {
	cluster := layoutcost.Cluster{Nodes: nodes, Factor: factor}
	var grown []placement.Contents
	for _, s := range shards {
		cluster.Arcs = append(cluster.Arcs, s.Arc)
		grown = append(grown, placement.Contents{
			Arc: s.Arc, Bytes: excessShare * s.Bytes, Ephemeral: excessShare * s.Ephemeral, Requests: excessShare * s.Requests,
		})
	}
	cluster.Fewest = func(atLeast int) int { return placement.FewestShards(grown, atLeast, uint64(cfg.SplitBytes)) }
	return cluster
}
