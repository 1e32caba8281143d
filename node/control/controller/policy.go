package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// mergeShare is the factor by which two neighbors together must be below --split-bytes and
	// --split-load to be merged in a cluster with few shards. The merged shard must then grow
	// severalfold before it is split again.
	mergeShare = 4
	// excessShare is that factor in a cluster with more shards than its nodes call for.
	excessShare = 2
	// largestMerged is the largest shard that such a cluster merges, as a fraction of one node's share.
	largestMerged = 0.75
)

// change is a split of left, or a merge of right into it.
type change struct {
	kind        kind
	left, right shardmap.Record
	at          shardmap.Slot // of a split; 0 for the middle of the data
	why         string        // for the plan, the event log and the status

	then    []shardmap.Slot // further splits of left, below at and in ascending order
	reshard bool            // an operator has asked for it
	forLoad bool
	repeats bool // of a split for load: merges have undone any earlier ones, at least in part
}

// policy applies the settings, the operators' decisions and the rules of package placement to what
// one pass has observed (docs/design/sharding.md). It changes nothing.
type policy struct {
	cfg    Settings
	loads  *loads
	intent catalog.ShardIntent
	view   placement.View
	shards []placement.Sized // the data shards in slot order

	complete bool // every slot has a shard

	// Splits count only the nodes that can take replicas now, and merges count all members. A node
	// that restarts or drains therefore causes neither.
	open, members int
	follows       bool // shards are split for the sake of the nodes
	few           bool // shards are merged back to the number that operators chose
	merging       bool // those merges have begun since the last split for load

	whole     map[shardmap.ShardID]bool // all replicas run, and none is moving
	condition map[shardmap.NodeID]placement.Condition
}

func newPolicy(cfg Settings, l *loads, intent catalog.ShardIntent, m *shardmap.Map, status *adminv1.ClusterStatusResponse, view placement.View) *policy {
	p := &policy{
		cfg: cfg, loads: l, intent: intent, view: view, members: len(m.Nodes()), complete: m.Complete(),
		whole: make(map[shardmap.ShardID]bool), condition: make(map[shardmap.NodeID]placement.Condition),
	}
	for _, n := range view.Nodes {
		if p.condition[n.ID] = n.Condition; n.Condition == placement.Open {
			p.open++
		}
	}
	for _, rec := range m.Records() {
		if rec.Shard != shardmap.SystemShard {
			p.shards = append(p.shards, placement.Sized{Record: rec, Share: l.data.share(rec.Arc, littleData)})
		}
	}
	for _, s := range status.GetShards() {
		rec, _ := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		p.whole[rec.Shard] = len(rec.Replicas) == view.Factor && !hasDiverged(s) &&
			!slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Role != shardmap.Voter || !Runs(s, uint64(r.ID)) })
	}
	p.follows = cfg.Balance && cfg.SplitBytes > 0 && p.open > p.heldUpTo()
	p.few = intent.Few && !p.follows
	return p
}

// heldUpTo returns the number of nodes up to which no shard is split for their sake. A cluster that is
// meant to have one shard may have one more, because a node joins before the one it replaces leaves.
func (p *policy) heldUpTo() int {
	single := len(p.shards) == 1 || p.intent.Few && p.intent.Formed == 1
	if single && p.intent.HeldUpTo > 0 {
		return p.intent.HeldUpTo + 1
	}
	return p.intent.HeldUpTo
}

// changeable reports whether a shard can be split or merged now.
func (p *policy) changeable(shard shardmap.ShardID) bool {
	return p.whole[shard] && !p.view.Later[shard]
}

func (p *policy) splitsForNodes() []change {
	if !p.follows {
		return nil
	}
	return p.halve(placement.SplitsForNodes(p.shards, p.open),
		fmt.Sprintf("%d nodes need at least %d shards", p.open, placement.FewestPerNode*p.open))
}

func (p *policy) splitsForBalance(led []placement.Led) []change {
	if !p.follows {
		return nil
	}
	// LC3: the leaders are uneven only because they make room for a busy shard.
	if p.loads.skewed(p.shards) && placement.EvenBySize(p.shards, p.open) {
		return nil
	}
	return p.halve(placement.SplitsForBalance(p.view, p.shards, led), "the shards were too coarse to balance the nodes")
}

func (p *policy) halve(shards []placement.Sized, why string) (splits []change) {
	for _, s := range shards {
		split := change{kind: kindSplit, left: s.Record, why: why}
		if p.loads.data.total < littleData { // the shards are weighed by their slots
			split.at = s.Arc.From + shardmap.Slot(s.Arc.Len()/2)
		}
		splits = append(splits, split)
	}
	return splits
}

