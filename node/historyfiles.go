package node

import (
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/feature"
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
