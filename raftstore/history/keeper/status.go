package keeper

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// Limit names what makes a node delete changes before they are old enough.
type Limit string

// The limits, as the status shows them.
const (
	LimitBytes Limit = "history-bytes"
	LimitDisk  Limit = "disk-space"
)

// Status describes the history files of a node.
type Status struct {
	history.Stats
	LimitedBy Limit // empty if only their age limits them
	// Reach is how far back the files have all changes of each data shard, at most Limits.Keep.
	Reach map[shardmap.ShardID]time.Duration
}

// Status is read from memory.
func (k *Keeper) Status() Status {
	status := Status{Stats: k.engine.History().Stats()}
	limits, now := status.Limits, k.TimeOf(shardmap.Arc{To: shardmap.Slots})
	if limits.Keep == 0 || now == 0 { // without a data replica, the node has no history to limit
		return status
	}
	status.Reach = k.historyReach(limits.Keep)

	evicting := limits.Bytes == 0 || ageOf(status.EvictedUpTo, now, limits.Keep) < limits.Keep
	shortOfSpace := limits.Bytes < k.configuredHistory().Bytes
	switch {
	case evicting && (shortOfSpace || status.Shed):
		status.LimitedBy = LimitDisk
	case shortOfSpace && status.Evicted > 0 && status.incomplete():
		// Eviction pauses whenever a compaction gives its temporary space back.
		status.LimitedBy = LimitDisk
	case evicting:
		status.LimitedBy = LimitBytes
	}
	return status
}

func (h Status) incomplete() bool {
	for _, reach := range h.Reach {
		if reach < h.Limits.Keep {
			return true
		}
	}
	return false
}

func (k *Keeper) historyReach(keep time.Duration) map[shardmap.ShardID]time.Duration {
	var spans []history.Span
	owners := make(map[shardmap.Arc]*group.Group)
	for _, g := range k.opts.Groups() {
		if g.Shard() != shardmap.SystemShard && !g.Blank() {
			slots := g.Record().Arc
			spans = append(spans, history.Span{Slots: slots, UpTo: g.Applied().Current().Version})
			owners[slots] = g
		}
	}
	slices.SortFunc(spans, func(a, b history.Span) int { return cmp.Compare(a.Slots.From, b.Slots.From) })
	reach := make(map[shardmap.ShardID]time.Duration, len(spans))
	for i, floor := range k.engine.History().Floors(spans) {
		g := owners[spans[i].Slots]
		now, _ := g.Role().TimeBound()
		reach[g.Shard()] = ageOf(floor, now, keep)
	}
	return reach
}

// ageOf returns how long ago a version was written, between zero and limit.
func ageOf(version, now uint64, limit time.Duration) time.Duration {
	return time.Duration(min(now-min(now, version), uint64(limit.Microseconds()))) * time.Microsecond
}
