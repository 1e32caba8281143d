package shardload

import (
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Window is how long Measure counts requests.
const Window = 500 * time.Millisecond

// minHits is how often a slot must occur in a sample to be more than chance.
const minHits = 8

// Measure returns the load of each replica that has data. It takes Window.
func Measure(ctx context.Context, groups []*group.Group) ([]*adminv1.ShardLoad, error) {
	groups = slices.DeleteFunc(slices.Clone(groups), (*group.Group).Blank)
	loads, before := make([]*adminv1.ShardLoad, len(groups)), make([]uint64, len(groups))
	for i, g := range groups {
		size, _, _, err := g.Applied().Size()
		if err != nil {
			return nil, err
		}
		loads[i] = &adminv1.ShardLoad{Shard: uint64(g.Record().Shard), DataBytes: size}
	}
	start := time.Now()
	for i, g := range groups {
		before[i] = g.Status().Served
	}
	if err := clock.Sleep(ctx, Window); err != nil {
		return nil, err
	}
	elapsed := time.Since(start).Seconds()
	for i, g := range groups {
		status, load := g.Status(), loads[i]
		load.KeysPerSecond, load.FromLeader = float64(status.Served-before[i])/elapsed, status.Ready
		if status.Shard != shardmap.SystemShard {
			load.BusiestSlot, load.BusiestShare = busiest(g.SampledSlots())
		}
	}
	return loads, nil
}

// busiest returns the most frequent slot and its share, which is 0 if no slot stands out.
func busiest(sample []shardmap.Slot) (slot uint32, share float64) {
	hits, most := map[shardmap.Slot]int{}, minHits-1
	for _, s := range sample {
		if hits[s]++; hits[s] > most {
			most = hits[s]
			slot, share = uint32(s), float64(most)/float64(len(sample))
		}
	}
	return slot, share
}

// Merge combines the loads of replicas into one per shard, ordered by shard. The busiest slot is
// that of the busiest replica, or of the leader if the shard is idle.
func Merge(replicas []*adminv1.ShardLoad) (shards []*adminv1.ShardLoad) {
	byShard := map[uint64][]*adminv1.ShardLoad{}
	for _, r := range replicas {
		byShard[r.Shard] = append(byShard[r.Shard], r)
	}
	for _, id := range slices.Sorted(maps.Keys(byShard)) {
		total, top := &adminv1.ShardLoad{Shard: id}, byShard[id][0]
		for _, r := range byShard[id] {
			total.DataBytes = max(total.DataBytes, r.DataBytes)
			total.KeysPerSecond += r.KeysPerSecond
			total.FromLeader = total.FromLeader || r.FromLeader
			if r.KeysPerSecond > top.KeysPerSecond || r.KeysPerSecond == top.KeysPerSecond && r.FromLeader {
				top = r
			}
		}
		total.BusiestSlot, total.BusiestShare = top.BusiestSlot, top.BusiestShare
		shards = append(shards, total)
	}
	return shards
}
