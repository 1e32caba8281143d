package auth

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// checkSite refuses the use of keys unless the cluster is a primary. Nodes may still watch, because a
// demoted cluster has to record its last writes. For their clients' watches, they make this check first.
func (g *Guard) checkSite(ctx context.Context, verb kvserver.Verb) error {
	site := g.site()
	if site.Role == shardmap.Primary {
		return nil
	}
	if _, fromNode := authInfo(ctx).(holderInfo); fromNode && verb == kvserver.VerbWatch {
		return nil
	}
	switch site.Role {
	case shardmap.Standby:
		return kverr.New(kverr.WrongCluster, "this cluster is a standby, and serves no clients until it is promoted: connect to its primary, cluster %s", site.Source)
	case shardmap.Replaced:
		return kverr.New(kverr.WrongCluster, "this cluster has been replaced by its standby, and serves no clients: connect to cluster %s", site.Successor)
	}
	return kverr.New(kverr.WrongCluster, "this cluster was demoted for a planned switch, and serves no clients: connect to its standby once that is promoted")
}

func (g *Guard) site() shardmap.Site {
	if g.o.Map == nil {
		return shardmap.Site{}
	}
	return g.o.Map().Site()
}

// Version changes whenever a decision about keys may have changed.
func (g *Guard) Version() uint64 { return g.o.Gate.Version() + g.site().Epoch }
