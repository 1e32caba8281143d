package auth

import (
	"context"
	"crypto/x509"
	"net/http"

	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// Authenticate identifies a client of the HTTP or Redis ports.
func (g *Guard) Authenticate(ctx context.Context, c executor.Credentials) (context.Context, error) {
	caller, err := g.callerOf(c.Certificates, []string{"Bearer " + c.Token})
	ctx = access.With(peer.NewContext(ctx, &peer.Peer{Addr: httpAddress(c.Remote)}), caller)
	if err == nil {
		err = g.o.Gate.Call(caller, access.Keys)
	}
	if err == nil && c.Strict {
		err = g.o.Gate.CheckToken(caller)
	}
	// The gate takes the holder of a malformed token for somebody who has presented nothing.
	if kverr.KindOf(err) == kverr.Unauthenticated && c.Token != "" && len(c.Certificates) == 0 && caller.Name() == "" {
		err = kverr.New(kverr.Unauthenticated, "the token is invalid: check that it is complete, or create one with kvctl user token NAME")
	}
	if conn := userlimit.ConnOf(ctx); conn != nil {
		err = g.limits.login(ctx, conn, caller, nil, err)
	}
	return ctx, g.audited(ctx, caller, c.Port, access.Keys, nil, nil, err)
}

func (g *Guard) callerOf(shown []*x509.Certificate, authorization []string) (*access.Caller, error) {
	if len(shown) == 0 {
		return holderOf(authorization), nil
	}
	user, err := g.o.Security.User(shown)
	if err != nil {
		return access.User(""), kverr.New(kverr.Unauthenticated, "%w", err)
	}
	return access.Certified(user, certs.IssuedAt(shown[0])), nil
}

func (g *Guard) callerOfHTTP(r *http.Request) (*access.Caller, error) {
	var shown []*x509.Certificate
	if r.TLS != nil {
		shown = r.TLS.PeerCertificates
	}
	return g.callerOf(shown, r.Header.Values("Authorization"))
}

// AdmitHTTP checks and audits a request to the admin listener, by the same rules as a gRPC call.
func (g *Guard) AdmitHTTP(r *http.Request, right access.Right) error {
	if right == access.Anybody {
		return nil
	}
	caller, err := g.callerOfHTTP(r)
	if err != nil {
		return err
	}
	if r.URL.Path == "/shards" && caller.Name() == "" { // a probe gets the code that it came for: no refusal to write down
		return g.o.Gate.Call(caller, right)
	}
	ctx := peer.NewContext(r.Context(), &peer.Peer{Addr: httpAddress(r.RemoteAddr)})
	return g.audited(ctx, caller, r.URL.Path, right, nil, nil, g.o.Gate.Call(caller, right))
}

// PermitsHTTP reports whether AdmitHTTP would admit a request. It neither counts nor audits a refusal.
func (g *Guard) PermitsHTTP(r *http.Request, right access.Right) bool {
	caller, err := g.callerOfHTTP(r)
	return err == nil && g.o.Gate.Permits(caller, right)
}

// httpAddress is where a request comes from.
type httpAddress string

// Network implements net.Addr.
func (httpAddress) Network() string { return "tcp" }

// String implements net.Addr.
func (a httpAddress) String() string { return string(a) }
