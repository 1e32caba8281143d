package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// resize starts to split a shard that is too large or too busy, or to merge two small ones, and
// reports whether it did.
func (c *Controller) resize(ctx context.Context, system catalog.Catalog, sizes []shardSize, status *adminv1.ClusterStatusResponse) (started bool, err error) {
	rec, at, why := c.nextSplit(ctx, sizes, status)
	if why == "" {
		return c.mergeSmall(ctx, system, sizes)
	}
	return c.start(ctx, kindSplit, func(ctx context.Context) error {
		_, _, err := c.splitShard(ctx, system, rec.Shard, at, rec.ArcEpoch, "; the original shard "+why)
		return err
	}, rec.Shard), nil
}

// nextSplit returns the shard to split, the slot to split it at, and the reason. why is empty if no
// shard needs a split.
func (c *Controller) nextSplit(ctx context.Context, sizes []shardSize, status *adminv1.ClusterStatusResponse) (rec shardmap.Record, at shardmap.Slot, why string) {
	if large, found := tooLarge(sizes, uint64(c.cfg.SplitBytes)); found && c.cfg.SplitBytes > 0 {
		return large.record, 0, fmt.Sprintf("had %d MiB", large.bytes>>20)
	}
	m := c.cluster.Map()
	busy := c.loads.tooBusy(c.cfg.SplitLoad, len(m.Nodes()))
	for _, s := range status.GetShards() {
		rec, _ := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		rate, found := busy[rec.Shard]
		if !found {
			continue
		}
		// A leader that does not respond is asked again at the next check.
		if resp, err := c.shards.PrepareSplit(ctx, shardmap.NodeID(s.GetLeaderNode()), rec.Shard, false); err == nil && resp.GetLoadMiddle() != 0 {
			return rec, shardmap.Slot(resp.GetLoadMiddle()), fmt.Sprintf("served %.0f keys per second", rate)
		}
	}
	return rec, 0, ""
}

// shardSize is the size of a shard's data on one node's disk, and how much of it lies before the slot
// at which the shard would be split.
type shardSize struct {
	record        shardmap.Record
	bytes, before uint64
}

// tooLarge returns the largest shard above the limit that a split would make smaller. A split does
// not help if nearly all of the data is in one slot.
func tooLarge(sizes []shardSize, limit uint64) (largest shardSize, found bool) {
	for _, s := range sizes {
		if s.bytes > max(limit, largest.bytes) && s.record.Arc.Len() > 1 && min(s.before, s.bytes-s.before) >= s.bytes/8 {
			largest, found = s, true
		}
	}
	return largest, found
}

// shardSizes returns the size of every data shard for which a replica responds, in slot order.
func (c *Controller) shardSizes(ctx context.Context) (sizes []shardSize) {
	for _, rec := range c.cluster.Map().Records() {
		if rec.Shard == shardmap.SystemShard {
			continue
		}
		for _, r := range rec.Replicas {
			resp, err := c.shards.PrepareSplit(ctx, r.Node, rec.Shard, false)
			if err == nil {
				sizes = append(sizes, shardSize{rec, resp.GetBytes(), resp.GetBefore()})
				break
			}
		}
	}
	return sizes
}

// mergeShare is the factor by which two neighbors together must be below --split-bytes and
// --split-load to be merged automatically. The merged shard must then grow severalfold before it is
// split again.
const mergeShare = 4

// apartFor is how long a shard is excluded from automatic merges after a merge with its neighbor was
// refused.
const apartFor = time.Hour

// tooSmall returns the smallest pair of neighbors that would still be small after a merge.
func tooSmall(sizes []shardSize, limit uint64) (left, right shardSize, found bool) {
	for i := range sizes[:max(0, len(sizes)-1)] {
		a, b := sizes[i], sizes[i+1]
		sum := a.bytes + b.bytes
		if sum > limit/mergeShare || a.record.Arc.To != b.record.Arc.From || found && sum >= left.bytes+right.bytes {
			continue
		}
		left, right, found = a, b, true
	}
	return left, right, found
}

// mergeSmall merges two small, calm neighbors if the cluster has more shards than it was formed with
// plus those that operators have added by splitting.
func (c *Controller) mergeSmall(ctx context.Context, system catalog.Catalog, sizes []shardSize) (merged bool, err error) {
	if c.cfg.SplitBytes == 0 {
		return false, nil
	}
	formed, err := system.FormedShards(ctx)
	if err != nil {
		return false, err
	}
	wanted, err := system.Number(ctx, registry.WantedShardsKey())
	if shards := len(c.cluster.Map().Records()) - 1; err != nil || shards <= formed+int(max(0, wanted)) {
		return false, err
	}
	c.mu.Lock()
	sizes = slices.DeleteFunc(sizes, func(s shardSize) bool {
		return time.Since(c.stayApart[s.record.Shard]) < apartFor || !c.loads.calm(s.record.Shard, c.cfg.SplitLoad)
	})
	c.mu.Unlock()
	left, right, found := tooSmall(sizes, uint64(c.cfg.SplitBytes))
	if !found {
		return false, nil
	}
	return c.start(ctx, kindMerge, func(ctx context.Context) error {
		_, _, err := c.mergeShard(ctx, system, left.record.Shard, right.record.Shard, false)
		if kverr.KindOf(err) == kverr.Conflict { // their shard times may differ, and each attempt delays clients
			c.mu.Lock()
			defer c.mu.Unlock()
			c.stayApart[left.record.Shard] = time.Now()
		}
		return err
	}, left.record.Shard, right.record.Shard), nil
}
