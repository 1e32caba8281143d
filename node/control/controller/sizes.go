package controller

import (
	"context"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

// askAtOnce bounds the concurrent calls for sizes and for leadership transfers.
const askAtOnce = 16

// splitPoints holds the leaders' answers about the shards that may be too large.
type splitPoints map[shardmap.ShardID]*peerv1.PrepareSplitResponse

// measure takes the sizes of the shards and their tables from the status. Once per sizeInterval it also
// samples their load, and only then is the result not nil.
func (c *Controller) measure(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) splitPoints {
	earlier := c.loads
	c.loads.forgetSizes()
	c.loads.tables = c.loads.tables.updated(time.Now(), m, status)
	var large []*adminv1.ShardSummary
	for _, s := range status.GetShards() {
		rec, exists := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		if !exists || rec.Shard == shardmap.SystemShard {
			continue
		}
		bytes, known := reportedSize(s, rec)
		if !known { // no replica has been measured with this slot range
			bytes, known = earlier.size(rec)
		} else if c.settings.SplitBytes > 0 && bytes > uint64(c.settings.SplitBytes) {
			large = append(large, s)
		}
		if known {
			c.loads.setSize(rec, bytes)
		}
	}
	if time.Since(c.loads.looked) < sizeInterval {
		return nil
	}
	c.loads.look(time.Now(), status)
	c.sampleRequests(ctx, m, status)
	points := c.askLeaders(ctx, large)
	for shard, point := range points {
		if rec, _ := m.Shard(shard); rec.ArcEpoch == point.GetRecord().GetArcEpoch() {
			c.loads.setSize(rec, point.GetBytes())
		} else {
			delete(points, shard)
		}
	}
	return points
}

// reportedSize returns the size of the largest replica that has the slot range of rec.
func reportedSize(s *adminv1.ShardSummary, rec shardmap.Record) (bytes uint64, known bool) {
	for _, r := range s.GetReplicas() {
		if r.DataBytes != nil && r.GetArcEpoch() == rec.ArcEpoch {
			bytes, known = max(bytes, r.GetDataBytes()), true
		}
	}
	return bytes, known
}

// leaderReplica returns the status of a shard's leader, or nil if none serves.
func leaderReplica(s *adminv1.ShardSummary) *adminv1.ReplicaStatus {
	for _, r := range s.GetReplicas() {
		if s.GetReady() && r.GetNodeId() == s.GetLeaderNode() {
			return r
		}
	}
	return nil
}

// askLeaders leaves out the shards whose leader does not respond. The next sample asks again.
func (c *Controller) askLeaders(ctx context.Context, shards []*adminv1.ShardSummary) splitPoints {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var mu sync.Mutex
	points := make(splitPoints)
	fanout.Each(askAtOnce, shards, func(_ int, s *adminv1.ShardSummary) {
		if !s.GetReady() {
			return
		}
		shard := shardmap.ShardID(s.GetRecord().GetShard())
		if point, err := c.shards.PrepareSplit(ctx, shardmap.NodeID(s.GetLeaderNode()), shard, false); err == nil {
			mu.Lock()
			defer mu.Unlock()
			points[shard] = point
		}
	})
	return points
}
