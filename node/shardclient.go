package node

import (
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// shardClient implements controller.Shards with calls to the peer services of the nodes.
type shardClient struct{ n *Node }

func (n *Node) shards() shardClient { return shardClient{n} }

// awaitFrozenTimeout is short because the keys of the frozen shard are unavailable meanwhile.
const awaitFrozenTimeout = 3 * time.Second

// awaitHistoryTimeout includes the second for which the other node waits.
const awaitHistoryTimeout = 3 * time.Second

func (s shardClient) ChangeMembers(ctx context.Context, rec shardmap.Record, change *peerv1.ChangeMembersRequest,
) (now shardmap.Record, resp *peerv1.ChangeMembersResponse, err error) {
	change.ClusterId, change.Shard = s.n.clusterID(), uint64(rec.Shard)
	now = rec
	err = s.askLeader(ctx, rec, func(peer peerv1.PeerClient) error {
		resp, err = peer.ChangeMembers(ctx, change)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, resp, err
}

func (s shardClient) Split(ctx context.Context, rec shardmap.Record, child *shardmap.Record) (parent, splitOff shardmap.Record, err error) {
	req := &peerv1.SplitShardRequest{ClusterId: s.n.clusterID(), Shard: uint64(rec.Shard)}
	if child != nil {
		req.Record, req.Child = wire.RecordToProto(rec), wire.RecordToProto(*child)
	}
	err = s.askLeader(ctx, rec, func(peer peerv1.PeerClient) error {
		resp, err := peer.SplitShard(ctx, req)
		if err == nil {
			parent, err = wire.RecordFromProto(resp.GetRecord())
		}
		if err == nil && resp.GetChild() != nil {
			splitOff, err = wire.RecordFromProto(resp.GetChild())
		}
		return err
	})
	return parent, splitOff, err
}

func (s shardClient) Merge(ctx context.Context, rec shardmap.Record, step *peerv1.MergeShardRequest) (now shardmap.Record, err error) {
	step.ClusterId = s.n.clusterID()
	err = s.askLeader(ctx, rec, func(peer peerv1.PeerClient) error {
		resp, err := peer.MergeShard(ctx, step)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, err
}

// askLeader calls the members of a shard in turn until its leader answers or refuses.
func (s shardClient) askLeader(ctx context.Context, rec shardmap.Record, call func(peerv1.PeerClient) error) error {
	for {
		var last error
		for _, r := range rec.Replicas {
			err := call(s.n.pool.Peer(r.Node, controller.StepTimeout, wire.MaybeSent))
			if err == nil || kverr.KindOf(err) == kverr.Conflict || kverr.KindOf(err) == kverr.Invalid {
				return err
			}
			if kverr.KindOf(err) != kverr.NotLeader || last == nil {
				last = err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("shard %d: %w (%w)", rec.Shard, last, ctx.Err())
		case <-time.After(controller.StepPause):
		}
	}
}

func (s shardClient) Place(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	req := &peerv1.PlaceReplicaRequest{ClusterId: s.n.clusterID(), Record: wire.RecordToProto(rec), Replica: uint64(wanted)}
	resp, err := s.n.pool.Peer(node, controller.StepTimeout, wire.MaybeSent).PlaceReplica(ctx, req)
	return shardmap.ReplicaID(resp.GetReplica()), err
}

func (s shardClient) Discard(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, replica shardmap.ReplicaID) error {
	req := &peerv1.PlaceReplicaRequest{ClusterId: s.n.clusterID(), Record: wire.RecordToProto(rec), Discard: uint64(replica)}
	_, err := s.n.pool.Peer(node, controller.StepTimeout, wire.MaybeSent).PlaceReplica(ctx, req)
	return err
}

func (s shardClient) PrepareSplit(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, flush bool) (*peerv1.PrepareSplitResponse, error) {
	req := &peerv1.PrepareSplitRequest{ClusterId: s.n.clusterID(), Shard: uint64(shard), Flush: flush}
	return s.n.pool.Peer(node, changeTimeout, wire.Unsent).PrepareSplit(ctx, req)
}

func (s shardClient) AwaitFrozen(ctx context.Context, node shardmap.NodeID, left, right shardmap.Record) error {
	req := &peerv1.MergeShardRequest{
		ClusterId: s.n.clusterID(), Step: peerv1.MergeStep_MERGE_STEP_READY, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right),
	}
	_, err := s.n.pool.Peer(node, awaitFrozenTimeout, wire.Unsent).MergeShard(ctx, req)
	return err
}

func (s shardClient) AwaitHistory(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, source shardmap.ReplicaID) (*peerv1.AwaitHistoryResponse, error) {
	req := &peerv1.AwaitHistoryRequest{ClusterId: s.n.clusterID(), Shard: uint64(shard), Source: uint64(source)}
	return peerv1.NewHistoryClient(s.n.pool.To(node, awaitHistoryTimeout, wire.Unsent)).AwaitHistory(ctx, req)
}

func (s shardClient) TransferLeader(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error {
	req := &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: string(to)}
	_, err := s.n.pool.Admin(from, changeTimeout, wire.MaybeSent).TransferLeader(ctx, req)
	return err
}

func (s shardClient) RelayTransfer(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error {
	req := &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: string(to), FromNode: string(from)}
	_, err := s.n.pool.Admin(to, changeTimeout, wire.MaybeSent).TransferLeader(ctx, req)
	return err
}

func (s shardClient) Position(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID) (p raftstore.Position, hasLeader bool, err error) {
	req := &peerv1.RecoverReplicaRequest{ClusterId: s.n.clusterID(), Shard: uint64(shard)}
	resp, err := s.n.pool.Peer(node, statusTimeout, wire.Unsent).RecoverReplica(ctx, req)
	if err != nil || resp.GetReplica() == 0 {
		return p, false, err
	}
	p = raftstore.Position{
		Replica: shardmap.ReplicaID(resp.GetReplica()), Term: resp.GetTerm(), LastTerm: resp.GetLastTerm(), LastIndex: resp.GetLastIndex(),
		Applied: resp.GetApplied(), Blank: resp.GetBlank(),
	}
	p.Record, err = wire.RecordFromProto(resp.GetRecord())
	return p, resp.GetHasLeader(), err
}

func (s shardClient) Recover(ctx context.Context, goal shardmap.Record, term uint64) (shardmap.Record, error) {
	only := goal.Replicas[0]
	req := &peerv1.RecoverReplicaRequest{
		ClusterId: s.n.clusterID(), Shard: uint64(goal.Shard), Replica: uint64(only.ID), MemberEpoch: goal.MemberEpoch, Term: term,
	}
	resp, err := s.n.pool.Peer(only.Node, controller.StepTimeout, wire.MaybeSent).RecoverReplica(ctx, req)
	if err == nil && goal.Shard == shardmap.SystemShard {
		err = s.n.restoreFirstEntries(ctx)
	}
	if err != nil {
		return shardmap.Record{}, err
	}
	return wire.RecordFromProto(resp.GetRecord())
}

func (s shardClient) Inventory(ctx context.Context, node shardmap.NodeID) (recovery.Inventory, error) {
	return recreator(s).Inventory(ctx, node)
}
