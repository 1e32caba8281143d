package node

import (
	"context"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/node/purge"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the history files to the node's settings and status.

// historyLimits returns the settings that bound the history files. They are provisional until the node
// has asked its peers for their maps, since they may have been raised while it was down (HF8).
func (n *Node) historyLimits() history.Limits {
	unpolled := n.maps.unpolled.Load() // before the map, which the poll may replace
	m := n.maps.Map()
	cfg := n.settings.Of(m)
	turnedOff := cfg.HistoryKeep == 0
	return history.Limits{Keep: cfg.HistoryKeep, Bytes: cfg.HistoryBytes, Provisional: m == nil || unpolled && !turnedOff}
}

// addHistoryStatus completes a status that lists the running replicas.
func addHistoryStatus(status *adminv1.NodeStatusResponse, store *raftstore.Store) {
	if !feature.HistoryFiles.EnabledAt(store.Level()) {
		return
	}
	h := store.HistoryStatus()
	status.History = &adminv1.HistoryStatus{
		KeepUs: uint64(h.Limits.Keep.Microseconds()), Bytes: uint64(h.Bytes), LimitBytes: uint64(h.Limits.Bytes),
		LimitedBy: string(h.LimitedBy), Fetching: uint32(store.Backfill().Stats().Fetching),
	}
	if h.Problem != nil {
		status.History.Problem = h.Problem.Error()
	}
	for _, r := range status.Replicas {
		if reach, known := h.Reach[shardmap.ShardID(r.Shard)]; known {
			r.HistoryUs = proto.Uint64(uint64(reach.Microseconds()))
		}
	}
}

func (n *Node) purged() shardmap.PurgeFloors { return n.maps.Map().Purged() }

func purgeService(n *Node) purge.Service {
	return purge.Service{
		Self: n.self, Map: n.maps.Map, Controller: n.controller, Replicas: n.store.Load(), ShardTime: portPeers{n}.shardTime,
		AskVersions: func(ctx context.Context) []*adminv1.LeaderVersionsResponse {
			answers, _ := askOthers(ctx, n, adminv1.NewHistoryClient, adminv1.HistoryClient.LeaderVersions, &adminv1.LeaderVersionsRequest{})
			return answers
		},
		AskStatus: func(ctx context.Context, req *adminv1.PurgeStatusRequest) ([]*adminv1.PurgeStatusResponse, []*adminv1.MissingNode) {
			return askOthers(ctx, n, adminv1.NewHistoryClient, adminv1.HistoryClient.PurgeStatus, req)
		},
	}
}

// requestDiscards tells the leaders that this node has started with --allow-stale-data (V1).
func (n *Node) requestDiscards(ctx context.Context) {
	n.store.Load().RequestDiscards(ctx, func(ctx context.Context, rec shardmap.Record) error {
		_, _, err := n.shards().ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{DiscardHistory: true})
		return err
	})
}
