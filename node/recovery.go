package node

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file recovers a shard that has lost the majority of its replicas for good.
//
// Two nodes must never both do it. Which replica it is, is the same for all who see the same
// ones, and for every shard but the system shard it is first written down there, once. The
// lost replicas, should they come back, find a map that does not name them, and are retired.

// RecoverShard implements adminv1.AdminServer.
func (s adminService) RecoverShard(ctx context.Context, req *adminv1.RecoverShardRequest) (*adminv1.RecoverShardResponse, error) {
	found, err := s.n.recoverShard(ctx, shardmap.ShardID(req.GetShard()), shardmap.ReplicaID(req.GetReplica()), req.GetBy())
	if err != nil {
		return nil, err
	}
	return found.toProto(), nil
}

// recoverShard looks which replicas are left, and recovers the shard from the best one if
// that is the wanted one.
func (n *Node) recoverShard(ctx context.Context, shard shardmap.ShardID, wanted shardmap.ReplicaID, by string) (*remains, error) {
	system, err := n.leadSystem()
	if shard != shardmap.SystemShard && wanted != 0 && err != nil {
		return nil, err
	}
	known, exists := n.maps.Map().Shard(shard)
	if !exists {
		return nil, kverr.New(kverr.Invalid, "there is no shard %d", shard)
	}
	found := n.remainsOf(ctx, known)
	if err := found.choose(); err != nil || wanted == 0 {
		return found, err
	}
	best := found.best
	if best.ID != wanted {
		return nil, kverr.New(kverr.Conflict, "shard %d: replica %d on node %s is better now than replica %d: look again", shard, best.ID, best.Node.Short(), wanted)
	}
	goal := found.record
	goal.Replicas = []shardmap.Replica{{ID: best.ID, Node: best.Node, Role: shardmap.Voter}}
	goal.MemberEpoch += recovery.Margin
	switch {
	case shard != shardmap.SystemShard:
		if err := n.needsLevel(shardmap.MembersLevel, "recovering a shard"); err != nil {
			return nil, err
		}
		if goal, err = system.claimRecovery(ctx, found.record, goal); err != nil {
			return nil, err
		}
	case best.Node != n.self.ID:
		return nil, kverr.New(kverr.NotLeader, "the system shard is recovered by the node that has the replica, %s", best.Node.Short())
	default:
		if err := n.checkSystemFences(); err != nil {
			return nil, err
		}
		select {
		case n.moving <- struct{}{}: // the controller must not give out an id before some are skipped
			defer func() { <-n.moving }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	n.log.Warn("recovering a shard from one replica: what only the others had is lost", "shard", shard, "replica", best.ID, "node", best.Node.Short(),
		"last_index", found.left[best.Node].LastIndex, "by", by)
	rec, err := n.recoverOn(ctx, goal, found.term+recovery.Margin)
	if err != nil {
		return nil, err
	}
	if system, err = n.leadSystem(); err != nil {
		return nil, err
	}
	if shard == shardmap.SystemShard {
		if err := system.skipWhatWasMissed(ctx, max(n.maps.Map().Epoch(), n.access.Held().GetVersion())); err != nil {
			return nil, err
		}
	}
	n.note(ctx, system, &adminv1.Event{Kind: eventRecovery, Shard: uint64(shard), Node: string(best.Node), Detail: "by " + by})
	return found, n.tellMap(ctx, system, rec)
}

// checkSystemFences refuses to recover from a local replica of the system shard that has missed the
// recreation of a shard. Its map would drop the new shard and let the lost one run again (RC3).
func (n *Node) checkSystemFences() error {
	system, runs := n.systemShard()
	if !runs {
		return kverr.New(kverr.Unavailable, "the system shard's replica on node %s has stopped: retry the command", n.self.Name)
	}
	applied, err := registry.Build(system.group.ScanLocal)
	if err != nil {
		return err
	}
	for _, f := range n.maps.Map().Fences() {
		if !slices.Contains(applied.Fences(), f) {
			return kverr.New(kverr.Conflict, "the surviving replica of the system shard does not know that shard %d was recreated: "+
				"run kvctl shard recreate %d --discard-replicas, which uses the newest shard map", f.Shard, shardmap.SystemShard)
		}
	}
	return nil
}

// skipWhatWasMissed moves the ids and versions of a recovered system shard beyond those that its lost
// replicas gave out. held is the highest version that this node has seen of them.
func (s systemShard) skipWhatWasMissed(ctx context.Context, held uint64) error {
	const ids = 100_000
	// The recovery cannot be repeated, so this must not end with the operator's call.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	err := s.propose(ctx, []state.Op{
		{Kind: state.OpAdd, Key: registry.ReplicaNumberKey(), Delta: ids},
		{Kind: state.OpAdd, Key: registry.ShardNumberKey(), Delta: ids},
	})
	if err != nil {
		return err
	}
	return s.overtake(ctx, held)
}

