package replicas

import (
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Client calls the replicas on any node of the cluster.
type Client struct {
	Dir     *identity.Dir
	Pool    *peers.Pool
	Leaders *leadersearch.Tracker
}

// awaitFrozenTimeout is short because the keys of the frozen shard are unavailable meanwhile.
const awaitFrozenTimeout = 3 * time.Second

// awaitHistoryTimeout includes the second for which the other node waits.
const awaitHistoryTimeout = 3 * time.Second

// ChangeMembers implements controller.Shards.
func (c Client) ChangeMembers(ctx context.Context, rec shardmap.Record, change *peerv1.ChangeMembersRequest,
) (now shardmap.Record, resp *peerv1.ChangeMembersResponse, err error) {
	change.ClusterId, change.Shard = c.Dir.ClusterID(), uint64(rec.Shard)
	now = rec
	err = c.askLeader(ctx, rec, func(ctx context.Context, peer peerv1.PeerClient) error {
		resp, err = peer.ChangeMembers(ctx, change)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, resp, err
}

// Split implements controller.Shards.
func (c Client) Split(ctx context.Context, rec shardmap.Record, child *shardmap.Record) (parent, splitOff shardmap.Record, err error) {
	req := &peerv1.SplitShardRequest{ClusterId: c.Dir.ClusterID(), Shard: uint64(rec.Shard)}
	if child != nil {
		req.Record, req.Child = wire.RecordToProto(rec), wire.RecordToProto(*child)
	}
	err = c.askLeader(ctx, rec, func(ctx context.Context, peer peerv1.PeerClient) error {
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

// Merge implements controller.Shards.
func (c Client) Merge(ctx context.Context, rec shardmap.Record, step *peerv1.MergeShardRequest) (now shardmap.Record, err error) {
	step.ClusterId = c.Dir.ClusterID()
	err = c.askLeader(ctx, rec, func(ctx context.Context, peer peerv1.PeerClient) error {
		resp, err := peer.MergeShard(ctx, step)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, err
}

// askLeader repeats a step of the controller until the shard's leader answers or refuses, or ctx ends.
func (c Client) askLeader(ctx context.Context, rec shardmap.Record, call func(context.Context, peerv1.PeerClient) error) error {
	request := leadersearch.Request{Shard: func() shardmap.Record { return rec }, Resend: true, RetryFor: leadersearch.UntilCanceled}
	err := c.Leaders.Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) error {
		return call(ctx, c.Pool.Peer(node, controller.StepTimeout, wire.MaybeSent))
	})
	if !request.Final(err) {
		return fmt.Errorf("shard %d: %w (%w)", rec.Shard, err, ctx.Err())
	}
	return err
}

// Place implements controller.Shards.
func (c Client) Place(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	req := &peerv1.PlaceReplicaRequest{ClusterId: c.Dir.ClusterID(), Record: wire.RecordToProto(rec), Replica: uint64(wanted)}
	resp, err := c.Pool.Peer(node, controller.StepTimeout, wire.MaybeSent).PlaceReplica(ctx, req)
	return shardmap.ReplicaID(resp.GetReplica()), err
}

// Discard implements controller.Shards.
func (c Client) Discard(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, replica shardmap.ReplicaID) error {
	req := &peerv1.PlaceReplicaRequest{ClusterId: c.Dir.ClusterID(), Record: wire.RecordToProto(rec), Discard: uint64(replica)}
	_, err := c.Pool.Peer(node, controller.StepTimeout, wire.MaybeSent).PlaceReplica(ctx, req)
	return err
}

// PrepareSplit implements controller.Shards.
func (c Client) PrepareSplit(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, flush bool) (*peerv1.PrepareSplitResponse, error) {
	req := &peerv1.PrepareSplitRequest{ClusterId: c.Dir.ClusterID(), Shard: uint64(shard), Flush: flush}
	return c.Pool.Peer(node, peers.ChangeTimeout, wire.Unsent).PrepareSplit(ctx, req)
}

// AwaitFrozen implements controller.Shards.
func (c Client) AwaitFrozen(ctx context.Context, node shardmap.NodeID, left, right shardmap.Record) error {
	req := &peerv1.MergeShardRequest{
		ClusterId: c.Dir.ClusterID(), Step: peerv1.MergeStep_MERGE_STEP_READY, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right),
	}
	_, err := c.Pool.Peer(node, awaitFrozenTimeout, wire.Unsent).MergeShard(ctx, req)
	return err
}

// AwaitHistory implements controller.Shards.
func (c Client) AwaitHistory(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, source shardmap.ReplicaID) (*peerv1.AwaitHistoryResponse, error) {
	req := &peerv1.AwaitHistoryRequest{ClusterId: c.Dir.ClusterID(), Shard: uint64(shard), Source: uint64(source)}
	return peerv1.NewHistoryClient(c.Pool.To(node, awaitHistoryTimeout, wire.Unsent)).AwaitHistory(ctx, req)
}

// TransferLeader implements controller.Shards.
func (c Client) TransferLeader(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error {
	req := &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: string(to)}
	_, err := c.Pool.Admin(from, peers.ChangeTimeout, wire.MaybeSent).TransferLeader(ctx, req)
	return err
}

// RelayTransfer implements controller.Shards.
func (c Client) RelayTransfer(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error {
	req := &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: string(to), FromNode: string(from)}
	_, err := c.Pool.Admin(to, peers.ChangeTimeout, wire.MaybeSent).TransferLeader(ctx, req)
	return err
}

// Position implements controller.Shards.
func (c Client) Position(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID) (p group.Position, hasLeader bool, err error) {
	req := &peerv1.RecoverReplicaRequest{ClusterId: c.Dir.ClusterID(), Shard: uint64(shard)}
	resp, err := c.Pool.Peer(node, peers.StatusTimeout, wire.Unsent).RecoverReplica(ctx, req)
	if err != nil || resp.GetReplica() == 0 {
		return p, false, err
	}
	p = group.Position{
		Replica: shardmap.ReplicaID(resp.GetReplica()), Term: resp.GetTerm(), LastTerm: resp.GetLastTerm(), LastIndex: resp.GetLastIndex(),
		Applied: resp.GetApplied(), Blank: resp.GetBlank(),
	}
	p.Record, err = wire.RecordFromProto(resp.GetRecord())
	return p, resp.GetHasLeader(), err
}

// Recover implements controller.Shards.
func (c Client) Recover(ctx context.Context, goal shardmap.Record, term uint64) (shardmap.Record, error) {
	only := goal.Replicas[0]
	req := &peerv1.RecoverReplicaRequest{
		ClusterId: c.Dir.ClusterID(), Shard: uint64(goal.Shard), Replica: uint64(only.ID), MemberEpoch: goal.MemberEpoch, Term: term,
	}
	resp, err := c.Pool.Peer(only.Node, controller.StepTimeout, wire.MaybeSent).RecoverReplica(ctx, req)
	if err != nil {
		return shardmap.Record{}, err
	}
	return wire.RecordFromProto(resp.GetRecord())
}

// inventoryTimeout is how long a node may take to list its replicas.
const inventoryTimeout = 5 * time.Second

// Inventory implements recovery.Nodes.
func (c Client) Inventory(ctx context.Context, node shardmap.NodeID) (recovery.Inventory, error) {
	resp, err := c.Pool.Peer(node, inventoryTimeout, wire.Unsent).Inventory(ctx, &peerv1.InventoryRequest{ClusterId: c.Dir.ClusterID()})
	if err != nil {
		return recovery.Inventory{}, err
	}
	return recovery.InventoryFromProto(resp)
}

// Seed implements recovery.Cluster.
func (c Client) Seed(ctx context.Context, rec shardmap.Record, version uint64) error {
	// The map already names the replica, so continue even if the operator has disconnected.
	_, err := c.Pool.Peer(rec.Replicas[0].Node, controller.StepTimeout, wire.MaybeSent).SeedReplica(context.WithoutCancel(ctx),
		&peerv1.SeedReplicaRequest{ClusterId: c.Dir.ClusterID(), Shard: uint64(rec.Shard), Version: version})
	return err
}

// ClusterID implements backfill.Peers.
func (c Client) ClusterID() string { return c.Dir.ClusterID() }

// History implements backfill.Peers.
func (c Client) History(ctx context.Context, node shardmap.NodeID) (peerv1.HistoryClient, error) {
	conn, err := c.Pool.Ready(ctx, node)
	if err != nil {
		return nil, err
	}
	return peerv1.NewHistoryClient(conn), nil
}
