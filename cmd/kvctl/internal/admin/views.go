package admin

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
)

// This file connects package views to kvctl, which may reach nodes that cannot reach each other.

// View returns what the node at the end of the route sees of the cluster.
func (r Route) View(ctx context.Context) (view views.View, err error) {
	err = r(ctx, func(ctx context.Context, conn Conn) (err error) {
		view, err = views.Ask(ctx, conn)
		return err
	})
	return view, err
}

// Status diagnoses the cluster from the combined views of its nodes.
func (c *Cluster) Status(ctx context.Context) (*health.Report, error) {
	return c.StatusUnless(ctx, func(*health.Report) bool { return false })
}

// StatusUnless is Status, unless the view of the first node is enough for the caller.
func (c *Cluster) StatusUnless(ctx context.Context, enough func(*health.Report) bool) (*health.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, c.StatusTimeout)
	defer cancel()
	view, err := c.Member().View(ctx)
	if err != nil {
		return nil, err
	}
	if status := health.Diagnose(view.Status, time.Now()); !view.HasGaps() || enough(status) {
		return status, nil
	}
	return health.Diagnose(c.Network().Combine(ctx, view), time.Now()), nil
}

// Guard lets a route run a destructive action, or its dry run, only if no node contradicts its
// premise. The premise is checked against the view of the very node that the action runs on.
func (c *Cluster) Guard(to Route, premise views.Premise) Route {
	return func(ctx context.Context, do Action) error {
		return to(ctx, func(ctx context.Context, conn Conn) error {
			decider, err := views.Ask(ctx, conn)
			if err != nil {
				return wire.ErrorFromStatus(err, wire.Unsent)
			}
			if err := c.Network().Confirm(ctx, decider, premise); err != nil {
				return err
			}
			return do(ctx, conn)
		})
	}
}

// Network gives package views its access to nodes.
func (c *Cluster) Network() views.Network {
	return views.Network{Dial: c.contact, Addresses: c.Target.Endpoints}
}

func (c *Cluster) contact(ctx context.Context, node *kvv1.NodeInfo) (views.Contact, error) {
	if c.timedOut.recently(node.GetAddress()) {
		return views.Contact{}, errNoResponse
	}
	conn, status, err := c.probe(ctx, node.GetAddress())
	return views.Contact{Status: status, Admin: conn, Close: conn.close}, err
}
