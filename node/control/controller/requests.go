package controller

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/layoutcost"
	"github.com/ringfort/ringfort/shardmap"
)

// This file collects the samples of requests from which layout.go predicts costs (docs/design/sharding.md).

const (
	// sampleLife lets the last samples count although one or two were missed in between.
	sampleLife = (lasting + 2) * sizeInterval
	// A large cluster uses only some of each node's requests, which bounds the time of a pass.
	requestsPerSample, minRequestsPerNode = 8192, 128
)

// requestSample is what all nodes have served in the seconds before it was taken.
type requestSample struct {
	taken    time.Time
	requests []layoutcost.Request
}

// requestSamples holds the latest complete samples, the newest last.
type requestSamples []requestSample

func (s requestSamples) with(now time.Time, requests []layoutcost.Request) requestSamples {
	return append(s[max(0, len(s)+1-lasting):], requestSample{now, requests})
}

// pooled returns one sample for the average of the last minutes, or nil if there are too few.
func (s requestSamples) pooled(now time.Time) (requests []layoutcost.Request) {
	if len(s) < lasting || now.Sub(s[0].taken) > sampleLife {
		return nil
	}
	for _, sample := range s {
		for _, r := range sample.requests {
			r.PerSecond /= lasting
			requests = append(requests, r)
		}
	}
	return requests
}

// sampleRequests adds a sample, unless it would lack the requests of some leader or reachable node. Those
// may be the ones that make a change too costly.
func (c *Controller) sampleRequests(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) {
	if c.loads.idle() {
		c.loads.requests = c.loads.requests.with(time.Now(), nil)
		return
	}
	leaders := make(map[shardmap.ShardID]string)
	for _, s := range status.GetShards() {
		if !s.GetReady() {
			return
		}
		leaders[shardmap.ShardID(s.GetRecord().GetShard())] = s.GetLeaderNode()
	}
	var reachable []shardmap.Node
	for _, n := range status.GetNodes() {
		if node, member := m.Node(shardmap.NodeID(n.GetNode().GetId())); member && n.GetReachable() {
			reachable = append(reachable, node)
		}
	}
	samples := c.cluster.SampleRequests(ctx, reachable)
	if len(samples) < len(reachable) {
		return
	}
	var requests []layoutcost.Request
	for _, sample := range samples {
		limit := max(minRequestsPerNode, requestsPerSample/len(samples))
		requests = append(requests, latest(requestsOf(sample, m, leaders), limit)...)
	}
	c.loads.requests = c.loads.requests.with(time.Now(), requests)
}

// requestsOf converts the sample of one node. leaders has the node that leads each shard.
func requestsOf(sample *adminv1.RequestSample, m *shardmap.Map, leaders map[shardmap.ShardID]string) (requests []layoutcost.Request) {
	for _, sampled := range sample.GetRequests() {
		slots := sampled.GetSlots()
		if len(slots) == 0 || !slices.IsSorted(slots) || slots[len(slots)-1] >= shardmap.Slots {
			continue
		}
		r := layoutcost.Request{Kind: layoutcost.FollowerRead, PerSecond: sampled.GetPerSecond()}
		for _, slot := range slots {
			r.Slots = append(r.Slots, shardmap.Slot(slot))
		}
		switch rec, _ := m.Lookup(r.Slots[0]); {
		case sampled.GetWrite():
			r.Kind = layoutcost.Write
		case leaders[rec.Shard] == sample.GetNodeId():
			r.Kind = layoutcost.LeaderRead
		}
		requests = append(requests, r)
	}
	return requests
}

// latest returns the last requests of a node, which then stand for all of them.
func latest(requests []layoutcost.Request, limit int) []layoutcost.Request {
	rate := func(requests []layoutcost.Request) (sum float64) {
		for _, r := range requests {
			sum += r.PerSecond
		}
		return sum
	}
	kept := requests[max(0, len(requests)-limit):]
	scale := rate(requests) / rate(kept)
	for i := range kept {
		kept[i].PerSecond *= scale
	}
	return kept
}
