package auth

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/userlimit"
)

// Authenticate identifies a client of the HTTP or Redis ports. Unlike AdmitHTTP, it never trusts a
// caller for being on this machine.
func (g *Guard) Authenticate(ctx context.Context, c executor.Credentials) (context.Context, error) {
	caller, err := g.callerOf(c)
	ctx = access.With(peer.NewContext(ctx, &peer.Peer{Addr: httpAddress(c.Remote)}), caller)
	if err == nil {
		err = g.o.Gate.Call(caller, access.Keys)
	}
	if conn := userlimit.ConnOf(ctx); conn != nil {
		err = g.limits.login(ctx, conn, caller, nil, err)
	}
	return ctx, g.audited(ctx, caller, c.Port, access.Keys, nil, nil, err)
}

func (g *Guard) callerOf(c executor.Credentials) (*access.Caller, error) {
	if len(c.Certificates) == 0 {
		return holderOf([]string{"Bearer " + c.Token}), nil
	}
	user, err := g.o.Security.User(c.Certificates)
	if err != nil {
		return access.User(""), kverr.New(kverr.Unauthenticated, "%w", err)
	}
	return access.User(user), nil
}

// AdmitHTTP lets in who asks the admin listener: everybody on this machine, and from others those
// who have the right, unless the operator has said that the network is trusted.
func (g *Guard) AdmitHTTP(r *http.Request, right access.Right) error {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if local := err == nil && net.ParseIP(host).IsLoopback(); local || g.o.Config.Insecure || !g.o.Config.Identifies() {
		return nil
	}
	caller := holderOf(r.Header.Values("Authorization"))
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		user, err := g.o.Security.User(r.TLS.PeerCertificates)
		if err != nil {
			return kverr.New(kverr.Unauthenticated, "%w", err)
		}
		caller = access.User(user)
	}
	if r.URL.Path == "/shards" && caller.Name() == "" { // a probe gets the code that it came for: no refusal to write down
		return g.o.Gate.Call(caller, right)
	}
	ctx := peer.NewContext(r.Context(), &peer.Peer{Addr: httpAddress(r.RemoteAddr)})
	return g.audited(ctx, caller, r.URL.Path, right, nil, nil, g.o.Gate.Call(caller, right))
}

// httpAddress is where a request comes from.
type httpAddress string

// Network implements net.Addr.
func (httpAddress) Network() string { return "tcp" }

// String implements net.Addr.
func (a httpAddress) String() string { return string(a) }
