package controller

import (
	"context"
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// hasDiverged reports whether a shard's replicas differ in their logs or in their data.
func hasDiverged(s *adminv1.ShardSummary) bool {
	return s.GetDivergence() != nil || slices.ContainsFunc(s.GetReplicas(), (*adminv1.ReplicaStatus).GetDiverged)
}

// refuseDiverged fails if one of the given shards has diverged. Lowering the replication factor could
// delete the intact replicas, and a split or merge would hide the divergence, which is tracked by
// shard id.
func refuseDiverged(status *adminv1.ClusterStatusResponse, action string, shards ...shardmap.Record) error {
	for _, s := range status.GetShards() {
		id := shardmap.ShardID(s.GetRecord().GetShard())
		if hasDiverged(s) && slices.ContainsFunc(shards, func(rec shardmap.Record) bool { return rec.Shard == id }) {
			return kverr.New(kverr.Conflict, "cannot %s while the replicas of shard %d differ: kvctl cluster status shows which one to rebuild first", action, id)
		}
	}
	return nil
}

// replaceSuspectLeader transfers the leadership away from a replica that differs from the majority,
// if another voter is running. New replicas copy the leader, so its data could otherwise become the
// majority.
func (c *Controller) replaceSuspectLeader(ctx context.Context, rec shardmap.Record) error {
	suspects := c.cluster.Suspects(rec.Shard)
	if len(suspects) == 0 {
		return nil
	}
	for _, s := range c.cluster.Status(ctx).GetShards() {
		if s.GetRecord().GetShard() != uint64(rec.Shard) || !slices.Contains(suspects, s.GetLeaderNode()) {
			continue
		}
		for _, r := range rec.Replicas {
			if r.Role != shardmap.Voter || !Runs(s, uint64(r.ID)) || slices.Contains(suspects, string(r.Node)) {
				continue
			}
			if err := c.shards.TransferLeader(ctx, shardmap.NodeID(s.GetLeaderNode()), rec.Shard, r.Node); err != nil {
				return fmt.Errorf("the leader of shard %d differs from the majority and must not be copied: %w", rec.Shard, err)
			}
			_, err := c.Lead() // this node may have been that leader
			return err
		}
	}
	return nil
}

// Runs reports whether a replica of the shard has reported its status and is not quarantined.
func Runs(s *adminv1.ShardSummary, replica uint64) bool {
	return slices.ContainsFunc(s.GetReplicas(), func(r *adminv1.ReplicaStatus) bool {
		return r.GetReplica() == replica && r.GetState() != StateQuarantined
	})
}

// divergenceWait returns the reason why rebalancing is paused, or "" if it is not. A move copies the
// leader's data and deletes another replica's, which could spread wrong data or destroy correct data.
func divergenceWait(status *adminv1.ClusterStatusResponse) string {
	for _, s := range status.GetShards() {
		if hasDiverged(s) {
			return fmt.Sprintf("rebalancing is paused because the replicas of shard %d have diverged", s.GetRecord().GetShard())
		}
	}
	return ""
}

// newlyDiverged returns an event for each diverged replica that this controller has not reported.
func (c *Controller) newlyDiverged(status *adminv1.ClusterStatusResponse) (events []*adminv1.Event) {
	for _, s := range status.GetShards() {
		for _, r := range s.GetReplicas() {
			if id := [2]uint64{r.GetShard(), r.GetReplica()}; r.GetDiverged() && !c.diverged[id] {
				c.diverged[id] = true
				events = append(events, &adminv1.Event{Kind: catalog.EventDiverged, Shard: r.GetShard(), Node: r.GetNodeId(), Detail: r.GetProblem()})
			}
		}
	}
	return events
}
