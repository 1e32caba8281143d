package etcd

import (
	"cmp"
	"context"
	"errors"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/etcd/members"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// portName names the port in the audit log.
const portName = "etcd"

// login is who calls on a connection. It is immutable, and serves until the token or the access table changes.
type login struct {
	token   string
	version uint64          // of the gate
	values  context.Context // names the caller to the executor
	usage   *userlimit.User
	memory  *clientmem.Pool
	session session.Session
}

func firstValue(ctx context.Context, key string) string {
	if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

func tokenOf(ctx context.Context) string {
	token := firstValue(ctx, rpctypes.TokenFieldNameGRPC)
	if token == "" {
		token = firstValue(ctx, rpctypes.TokenFieldNameSwagger)
	}
	return strings.TrimPrefix(token, "Bearer ")
}

// identify returns the login of a call.
func (s *Server) identify(ctx context.Context) (*login, error) {
	c, token := connOf(ctx), tokenOf(ctx)
	if l := c.login.Load(); l != nil && l.token == token && l.version == s.o.Gate.Version() {
		return l, nil
	}
	l, err := s.logIn(c, token)
	if err == nil {
		c.login.Store(l)
	}
	return l, err
}

// logIn checks what a client has presented. As in etcd, a token takes precedence over a certificate.
func (s *Server) logIn(c *conn, token string) (*login, error) {
	if s.o.Executor.Map() == nil {
		return nil, kvserver.ErrNotInitialized
	}
	l := &login{token: token, version: s.o.Gate.Version()}
	shown := executor.Credentials{Port: portName, Remote: c.RemoteAddr().String(), Certificates: c.certificates}
	if token != "" && !s.ignores(token) {
		shown.Token = token
		shown.Certificates = nil
		shown.Strict = true
	}
	var err error
	if l.values, err = s.o.Executor.Authenticate(c.base, shown); err != nil {
		return nil, refusalOf(shown, err)
	}
	caller := access.From(l.values)
	namespace, err := s.o.Gate.Namespace(caller)
	if err != nil {
		return nil, err
	}
	l.usage = caller.Usage
	l.memory = l.usage.Memory(s.o.Executor.Memory())
	l.session = s.newSession(namespace)
	return l, nil
}

func (s *Server) newSession(namespace string) session.Session {
	return session.Session{
		Namespace: s.o.Namespaces.Open(namespace), Guard: s.o.Guard,
		ClusterID: members.ClusterID(s.o.ClusterID(), namespace), MemberID: members.ID(s.o.Self),
	}
}

// refusalOf keeps the reason for which a certificate is refused, since etcd has no text for that.
func refusalOf(shown executor.Credentials, err error) error {
	switch {
	case !errors.Is(err, kverr.Unauthenticated) || shown.Token != "":
		return err
	case len(shown.Certificates) == 0:
		return rpctypes.ErrGRPCUserEmpty
	}
	return status.Error(codes.Unauthenticated, "ringfort: "+err.Error())
}

// authEnabled reports whether credentials can make a difference.
func (s *Server) authEnabled() bool { return s.o.Identifies || s.o.Gate.Tokens() }

// ignores reports whether a secret is to be ignored, as etcd does while authentication is disabled. One that
// has the form of a token never is: its holder would use the default namespace instead of its own.
func (s *Server) ignores(secret string) bool {
	_, isToken := access.Holder(secret)
	return !isToken && !s.authEnabled()
}

// authService implements pb.AuthServer. Its two methods need no login.
type authService struct {
	pb.UnimplementedAuthServer
	port *Server
}

// Authenticate implements pb.AuthServer. It returns the user's token itself, which every node can check.
func (a authService) Authenticate(ctx context.Context, req *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if a.port.ignores(req.Password) {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	token := req.Password
	if holder, isToken := access.Holder(token); !isToken || holder.Name() != req.Name {
		token = "invalid" // the guard refuses and audits it
	}
	l, err := a.port.logIn(connOf(ctx), token)
	if kverr.IsDenial(kverr.KindOf(err)) {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	if err != nil {
		return nil, err
	}
	l.usage.Exempt(ctx) // a client authenticates before it opens the stream that renews its leases
	return &pb.AuthenticateResponse{Header: headerOf(ctx, l), Token: token}, nil
}

// AuthStatus implements pb.AuthServer.
func (a authService) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	res := &pb.AuthStatusResponse{Enabled: a.port.authEnabled(), AuthRevision: cmp.Or(a.port.o.Gate.Held().GetVersion(), 1)}
	if l := a.port.optionalLogin(ctx); l != nil {
		res.Header = headerOf(ctx, l)
	} else {
		res.Header = a.port.probeLogin().session.Header(0)
	}
	return res, nil
}

// optionalLogin returns nil for a caller who would be refused. It spares the audit log those who show nothing.
func (s *Server) optionalLogin(ctx context.Context) *login {
	if s.o.Identifies && len(connOf(ctx).certificates) == 0 && tokenOf(ctx) == "" {
		return nil
	}
	l, _ := s.identify(ctx) // the refusal has been audited
	return l
}

// headerOf has the revision 0 if the namespace does not answer at once, which must not fail a login.
func headerOf(ctx context.Context, l *login) *pb.ResponseHeader {
	c := newCall(ctx, l)
	state, _ := members.LastKnown(c)
	return c.session.Header(state.Revision)
}