// overtake writes a map whose epoch is above version, so that nodes accept it and all later maps and
// access tables. One write is enough where versions follow the clock. Those of a rebuilt system shard
// are ahead of it and grow by one per write, so the missing ones are used up first.
func (s systemShard) overtake(ctx context.Context, version uint64) error {
	const batch, most = 1000, 1_000_000 // a wider gap comes from a wrong clock, and only time closes it
	for count := uint64(1); count > 0; {
		results, err := s.decide(ctx, slices.Repeat([]state.Op{{Kind: state.OpAdd, Key: registry.ReplicaNumberKey(), Delta: 1}}, int(count)))
		if err != nil {
			return err
		}
		if count = version - min(version, results[len(results)-1].Version); count > most {
			break
		}
		count = min(count, batch)
	}
	return s.change(ctx, registry.ClusterKey(), func(was replica.Value) ([]byte, error) { return was.Data, nil })
}

// claimRecovery writes down which replica a shard is recovered from. One that was written
// down for members of the same epoch stays: it may have been done.
func (s systemShard) claimRecovery(ctx context.Context, now, goal shardmap.Record) (shardmap.Record, error) {
	entry := registry.RecoveryEntry(goal)
	was, err := s.get(ctx, entry.Key)
	if err != nil {
		return goal, err
	}
	op := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
	if was.Found {
		held, err := registry.RecordOf(was.Data)
		switch {
		case err != nil:
			return goal, err
		case now.MemberEpoch >= held.MemberEpoch: // that one was done, and the shard lived on
			op.Condition, op.IfVersion = state.IfVersion, was.Version
		case held.Replicas[0] != goal.Replicas[0]:
			return goal, kverr.New(kverr.Conflict, "shard %d: replica %d on node %s was chosen before, and may have taken writes since: start that node and repeat. "+
				"If it is lost too, kvctl export --level any reads what the others have, unless they are quarantined, and kvctl shard recreate %[1]d replaces the shard", goal.Shard, held.Replicas[0].ID, held.Replicas[0].Node.Short())
		default:
			return held, nil
		}
	}
	return goal, s.propose(ctx, []state.Op{op})
}

// recoverOn has the node of the only replica do its part.
func (n *Node) recoverOn(ctx context.Context, goal shardmap.Record, term uint64) (rec shardmap.Record, err error) {
	resp, err := ask(ctx, n.rpc, goal.Replicas[0].Node, stepTimeout, wire.MaybeSent, peerv1.PeerClient.RecoverReplica, &peerv1.RecoverReplicaRequest{
		ClusterId: n.clusterID(), Shard: uint64(goal.Shard), Replica: uint64(goal.Replicas[0].ID), MemberEpoch: goal.MemberEpoch, Term: term,
	})
	if err != nil {
		return rec, err
	}
	return wire.RecordFromProto(resp.GetRecord())
}

// RecoverReplica implements peerv1.PeerServer.
func (s peerService) RecoverReplica(ctx context.Context, req *peerv1.RecoverReplicaRequest) (*peerv1.RecoverReplicaResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	if req.GetReplica() != 0 {
		s.n.log.Warn("making the local replica the only voter of its shard", "shard", shard, "replica", req.GetReplica())
		_, err := s.n.store.Load().Recover(ctx, shard, shardmap.ReplicaID(req.GetReplica()),
			raftstore.Recovery{MemberEpoch: req.GetMemberEpoch(), Term: req.GetTerm()})
		if err != nil {
			return nil, err
		}
	}
	g, here := s.n.group(shard)
	if !here {
		if store := s.n.store.Load(); store == nil || store.Restarts(shard) {
			return nil, kverr.New(kverr.Unavailable, "shard %d: its replica on node %s is being started", shard, s.n.self.Name)
		}
		return &peerv1.RecoverReplicaResponse{}, nil
	}
	p, err := g.Position()
	return &peerv1.RecoverReplicaResponse{
		Replica: uint64(p.Replica), Record: wire.RecordToProto(p.Record), Term: p.Term, LastTerm: p.LastTerm, LastIndex: p.LastIndex,
		Applied: p.Applied, Blank: p.Blank, HasLeader: p.Leads || p.KnowsLeader,
	}, err
}

// overtakeAbandonedMaps raises the map's epoch if a node holds a higher one than m, the system shard's
// own. Only lost replicas of the system shard can have written that map, and its holders would never
// accept ours.
func (s systemShard) overtakeAbandonedMaps(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) error {
	var highest uint64
	for _, node := range status.GetNodes() {
		highest = max(highest, node.GetMapEpoch())
	}
	if highest <= m.Epoch() {
		return nil
	}
	return s.overtake(ctx, highest)
}
