package controller

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// Rebuild removes a replica from its shard, sets its data aside, and adds a new replica on the same
// node. A retry skips the completed steps. A replica whose data differs from the others' is reported
// and kept until an operator rebuilds it.
func (c *Controller) Rebuild(ctx context.Context, req *adminv1.RebuildReplicaRequest) (resp *adminv1.RebuildReplicaResponse, err error) {
	err = c.command(ctx, kindRebuild, func(ctx context.Context, system catalog.Catalog) (err error) {
		resp, err = c.rebuild(ctx, system, req)
		return err
	}, shardmap.ShardID(req.GetShard()))
	return resp, err
}

func (c *Controller) rebuild(ctx context.Context, system catalog.Catalog, req *adminv1.RebuildReplicaRequest) (_ *adminv1.RebuildReplicaResponse, err error) {
	shard, node := shardmap.ShardID(req.GetShard()), shardmap.NodeID(req.GetNode())
	status := c.cluster.Status(ctx)
	if err := checkRebuild(status, req, c.NameOf); err != nil {
		return nil, err
	}
	rec, _ := c.cluster.Map().Shard(shard)
	if rec, _, err = c.shards.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{}); err != nil {
		return nil, err
	}
	if member, _ := rec.On(node); uint64(member.ID) == req.GetReplica() {
		if err := c.awaitChild(ctx, rec); err != nil {
			return nil, err
		}
		if c.mustKeep(status, shard) { // an ordinary repair would delete the removed replica if this call ended early
			if err := c.shards.Quarantine(ctx, node, rec, member.ID); err != nil {
				return nil, err
			}
		}
		if rec, _, err = c.shards.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch, Remove: req.GetReplica()}); err != nil {
			return nil, err
		}
	}
	// The replica no longer serves, and a diverged one is reported until it is deleted, so a retry
	// repeats this step.
	if c.discardsHistory(status, shard) {
		if _, _, err := c.shards.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{DiscardHistory: true}); err != nil {
			return nil, err
		}
	}
	if err := c.shards.Discard(ctx, node, rec, shardmap.ReplicaID(req.GetReplica())); err != nil {
		return nil, err
	}
	if _, err := c.Lead(); err != nil { // this node has just removed its own replica of the system shard
		return nil, err
	}
	done, err := c.move(ctx, system, shard, "", node)
	if err != nil {
		return nil, err
	}
	c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventRebuilt, Shard: uint64(shard), Node: string(node)})
	return &adminv1.RebuildReplicaResponse{Record: wire.RecordToProto(done.record)}, nil
}

// mustKeep reports whether the replicas of a data shard differ, so that any of them may be the right one.
func (c *Controller) mustKeep(status *adminv1.ClusterStatusResponse, shard shardmap.ShardID) bool {
	return shard != shardmap.SystemShard &&
		slices.ContainsFunc(status.GetShards(), func(s *adminv1.ShardSummary) bool {
			return s.GetRecord().GetShard() == uint64(shard) && s.GetDivergence() != nil
		})
}

// discardsHistory reports whether a rebuild must reset the shard's watches, because clients may have
// seen a history that it deletes (V1).
func (c *Controller) discardsHistory(status *adminv1.ClusterStatusResponse, shard shardmap.ShardID) bool {
	return shard != shardmap.SystemShard &&
		slices.ContainsFunc(status.GetShards(), func(s *adminv1.ShardSummary) bool {
			return s.GetRecord().GetShard() == uint64(shard) && hasDiverged(s)
		})
}

// checkRebuild refuses a rebuild that could not finish, or that would spread suspect data.
func checkRebuild(status *adminv1.ClusterStatusResponse, req *adminv1.RebuildReplicaRequest, nameOf func(shardmap.NodeID) string) error {
	shard, name := req.GetShard(), nameOf(shardmap.NodeID(req.GetNode()))
	at := slices.IndexFunc(status.GetShards(), func(s *adminv1.ShardSummary) bool { return s.GetRecord().GetShard() == shard })
	if at < 0 || req.GetReplica() == 0 {
		return kverr.New(kverr.Invalid, "there is no replica %d of shard %d: kvctl cluster shards lists the replicas", req.GetReplica(), shard)
	}
	s := status.GetShards()[at]
	others, running := 0, 0
	for _, member := range s.GetRecord().GetReplicas() {
		if member.GetNodeId() == req.GetNode() {
			continue
		}
		if others++; Runs(s, member.GetId()) {
			running++
		}
	}
	reachable := slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeSummary) bool {
		return n.GetNode().GetId() == req.GetNode() && n.GetReachable()
	})
	suspects := s.GetDivergence().GetSuspectNodes()
	switch leader := s.GetLeaderNode(); {
	case !reachable:
		return kverr.New(kverr.Conflict, "node %s is unreachable: start it, or run kvctl node replace %s", name, name)
	case others == 0:
		return kverr.New(kverr.Conflict, "node %s has the only replica of shard %d, so there is nothing to copy from", name, shard)
	case !s.GetReady() || running <= others/2:
		return kverr.New(kverr.Conflict, "shard %d has no quorum without its replica on %s: bring back its other replicas, or see kvctl shard recover --help", shard, name)
	case leader != req.GetNode() && slices.Contains(suspects, leader):
		return kverr.New(kverr.Conflict, "the data would be copied from the leader of shard %d, %s, which differs from the majority: rebuild that replica first",
			shard, nameOf(shardmap.NodeID(leader)))
	}
	return nil
}
