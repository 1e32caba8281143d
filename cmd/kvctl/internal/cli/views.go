package cli

import (
	"context"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file connects package views to kvctl, which may reach nodes that cannot reach each other.

// askView returns the view of the first member that responds.
func (a *app) askView(ctx context.Context) (view views.View, err error) {
	err = a.askMember(ctx, viewInto(&view))
	return view, err
}

func viewInto(view *views.View) adminCall {
	return func(ctx context.Context, admin adminv1.AdminClient) (err error) {
		*view, err = views.Ask(ctx, admin)
		return err
	}
}

// guarded makes a destructive call, or its dry run, only if no node contradicts its premise. The
// premise is checked against the view of the very node that receives the call.
func (a *app) guarded(premise views.Premise, call adminCall) adminCall {
	return func(ctx context.Context, admin adminv1.AdminClient) error {
		decider, err := views.Ask(ctx, admin)
		if err != nil {
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		if err := a.network().Confirm(ctx, decider, premise); err != nil {
			return err
		}
		return call(ctx, admin)
	}
}

func (a *app) network() views.Network {
	return views.Network{Dial: a.contact, Addresses: a.target.Endpoints}
}

func (a *app) contact(ctx context.Context, node *kvv1.NodeInfo) (views.Contact, error) {
	address := node.GetAddress()
	if a.timedOut.recently(address) {
		return views.Contact{}, kverr.New(kverr.Unavailable, "%s: no response within %v", address, probeTimeout)
	}
	admin, closeConn, err := a.dialAdmin(address)
	if err != nil {
		return views.Contact{}, err
	}
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	status, err := admin.NodeStatus(probe, &adminv1.NodeStatusRequest{})
	if err != nil {
		closeConn()
		if time.Since(began) >= probeTimeout {
			a.timedOut.add(address)
		}
		return views.Contact{}, wire.ErrorFromStatus(err, wire.Unsent)
	}
	return views.Contact{Status: status, Admin: admin, Close: closeConn}, nil
}

// retryAfterTimeout is how long a command does not wait again for an address that did not respond.
// Otherwise a dead machine would delay every poll, and the recovery of every shard.
const retryAfterTimeout = 10 * time.Second

// timeouts remembers when addresses last failed to respond. It is safe for concurrent use.
type timeouts struct{ at sync.Map }

func (t *timeouts) add(address string) { t.at.Store(address, time.Now()) }

// last returns the addresses with those at the end that have ever timed out. A command with several
// steps would otherwise wait for a dead first endpoint in each of them.
func (t *timeouts) last(addresses []string) []string {
	var others, late []string
	for _, address := range addresses {
		if _, found := t.at.Load(address); found {
			late = append(late, address)
		} else {
			others = append(others, address)
		}
	}
	return append(others, late...)
}

func (t *timeouts) recently(address string) bool {
	at, found := t.at.Load(address)
	return found && time.Since(at.(time.Time)) < retryAfterTimeout
}
