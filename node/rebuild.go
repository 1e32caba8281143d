package node

import (
	"context"
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file handles replicas whose data differs from the others': they are reported and kept until
// an operator rebuilds them.

// RebuildReplica implements adminv1.AdminServer. It removes the replica from its shard, deletes its
// data, and adds a new replica on the same node. A retry skips the steps that are done.
func (s adminService) RebuildReplica(ctx context.Context, req *adminv1.RebuildReplicaRequest) (*adminv1.RebuildReplicaResponse, error) {
	n, shard, node := s.n, shardmap.ShardID(req.GetShard()), shardmap.NodeID(req.GetNode())
	if err := n.needsLevel(shardmap.RecoveryLevel, "rebuilding a replica"); err != nil {
		return nil, err
	}
	system, giveBack, err := n.takeSystemTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer giveBack()
	if err := checkRebuild(n.clusterStatus(ctx), req, n.nameOf); err != nil {
		return nil, err
	}
	rec, _ := n.maps.Map().Shard(shard)
	if rec, _, err = n.changeMembers(ctx, rec, &peerv1.ChangeMembersRequest{}); err != nil {
		return nil, err
	}
	if member, _ := rec.On(node); uint64(member.ID) == req.GetReplica() {
		if err := n.awaitChild(ctx, rec); err != nil {
			return nil, err
		}
		if rec, _, err = n.changeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch, Remove: req.GetReplica()}); err != nil {
			return nil, err
		}
	}
	discard := &peerv1.PlaceReplicaRequest{ClusterId: n.clusterID(), Record: wire.RecordToProto(rec), Discard: req.GetReplica()}
	if _, err := ask(ctx, n.rpc, node, stepTimeout, wire.MaybeSent, peerv1.PeerClient.PlaceReplica, discard); err != nil {
		return nil, err
	}
	if _, err := n.leadSystem(); err != nil { // this node has just removed its own replica of the system shard
		return nil, err
	}
	done, err := n.move(ctx, system, shard, "", node)
	if err != nil {
		return nil, err
	}
	n.note(ctx, system, &adminv1.Event{Kind: eventRebuilt, Shard: uint64(shard), Node: string(node)})
	return &adminv1.RebuildReplicaResponse{Record: wire.RecordToProto(done.record)}, nil
}

// checkRebuild refuses a rebuild that could not finish, or that would spread suspect data.
func checkRebuild(status *adminv1.ClusterStatusResponse, req *adminv1.RebuildReplicaRequest, nameOf func(shardmap.NodeID) string) error {
	shard, name := req.GetShard(), nameOf(shardmap.NodeID(req.GetNode()))
	at := slices.IndexFunc(status.GetShards(), func(s *adminv1.ShardSummary) bool { return s.GetRecord().GetShard() == shard })
	if at < 0 || req.GetReplica() == 0 {
		return kverr.New(kverr.Invalid, "there is no replica %d of shard %d: kvctl cluster shards lists them", req.GetReplica(), shard)
	}
	s := status.GetShards()[at]
	others, running := 0, 0
	for _, member := range s.GetRecord().GetReplicas() {
		if member.GetNodeId() == req.GetNode() {
			continue
		}
		if others++; runs(s, member.GetId()) {
			running++
		}
	}
	reachable := slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeSummary) bool {
		return n.GetNode().GetId() == req.GetNode() && n.GetReachable()
	})
	suspects := s.GetDivergence().GetSuspectNodes()
	switch leader := s.GetLeaderNode(); {
	case !reachable:
		return kverr.New(kverr.Conflict, "node %s is not reachable: start it, or run kvctl node replace %s", name, name)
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

// runs reports whether a replica has answered and is not quarantined.
func runs(s *adminv1.ShardSummary, replica uint64) bool {
	return slices.ContainsFunc(s.GetReplicas(), func(r *adminv1.ReplicaStatus) bool {
		return r.GetReplica() == replica && r.GetState() != stateQuarantined
	})
}

// discardDiverged deletes a diverged replica that its shard has removed. Other replicas are left to
// place, which keeps them until their replacement is created.
func discardDiverged(ctx context.Context, store *raftstore.Store, rec shardmap.Record, replica shardmap.ReplicaID) error {
	if !slices.ContainsFunc(store.Quarantined(), func(q raftstore.Quarantined) bool {
		return q.Replica == replica && q.Shard == rec.Shard && q.Diverged()
	}) {
		return nil
	}
	return store.RetireMember(ctx, rec, replica)
}

// divergenceWait says why rebalancing is paused, or is empty. A move copies the leader's data and
// deletes another replica's, which could spread the wrong data or destroy the right one.
func divergenceWait(status *adminv1.ClusterStatusResponse) string {
	for _, s := range status.GetShards() {
		if hasDiverged(s) {
			return fmt.Sprintf("rebalancing is paused because the replicas of shard %d have diverged", s.GetRecord().GetShard())
		}
	}
	return ""
}

// newlyDiverged returns an event for each diverged replica that this controller has not reported.
func (c *controller) newlyDiverged(status *adminv1.ClusterStatusResponse) (events []*adminv1.Event) {
	for _, s := range status.GetShards() {
		for _, r := range s.GetReplicas() {
			if id := [2]uint64{r.GetShard(), r.GetReplica()}; r.GetDiverged() && !c.diverged[id] {
				c.diverged[id] = true
				events = append(events, &adminv1.Event{Kind: eventDiverged, Shard: r.GetShard(), Node: r.GetNodeId(), Detail: r.GetProblem()})
			}
		}
	}
	return events
}
