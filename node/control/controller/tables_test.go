package controller

import (
	"slices"
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// fillTables sets what the leaders of all shards report.
func (o *observed) fillTables(ephemeral, requests uint32) {
	for _, s := range o.status.Shards {
		s.Replicas[0].EphemeralPercent, s.Replicas[0].RequestsPercent = ephemeral, requests
	}
}

func TestFillingTablesSplitTheirShards(t *testing.T) {
	// A leader offers its shard's ID plus one of these as the middle.
	const ofKeys, ofWrites = 100, 200
	for name, tc := range map[string]struct {
		shards              int
		ephemeral, requests uint32
		oneSlot             bool
		change              func(*observed)
		want                []shardmap.Slot
	}{
		"below half":          {shards: 1, ephemeral: 299, requests: 299},
		"ephemeral keys":      {shards: 1, ephemeral: 300, want: []shardmap.Slot{ofKeys + 2}},
		"request results":     {shards: 1, requests: 300, want: []shardmap.Slot{ofWrites + 2}},
		"one hash tag":        {shards: 1, ephemeral: 600, requests: 600, oneSlot: true},
		"--split-bytes 0":     {shards: 1, ephemeral: 600, change: func(o *observed) { o.cfg.SplitBytes = 0 }},
		"four per node":       {shards: 12, ephemeral: 100},
		"the last is running": {shards: 11, ephemeral: 100, change: func(o *observed) { o.view.Later = map[shardmap.ShardID]bool{2: true} }},
		"the fullest first": {
			shards: 11, ephemeral: 60, want: []shardmap.Slot{ofKeys + 5},
			change: func(o *observed) { o.status.Shards[4].Replicas[0].EphemeralPercent = 70 },
		},
	} {
		o := observe(3, tc.shards, 0)
		o.fillTables(tc.ephemeral, tc.requests)
		if tc.change != nil {
			tc.change(o)
		}
		c, m := o.controller(t)
		p, points := newPolicy(o.cfg, &c.loads, o.intent, m, o.status, o.view), make(splitPoints)
		for _, s := range p.filling(o.status) {
			point, id := &peerv1.PrepareSplitResponse{Record: s.Record}, uint32(s.Record.Shard)
			if !tc.oneSlot {
				point.EphemeralMiddle, point.WriteMiddle = ofKeys+id, ofWrites+id
			}
			points[shardmap.ShardID(id)] = point
		}
		var got []shardmap.Slot
		for _, split := range p.splitsForTables(points) {
			got = append(got, split.at)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: splits at %v, want %v", name, got, tc.want)
		}
	}
}

func TestInheritedResultsCauseNoSplit(t *testing.T) {
	o, now := observe(3, 8, 0), time.Unix(0, 0)
	var seen tables
	for i, step := range []struct {
		after    time.Duration
		arcEpoch uint64
		percent  uint32
		split    bool
	}{
		{0, 1, 60, true},
		{time.Second, 2, 60, false},
		{time.Minute, 2, 84, false},
		{time.Second, 2, 85, true},
		{time.Second, 3, 300, false}, // of a much larger shard
		{time.Minute, 3, 324, false},
		{time.Second, 3, 325, true},
		{inheritedFor, 3, 60, true},
		{time.Second, 4, 100, false},
		{time.Minute, 4, 10, false},
		{time.Second, 4, 54, false},
		{time.Second, 4, 55, true},
	} {
		now = now.Add(step.after)
		o.spec.Records[1].ArcEpoch, o.status.Shards[1].Replicas[0].ArcEpoch = step.arcEpoch, step.arcEpoch
		o.fillTables(0, step.percent)
		_, m := o.controller(t)
		if seen = seen.updated(now, m, o.status); seen[2].needsRequestRoom() != step.split {
			t.Errorf("step %d: %+v, want a split: %t", i, seen[2], step.split)
		}
	}
}

func TestMergesLeaveRoomInTables(t *testing.T) {
	for _, tc := range []struct {
		ephemeral, requests uint32
		merges              int
	}{{12, 12, 1}, {13, 0, 0}, {0, 13, 0}} {
		o := observe(3, 13, 0)
		formedWithOne(o)
		o.fillTables(tc.ephemeral, tc.requests)
		c, m := o.controller(t)
		p := newPolicy(o.cfg, &c.loads, o.intent, m, o.status, o.view)
		if back, excess := len(p.mergeBack(nil)), len(p.mergeExcess(nil)); back != tc.merges || excess != tc.merges {
			t.Errorf("%+v: %d merges back, and %d of excess shards", tc, back, excess)
		}
	}
}