// splitsForLimits returns the splits of shards that are too large or too busy, the largest first.
func (p *policy) splitsForLimits(points splitPoints) (splits []change) {
	var forLoad map[shardmap.Arc]change
	if points != nil { // the load has just been sampled
		forLoad = p.splitsForLoad()
	}
	for _, s := range p.shards {
		switch point := points[s.Shard]; {
		case tooLarge(s.Record, point, uint64(p.cfg.SplitBytes)):
			splits = append(splits, change{kind: kindSplit, left: s.Record, why: fmt.Sprintf("the original shard had %d MiB", point.GetBytes()>>20)})
		case forLoad[s.Arc].kind == kindSplit:
			splits = append(splits, forLoad[s.Arc])
		}
	}
	slices.SortStableFunc(splits, func(a, b change) int {
		return cmp.Compare(points[b.left.Shard].GetBytes(), points[a.left.Shard].GetBytes())
	})
	return splits
}

// tooLarge reports whether a shard is above the limit and a split would make it smaller. A split does
// not help if nearly all of the data is in one slot.
func tooLarge(rec shardmap.Record, point *peerv1.PrepareSplitResponse, limit uint64) bool {
	bytes, before := point.GetBytes(), point.GetBefore()
	return limit > 0 && bytes > limit && rec.Arc.Len() > 1 && min(before, bytes-before) >= bytes/8
}

// excess returns by how many shards the cluster is above what its nodes call for.
func (p *policy) excess() int {
	if p.cfg.SplitBytes == 0 {
		return 0
	}
	return len(p.shards) - max(p.intent.Formed, placement.MostPerNode*p.members) - p.intent.Added
}

// mergeExcess returns the next merge of a cluster that has more shards than its nodes call for.
func (p *policy) mergeExcess(apart map[shardmap.ShardID]time.Time) []change {
	if p.excess() <= 0 {
		return nil
	}
	return p.nextMerge(apart, p.belowLimits, fmt.Sprintf("%d nodes need at most %d shards", p.members, len(p.shards)-p.excess()))
}

// mergeBack returns the next merge that undoes a split for size or load in a cluster with few shards.
func (p *policy) mergeBack(apart map[shardmap.ShardID]time.Time) []change {
	if p.cfg.SplitBytes == 0 || !p.few || len(p.shards) <= p.intent.Formed+p.intent.Added {
		return nil
	}
	if p.prefersOneShard() { // which implies that the data fits
		return p.nextMerge(apart, func(_, _ placement.Sized) bool { return true }, "the transactions will be much cheaper in one shard")
	}
	return p.nextMerge(apart, p.smallAndCalm, "both were small and had little load")
}

// nextMerge returns at most one merge, and none of a shard in apart with its right neighbor.
func (p *policy) nextMerge(apart map[shardmap.ShardID]time.Time, fits func(left, right placement.Sized) bool, why string) []change {
	left, right, found := placement.NextMerge(p.shards, func(left, right placement.Sized) bool {
		return apart[left.Shard].IsZero() && p.mergeable(left.Record) && p.mergeable(right.Record) &&
			p.loads.tables.fitTogether(left.Shard, right.Shard) && fits(left, right)
	})
	if !found {
		return nil
	}
	return []change{{kind: kindMerge, left: left.Record, right: right.Record, why: why}}
}

// mergeable reports whether a shard's size is known and its nodes can take its neighbor's replicas.
func (p *policy) mergeable(rec shardmap.Record) bool {
	_, known := p.loads.size(rec)
	return known && p.changeable(rec.Shard) &&
		!slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return p.condition[r.Node] != placement.Open })
}

func (p *policy) smallAndCalm(left, right placement.Sized) bool {
	limit := uint64(p.cfg.SplitBytes)
	return p.loads.bytes[left.Shard]+p.loads.bytes[right.Shard] <= limit/mergeShare &&
		p.loads.calm(left.Shard, p.cfg.SplitLoad) && p.loads.calm(right.Shard, p.cfg.SplitLoad)
}

// belowLimits reports whether the merged shard would be far from every reason to split it.
func (p *policy) belowLimits(left, right placement.Sized) bool {
	busy := max(float64(p.cfg.SplitLoad), unfair*p.loads.keys.total/float64(p.members))
	return p.loads.bytes[left.Shard]+p.loads.bytes[right.Shard] <= uint64(p.cfg.SplitBytes)/excessShare &&
		left.Share+right.Share <= largestMerged/float64(p.members) &&
		(p.cfg.SplitLoad == 0 || p.loads.rate(left.Record)+p.loads.rate(right.Record) <= busy/excessShare)
}
