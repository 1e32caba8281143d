package scrub

import (
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
)

func candidate(id uint64, nodes string, verified time.Time) Candidate {
	c := Candidate{Shard: verify.Shard{ID: id}, Last: &adminv1.Verification{UnixUs: uint64(verified.UnixMicro())}}
	for _, node := range nodes {
		c.Replicas = append(c.Replicas, verify.Replica{NodeID: string(node)})
	}
	return c
}

func TestABatchTakesTheOldestShardsWhoseNodesHaveRoom(t *testing.T) {
	due := []Candidate{candidate(2, "abc", time.Unix(30, 0)), candidate(4, "abf", time.Unix(40, 0))}
	for range verify.RangesPerNode {
		due = append(due, candidate(3, "cde", time.Unix(10, 0)))
	}
	var got []uint64
	for _, shard := range nextBatch(due) {
		got = append(got, shard.ID)
	}
	if want := []uint64{3, 4}; !slices.Equal(slices.Compact(got), want) {
		t.Errorf("got shards %v, want %v", got, want)
	}
}

func TestABatchQueuesABoundedNumberOfRangesPerNode(t *testing.T) {
	c := candidate(2, "abc", time.Time{})
	if batch := nextBatch(slices.Repeat([]Candidate{c}, 2*verify.RangesPerNode)); len(batch) != verify.RangesPerNode {
		t.Errorf("got %d ranges, want %d", len(batch), verify.RangesPerNode)
	}
}

func TestWhichShardsAreDue(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := Scrubber{Interval: time.Hour, Now: func() time.Time { return now }}
	for age, want := range map[time.Duration]bool{time.Minute: false, time.Hour: true, -time.Minute: false, -1000 * time.Hour: true} {
		if got := s.due(candidate(2, "abc", now.Add(-age))); got != want {
			t.Errorf("verified %v ago: due is %t", age, got)
		}
	}
	different := candidate(2, "abc", now)
	different.Last.Different = true
	if !s.due(different) || !s.due(Candidate{}) {
		t.Error("a shard whose replicas differ, or that was never verified, is not due")
	}
}
