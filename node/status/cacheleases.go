package status

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/status/leasereport"
	"github.com/ringfort/ringfort/shardmap"
)

// CacheLeases implements adminv1.AdminServer.
func (a *Activity) CacheLeases(ctx context.Context, req *adminv1.CacheLeasesRequest) (*adminv1.CacheLeasesResponse, error) {
	m := a.o.Maps.Map()
	var resp *adminv1.CacheLeasesResponse
	switch {
	case req.GetLocal():
		resp = a.ownLeases(req.GetLimit())
	case m == nil:
		return nil, wire.StatusFromError(kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", a.o.Self.Name))
	default:
		reports := fanout.Map(fanout.Bounded, m.Nodes(), func(node shardmap.Node) *adminv1.CacheLeasesResponse {
			return a.leasesOf(ctx, node)
		})
		resp = leasereport.Merge(reports, req.GetLimit())
	}
	resp.Enabled = true // the kvctl of the previous release still reads it
	return resp, nil
}

func (a *Activity) ownLeases(limit uint32) *adminv1.CacheLeasesResponse {
	own := leasereport.Node{Name: a.o.Self.Name, Stats: a.o.KV.LeaseStats(), Now: a.o.Clock.Mono()}
	store := a.o.Store
	own.Tables = leasereport.Tables(store)
	return leasereport.Local(own, limit)
}

// leasesOf asks a node for its report. It sets no limit, because the sums of a prefix need the
// figures of every node.
func (a *Activity) leasesOf(ctx context.Context, node shardmap.Node) *adminv1.CacheLeasesResponse {
	report, err := a.o.Pool.Admin(node.ID, peers.StatusTimeout, wire.Unsent).CacheLeases(ctx, &adminv1.CacheLeasesRequest{Local: true})
	if err == nil {
		return report
	}
	missing := &adminv1.LeaseNode{Name: node.Name, Error: err.Error()}
	return &adminv1.CacheLeasesResponse{Nodes: []*adminv1.LeaseNode{missing}}
}
