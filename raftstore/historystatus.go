package raftstore

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// HistoryLimit names what makes a node delete changes before they are old enough.
type HistoryLimit string

// The limits, as the status shows them.
const (
	HistoryLimitBytes HistoryLimit = "history-bytes"
	HistoryLimitDisk  HistoryLimit = "disk-space"
)

// HistoryStatus describes the history files of a node.
type HistoryStatus struct {
	history.Stats
	LimitedBy HistoryLimit // empty if only their age limits them
	// Reach is how far back the files have all changes of each data shard, at most Limits.Keep.
	Reach map[shardmap.ShardID]time.Duration
}

// HistoryStatus is read from memory.
func (s *Store) HistoryStatus() HistoryStatus {
	status := HistoryStatus{Stats: s.historyFiles.Stats()}
	limits, now := status.Limits, s.timeOf(shardmap.Arc{To: shardmap.Slots})
	if limits.Keep == 0 || now == 0 { // without a data replica, the node has no history to limit
		return status
	}
	status.Reach = s.historyReach(limits.Keep)

	evicting := limits.Bytes == 0 || ageOf(status.EvictedUpTo, now, limits.Keep) < limits.Keep
	shortOfSpace := limits.Bytes < s.configuredHistory().Bytes
	switch {
	case evicting && (shortOfSpace || status.Shed):
		status.LimitedBy = HistoryLimitDisk
	case shortOfSpace && status.Evicted > 0 && status.incomplete():
		// Eviction pauses whenever a compaction gives its temporary space back.
		status.LimitedBy = HistoryLimitDisk
	case evicting:
		status.LimitedBy = HistoryLimitBytes
	}
	return status
}

func (h HistoryStatus) incomplete() bool {
	for _, reach := range h.Reach {
		if reach < h.Limits.Keep {
			return true
		}
	}
	return false
}

func (s *Store) historyReach(keep time.Duration) map[shardmap.ShardID]time.Duration {
	var spans []history.Span
	owners := make(map[shardmap.Arc]*Group)
	for _, g := range s.Groups() {
		if g.shard != shardmap.SystemShard && !g.Blank() {
			slots := g.Record().Arc
			spans = append(spans, history.Span{Slots: slots, UpTo: g.applied.Load().version})
			owners[slots] = g
		}
	}
	slices.SortFunc(spans, func(a, b history.Span) int { return cmp.Compare(a.Slots.From, b.Slots.From) })
	reach := make(map[shardmap.ShardID]time.Duration, len(spans))
	for i, floor := range s.historyFiles.Floors(spans) {
		g := owners[spans[i].Slots]
		now, _ := g.historyTime()
		reach[g.shard] = ageOf(floor, now, keep)
	}
	return reach
}

// ageOf returns how long ago a version was written, between zero and limit.
func ageOf(version, now uint64, limit time.Duration) time.Duration {
	return time.Duration(min(now-min(now, version), uint64(limit.Microseconds()))) * time.Microsecond
}
