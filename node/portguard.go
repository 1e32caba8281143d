package node

import (
	"context"

	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/userlimit"
)

// portGuard gives the HTTP and Redis ports the gate and the audit log of gRPC. Unlike admitHTTP, it
// never trusts a caller for being on this machine.
type portGuard struct{ n *Node }

var _ executor.Guard = portGuard{}

// Authenticate implements executor.Guard.
func (g portGuard) Authenticate(ctx context.Context, c executor.Credentials) (context.Context, error) {
	caller, err := g.callerOf(c)
	ctx = access.With(peer.NewContext(ctx, &peer.Peer{Addr: httpAddress(c.Remote)}), caller)
	if err == nil {
		err = g.n.access.Call(caller, access.Keys)
	}
	if conn := userlimit.ConnOf(ctx); conn != nil {
		err = g.n.limits.login(ctx, conn, caller, nil, err)
	}
	return ctx, g.n.audited(ctx, caller, c.Port, access.Keys, nil, nil, err)
}

func (g portGuard) callerOf(c executor.Credentials) (*access.Caller, error) {
	if len(c.Certificates) == 0 {
		return holderOf([]string{"Bearer " + c.Token}), nil
	}
	user, err := g.n.security.User(c.Certificates)
	if err != nil {
		return access.User(""), kverr.New(kverr.Unauthenticated, "%w", err)
	}
	return access.User(user), nil
}

// Authorize implements executor.Guard.
func (g portGuard) Authorize(ctx context.Context, call string, right access.Right) error {
	caller := access.From(ctx)
	return g.n.audited(ctx, caller, call, right, nil, nil, g.n.access.Call(caller, right))
}

// Grants implements executor.Guard.
func (g portGuard) Grants(ctx context.Context, right access.Right, key []byte) bool {
	return g.n.access.Grants(access.From(ctx), right, key)
}

// AuthorizeKey implements executor.Guard.
func (g portGuard) AuthorizeKey(ctx context.Context, verb kvserver.Verb, key []byte) error {
	return g.n.authorize(ctx, verb, key)
}

// AuthorizeRange implements executor.Guard.
func (g portGuard) AuthorizeRange(ctx context.Context, verb kvserver.Verb, from, to []byte) error {
	return g.n.authorizeRange(ctx, verb, from, to)
}
