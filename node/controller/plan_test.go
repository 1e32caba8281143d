package controller

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAStepNamesTheTransferThatItWaitsFor(t *testing.T) {
	transfers := []struct {
		sender             shardmap.NodeID
		sent, rate, behind uint64
	}{
		{"a", 50, 1000, 0}, {"a", 1, 2, 1}, // the second waits
		{"b", 50, 20, 0}, {"b", 50, 30, 0}, // they share the rate
		{"c", 100, 1000, 0}, {"c", 1, 2, 0}, // the first has been sent
		{"d", 50, 1000, 0}, {"d", 50, 0, 0}, // the leader of the second is too old to report a rate
	}
	var running []underWay
	var steps []*adminv1.PlacementStep
	for i, tr := range transfers {
		running = append(running, underWay{Step: placement.Step{Sender: tr.sender}})
		steps = append(steps, &adminv1.PlacementStep{Shard: uint64(i + 1), SentBytes: tr.sent, TotalBytes: 100, BytesPerSecond: tr.rate})
	}
	markQueued(running, steps)
	for i, tr := range transfers {
		if got := steps[i].GetBehindShard(); got != tr.behind {
			t.Errorf("shard %d waits for shard %d, want %d", i+1, got, tr.behind)
		}
	}
}
