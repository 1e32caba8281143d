package auth

import (
	"context"
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// checkSite refuses the use of keys unless the cluster is a primary. Nodes may still watch, because a
// demoted cluster has to record its last writes. For their clients' watches, they make this check first.
func (g *Guard) checkSite(ctx context.Context, verb kvserver.Verb) error {
	site := g.Site()
	refusal := g.checkPrimary(ctx)
	if site.Role == shardmap.Primary && refusal == nil {
		return nil
	}
	if _, fromNode := authInfo(ctx).(holderInfo); fromNode && verb == kvserver.VerbWatch {
		return nil
	}
	switch site.Role {
	case shardmap.Primary:
		return refusal
	case shardmap.Standby:
		return notPrimary("this cluster is a standby, and serves no clients until it is promoted: connect to its primary, cluster %s", site.Source)
	case shardmap.Replaced:
		return notPrimary("this cluster has been replaced by its standby, and serves no clients: connect to cluster %s", site.Successor)
	}
	const demoted = "this cluster was demoted for a planned switch, and serves no clients: connect to its standby once that is promoted"
	if verb == kvserver.VerbWatch { // watches and mirrors wait, because the demotion may be canceled
		return kverr.New(kverr.Unavailable, demoted)
	}
	return notPrimary(demoted)
}

func notPrimary(format string, args ...any) error {
	return &kverr.Error{Kind: kverr.WrongCluster, Message: fmt.Sprintf(format, args...), Err: kverr.ErrNotPrimary}
}

// Site returns the role by which this node acts.
func (g *Guard) Site() shardmap.Site {
	if g.o.Map == nil {
		return shardmap.Site{}
	}
	site := g.o.Map().Site()
	if next := g.anticipated.Load(); next != nil && next.Epoch >= site.Epoch {
		return *next
	}
	return site
}

// NotPrimary says why this node serves no clients because of its cluster's role or restore, or returns nil.
func (g *Guard) NotPrimary() error { return g.checkSite(context.Background(), kvserver.VerbGet) }

// Anticipate replaces the role in the map until that has a later epoch. A node that has found a
// successor must not wait for a quorum before it refuses clients.
func (g *Guard) Anticipate(site shardmap.Site) { g.anticipated.Store(&site) }

// RequireLease makes a primary refuse clients whenever check fails. It is called for every key.
func (g *Guard) RequireLease(check func() error) { g.lease.Store(&check) }

func (g *Guard) checkLease() error {
	if check := g.lease.Load(); check != nil {
		return (*check)()
	}
	return nil
}

// Version changes whenever a decision about keys may have changed.
func (g *Guard) Version() uint64 {
	site := g.Site()
	if site.Role == shardmap.Replaced {
		site.Epoch++
	}
	version := g.o.Gate.Version() + site.Epoch
	if g.checkPrimary(context.Background()) != nil {
		return ^version
	}
	return version
}
