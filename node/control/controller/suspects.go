package controller

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// quarantineSuspects stops the replicas that a verification has found to differ from the majority, so that
// they serve neither clients nor backups (L7).
func (c *Controller) quarantineSuspects(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) {
	for _, s := range status.GetShards() {
		if s.GetDivergence() == nil {
			continue
		}
		rec, _ := m.Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		if c.locks.busy(rec.Shard) { // the operation may be about to remove another voter
			continue
		}
		cordoned := func(id shardmap.NodeID) bool {
			node, _ := m.Node(id)
			return node.Cordoned()
		}
		for _, suspect := range stoppableSuspects(s, rec, cordoned) {
			if err := c.shards.Quarantine(ctx, suspect.Node, rec, suspect.ID); err != nil {
				c.log.Warn("could not quarantine a replica that differs from the majority", "shard", rec.Shard, "node", suspect.Node.Short(), "error", err)
			}
		}
	}
}

// stoppableSuspects returns the running replicas that differ from the majority, if the shard has a quorum
// without them. A cordoned node does not count toward that, because it may be stopped at any time.
func stoppableSuspects(s *adminv1.ShardSummary, rec shardmap.Record, cordoned func(shardmap.NodeID) bool) (suspects []shardmap.Replica) {
	voters, remaining := 0, 0
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter {
			voters++
		}
		switch {
		case !Runs(s, uint64(r.ID)):
		case slices.Contains(s.GetDivergence().GetSuspectReplicas(), uint64(r.ID)):
			suspects = append(suspects, r)
		case r.Role == shardmap.Voter && !cordoned(r.Node):
			remaining++
		}
	}
	if !s.GetReady() || remaining <= voters/2 {
		return nil
	}
	return suspects
}
