package node

import (
	"context"
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps placement changes from hiding or spreading a difference between replicas.

// hasDiverged reports whether a shard's replicas differ in their logs or in their data.
func hasDiverged(s *adminv1.ShardSummary) bool {
	return s.GetDivergence() != nil || slices.ContainsFunc(s.GetReplicas(), (*adminv1.ReplicaStatus).GetDiverged)
}

// refuseDiverged fails if one of these shards has diverged. Lowering the replication factor could
// delete the intact replicas. Divergence is tracked by shard id, so a split or merge would lose it.
func refuseDiverged(status *adminv1.ClusterStatusResponse, action string, shards ...shardmap.Record) error {
	for _, s := range status.GetShards() {
		id := shardmap.ShardID(s.GetRecord().GetShard())
		if hasDiverged(s) && slices.ContainsFunc(shards, func(rec shardmap.Record) bool { return rec.Shard == id }) {
			return kverr.New(kverr.Conflict, "cannot %s while the replicas of shard %d differ: kvctl cluster status shows which one to rebuild first", action, id)
		}
	}
	return nil
}

// replaceSuspectLeader moves the leadership away from a replica that differs from the majority, if
// another voter runs. New replicas copy the leader, so its data could become the majority.
func (n *Node) replaceSuspectLeader(ctx context.Context, rec shardmap.Record) error {
	suspects := n.verifications.latest()[rec.Shard].GetSuspectNodes()
	if len(suspects) == 0 {
		return nil
	}
	for _, s := range n.clusterStatus(ctx).GetShards() {
		if s.GetRecord().GetShard() != uint64(rec.Shard) || !slices.Contains(suspects, s.GetLeaderNode()) {
			continue
		}
		for _, r := range rec.Replicas {
			if r.Role != shardmap.Voter || !runs(s, uint64(r.ID)) || slices.Contains(suspects, string(r.Node)) {
				continue
			}
			if err := n.rpc.transferLeader(ctx, shardmap.NodeID(s.GetLeaderNode()), uint64(rec.Shard), r.Node); err != nil {
				return fmt.Errorf("the leader of shard %d differs from the majority and must not be copied: %w", rec.Shard, err)
			}
			_, err := n.leadSystem() // this node may have been that leader
			return err
		}
	}
	return nil
}
