package status

import (
	"context"
	"math/rand/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// NewRecorder returns the recorder of this node's traffic.
func NewRecorder(self shardmap.NodeID, clk clock.Clock, kv *kvserver.Server, store *raftstore.Store) *traffic.Recorder {
	return traffic.NewRecorder(traffic.Options{
		Self: self, Clock: clk, Random: rand.NewPCG(clk.WallMicros(), 0),
		Totals: func() traffic.Totals { return traffic.TotalsOf(kv.Latencies(), kv.Results()) },
		Disk: func() traffic.Disk {
			db := store.Databases(usageTimeout)
			return traffic.Disk{DataBytes: db.StateBytes(), LogBytes: db.LogBytes()}
		},
	})
}

// Traffic implements adminv1.AdminServer.
func (a *Activity) Traffic(ctx context.Context, req *adminv1.TrafficRequest) (*adminv1.TrafficResponse, error) {
	if req.GetLocal() && req.GetSample() {
		return &adminv1.TrafficResponse{Sample: a.o.Recorder.Requests()}, nil
	}
	var resp *adminv1.TrafficResponse
	if req.GetLocal() {
		resp = a.o.Recorder.Traffic(a.o.Maps.Map(), req.GetLimit())
	} else {
		// The limit applies to the sums, so each node reports as much as it can.
		local := &adminv1.TrafficRequest{Local: true, Limit: traffic.MaxLimit}
		others, missing := peers.AskAll(ctx, a.o.Pool, a.o.Maps.Others(a.o.Self.ID), adminv1.NewAdminClient, adminv1.AdminClient.Traffic, local)
		resp = traffic.MergeTraffic(append(others, a.o.Recorder.Traffic(a.o.Maps.Map(), traffic.MaxLimit)), req.GetLimit())
		resp.Missing = missing
	}
	for _, hot := range resp.Keys {
		if !a.o.Gate.MayRead(access.From(ctx), hot.Key) {
			hot.Key = nil
		}
	}
	return resp, nil
}

// History implements adminv1.AdminServer.
func (a *Activity) History(ctx context.Context, req *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error) {
	if req.GetLocal() {
		return a.history.Local(req), nil
	}
	local := &adminv1.HistoryRequest{Local: true, SpanUs: req.GetSpanUs()}
	own := a.history.Local(local)
	others, missing := peers.AskAll(ctx, a.o.Pool, a.o.Maps.Others(a.o.Self.ID), adminv1.NewAdminClient, adminv1.AdminClient.History, local)
	return a.history.Merge(ctx, append([]*adminv1.HistoryResponse{own}, others...), missing, req.GetSpanUs())
}

// historyPeers implements traffic.Cluster.
type historyPeers struct {
	maps *maps.Holder
	pool *peers.Pool
}

func (p historyPeers) Nodes() []shardmap.Node { return p.maps.Map().Nodes() }

func (p historyPeers) History(ctx context.Context, id shardmap.NodeID, req *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error) {
	return p.pool.Admin(id, peers.StatusTimeout, wire.Unsent).History(ctx, req)
}
