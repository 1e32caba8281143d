package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which shards are split because a replicated table fills (docs/design/sharding.md).

const (
	// splitPercent is how much of its room a table may use before its shard is split.
	splitPercent = placement.TableSplitPercent
	// mergePercent is how full the tables of two neighbors may be together for an automatic merge.
	mergePercent = 25
	// inheritedFor outlasts the results that a shard had when it got its slot range.
	inheritedFor = state.MaxRequestAhead + time.Minute
)

// tables holds how full the tables of each data shard are.
type tables map[shardmap.ShardID]fill

// fill is in percent of the limit of a small shard's table, so that the fills of neighbors add up.
type fill struct {
	room                state.Room
	ephemeral, requests uint32

	// A split copies the request table to both shards. inherited is how full it was when the slot
	// range was first seen, which is no reason for another split.
	inherited uint32
	arcEpoch  uint64
	firstSeen time.Time
}

func (f fill) needsEphemeralRoom() bool {
	return f.room > 0 && f.room.Percent(f.ephemeral) >= splitPercent
}

// needsRequestRoom reports whether the table has used half of the room that it did not inherit. Inherited
// results beyond half of the limit do not count, because a shard has extra room while it keeps them.
func (f fill) needsRequestRoom() bool {
	if f.requests <= f.inherited {
		return false
	}
	left := 100 - min(f.room.Percent(f.inherited), splitPercent)
	return 100*f.room.Percent(f.requests-f.inherited) >= splitPercent*left
}

// updated returns the fills that the leaders report. A shard without a leader keeps its last one.
func (t tables) updated(now time.Time, m *shardmap.Map, status *adminv1.ClusterStatusResponse) tables {
	next := make(tables)
	for _, s := range status.GetShards() {
		rec, exists := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		if !exists || rec.Shard == shardmap.SystemShard {
			continue
		}
		f := t[rec.Shard]
		if r := leaderReplica(s); r.GetArcEpoch() == rec.ArcEpoch {
			f.ephemeral, f.requests = r.GetEphemeralPercent(), r.GetRequestsPercent()
			f.room = state.NewestRules.Room(rec.Arc)
			if f.arcEpoch != rec.ArcEpoch {
				f.inherited, f.arcEpoch, f.firstSeen = f.requests, rec.ArcEpoch, now
			}
			f.inherited = min(f.inherited, f.requests)
			if rec.ArcEpoch == 1 || now.Sub(f.firstSeen) >= inheritedFor {
				f.inherited = 0
			}
		}
		if f.arcEpoch == rec.ArcEpoch {
			next[rec.Shard] = f
		}
	}
	return next
}

// fitTogether reports whether the tables of a merged shard would be far from causing a split.
func (t tables) fitTogether(left, right shardmap.ShardID) bool {
	a, b := t[left], t[right]
	return a.arcEpoch != 0 && b.arcEpoch != 0 && max(a.ephemeral+b.ephemeral, a.requests+b.requests) <= mergePercent
}

// roomForTables returns how many shards may be added for the sake of tables. Their limits protect the
// nodes' memory, so clients must not be able to raise them without end.
func (p *policy) roomForTables() int {
	if p.cfg.SplitBytes == 0 {
		return 0
	}
	room := placement.MostPerNode*p.members - len(p.shards)
	for _, s := range p.shards {
		if p.view.Later[s.Shard] { // it may be in a split whose new shard is not in the map yet
			room--
		}
	}
	return max(0, room)
}

// filling returns the shards whose split points splitsForTables needs.
func (p *policy) filling(status *adminv1.ClusterStatusResponse) (shards []*adminv1.ShardSummary) {
	if p.roomForTables() == 0 {
		return nil
	}
	for _, s := range status.GetShards() {
		shard := shardmap.ShardID(s.GetRecord().GetShard())
		if f := p.loads.tables[shard]; p.changeable(shard) && (f.needsEphemeralRoom() || f.needsRequestRoom()) {
			shards = append(shards, s)
		}
	}
	return shards
}

// splitsForTables returns the splits that would divide a filling table, the fullest first.
func (p *policy) splitsForTables(points splitPoints) (splits []change) {
	percents := make(map[shardmap.ShardID]uint32)
	for _, s := range p.shards {
		f, point := p.loads.tables[s.Shard], points[s.Shard]
		add := func(at uint32, table string, unscaled uint32) {
			percent := f.room.Percent(unscaled)
			percents[s.Shard] = percent
			splits = append(splits, change{
				kind: kindSplit, left: s.Record, at: shardmap.Slot(at),
				why: fmt.Sprintf("the original shard was at %d%% of its limit of %s", percent, table),
			})
		}
		switch {
		case point.GetRecord().GetArcEpoch() != s.ArcEpoch:
		case f.needsEphemeralRoom() && point.GetEphemeralMiddle() != 0:
			add(point.GetEphemeralMiddle(), "ephemeral keys", f.ephemeral)
		case f.needsRequestRoom() && point.GetWriteMiddle() != 0: // results do not record their slots
			add(point.GetWriteMiddle(), "request results", f.requests)
		}
	}
	slices.SortStableFunc(splits, func(a, b change) int { return cmp.Compare(percents[b.left.Shard], percents[a.left.Shard]) })
	return splits[:min(len(splits), p.roomForTables())]
}
