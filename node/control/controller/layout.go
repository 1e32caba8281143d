package controller

import (
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/layoutcost"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides when a split pays, and when it has ceased to (docs/design/sharding.md).

const (
	// loadPerCore is the default of split-load for each core. A core serves several times as many small
	// requests, so a node that is busy below this rate is busy with something else.
	loadPerCore = 1000
	// diskShare is the part of the smallest disk that a cluster's only shard may take by default. A
	// snapshot is staged beside the old copy, and compactions need room too.
	diskShare = 5
)

// fitted returns the settings with the limits that auto means for this cluster.
func (s Settings) fitted(m *shardmap.Map, status *adminv1.ClusterStatusResponse) Settings {
	var smallestDisk uint64
	for _, n := range status.GetNodes() {
		if cores := coresOf(n); cores > 0 && s.DefaultSplitLoad {
			s.SplitLoad = min(s.SplitLoad, max(1, int(loadPerCore*cores)))
		}
		if disk := n.GetDisk().GetTotalBytes(); disk > 0 && (smallestDisk == 0 || disk < smallestDisk) {
			smallestDisk = disk
		}
	}
	// The halves would be on the same nodes, so a split would only make transactions dearer.
	if s.DefaultSplitBytes && len(dataArcs(m)) == 1 {
		s.SplitBytes = max(s.SplitBytes, int64(smallestDisk/diskShare))
	}
	return s
}

// splitsForLoad returns the splits of those busy shards that would gain, by their slot ranges.
func (p *policy) splitsForLoad() map[shardmap.Arc]change {
	rates := p.loads.dueForLoad(p.cfg, p.members)
	if len(rates) == 0 || !p.complete {
		return nil
	}
	cluster := p.describeCluster()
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
	// The merges may have stopped short of the first layout, because the data would not fit.
	undone := p.merging || len(p.shards) <= p.intent.Formed+p.intent.Added
	splits := make(map[shardmap.Arc]change)
	for _, s := range layoutcost.Splits(p.loads.requests.pooled(time.Now()), cluster, busy) {
		rec, last := records[s.Arc], len(s.At)-1
		splits[s.Arc] = change{
			kind: kindSplit, left: rec, at: s.At[last], then: s.At[:last], forLoad: true,
			repeats: undone && len(splits) == 0,
			why: fmt.Sprintf("the original shard served %.0f keys per second, and %d shards should allow %.1f times that",
				rates[rec.Shard], len(s.At)+1, s.Gain),
		}
	}
	return splits
}

// prefersOneShard reports whether the cluster should return to its one shard although it has load.
func (p *policy) prefersOneShard() bool {
	return p.complete && layoutcost.PrefersOneShard(p.loads.requests.pooled(time.Now()), p.describeCluster(), p.merging)
}

func (p *policy) describeCluster() layoutcost.Cluster {
	cluster := layoutcost.Cluster{Nodes: p.members, Factor: p.view.Factor}
	var bytes uint64
	for _, s := range p.shards {
		cluster.Arcs = append(cluster.Arcs, s.Arc)
		bytes += p.loads.bytes[s.Shard]
	}
	cluster.MayBeWhole = p.few && p.intent.Formed+p.intent.Added == 1 && bytes <= uint64(p.cfg.SplitBytes)/mergeShare
	return cluster
}
