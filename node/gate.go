package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/security"
)

// This file has the way of a call past the gate, which decides who may do what.

// newGate returns the gate of this node, without a table.
func (n *Node) newGate() *access.Gate {
	identifies := n.identifies()
	return access.New(access.Options{
		Identifies: identifies, Now: n.now, Logger: n.log,
		// The first level knows no table, and without certificates nobody can be told apart.
		OpenWithout: func() bool {
			return !identifies || n.maps.Map() != nil && n.maps.Map().Level() < feature.AccessControl.Level
		},
	})
}

// identifies reports whether everybody needs a certificate or a token here.
func (n *Node) identifies() bool { return n.cfg.Certs != "" && !n.cfg.CertsOptional }

// gateCredentials tell the gate whom the certificate of a connection names.
var gateCredentials = connCredentials(func(conn net.Conn) credentials.AuthInfo { return holderInfo(security.HolderOf(conn)) })

// gateOptions are those of servers that ask the gate about each call.
func (n *Node) gateOptions(creds credentials.TransportCredentials) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(creds),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, call *grpc.UnaryServerInfo, answer grpc.UnaryHandler) (any, error) {
			ctx, err := n.admit(ctx, call.FullMethod, req)
			if err != nil {
				return nil, err
			}
			return answer(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, call *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			ctx, err := n.admit(stream.Context(), call.FullMethod, nil)
			if err != nil {
				return err
			}
			return serve(service, calledStream{stream, ctx})
		}),
	}
}

// admit lets a call in, and returns its context with who makes it. req is nil for a stream.
func (n *Node) admit(ctx context.Context, method string, req any) (context.Context, error) {
	caller, right := callerOf(ctx), access.OfMethod(method)
	err := n.limits.admit(ctx, caller, method, right, req, n.access.Call(caller, right))
	err = n.audited(ctx, caller, method, right, req, nil, err)
	if method == kvv1.KV_Stream_FullMethodName && errors.Is(err, kverr.Denied) {
		// This is a client's login. It would take any other refusal for an outage, and wait for its timeout.
		err = kverr.New(kverr.Unauthenticated, "%v", err)
	}
	return access.With(ctx, caller), err
}

// callerOf is whom the certificate of the connection names, or else the token of the call.
func callerOf(ctx context.Context) *access.Caller {
	if info, ok := authInfo(ctx).(interface{ holder() certs.Identity }); ok {
		switch holder := info.holder(); holder.Kind {
		case certs.Node:
			return access.Node()
		case certs.User:
			return access.User(holder.Name)
		}
	}
	return holderOf(metadata.ValueFromIncomingContext(ctx, "authorization"))
}

// holderOf is who shows a token in the headers of a call; nobody in particular without one.
func holderOf(authorization []string) *access.Caller {
	for _, header := range authorization {
		if token, bearer := strings.CutPrefix(header, "Bearer "); bearer {
			if caller, is := access.Holder(token); is {
				return caller
			}
		}
	}
	return access.User("")
}

// admitHTTP lets in who asks the admin listener: everybody on this machine, and from others those
// who have the right, unless the operator has said that the network is trusted.
func (n *Node) admitHTTP(r *http.Request, right access.Right) error {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if local := err == nil && net.ParseIP(host).IsLoopback(); local || n.cfg.Insecure || !n.identifies() {
		return nil
	}
	caller := holderOf(r.Header.Values("Authorization"))
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		user, err := n.security.User(r.TLS.PeerCertificates)
		if err != nil {
			return kverr.New(kverr.Unauthenticated, "%w", err)
		}
		caller = access.User(user)
	}
	if r.URL.Path == "/shards" && caller.Name() == "" { // a probe gets the code that it came for: no refusal to write down
		return n.access.Call(caller, right)
	}
	ctx := peer.NewContext(r.Context(), &peer.Peer{Addr: httpAddress(r.RemoteAddr)})
	return n.audited(ctx, caller, r.URL.Path, right, nil, nil, n.access.Call(caller, right))
}

// httpAddress is where a request comes from.
type httpAddress string

// Network implements net.Addr.
func (httpAddress) Network() string { return "tcp" }

// String implements net.Addr.
func (a httpAddress) String() string { return string(a) }

// calledStream is a stream whose context has who called.
type calledStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s calledStream) Context() context.Context { return s.ctx }

// rightOf is what verbs on keys need.
var rightOf = map[kvserver.Verb]access.Right{
	kvserver.VerbGet: access.Read, kvserver.VerbScan: access.Read, kvserver.VerbWatch: access.Read, kvserver.VerbLease: access.Read,
	kvserver.VerbPut: access.Write, kvserver.VerbDelete: access.Write, kvserver.VerbAdd: access.Write, kvserver.VerbExpire: access.Write,
	kvserver.VerbSubscribe: access.Read, kvserver.VerbPublish: access.Write,
}

func (n *Node) authorize(ctx context.Context, verb kvserver.Verb, key []byte) error {
	err := n.access.Key(access.From(ctx), rightOf[verb], key)
	if err == nil {
		return nil
	}
	return n.audited(ctx, access.From(ctx), string(verb), rightOf[verb], nil, key, err)
}

func (n *Node) authorizeRange(ctx context.Context, verb kvserver.Verb, from, to []byte) error {
	if verb == kvserver.VerbDeleteRange { // Its scan and each of its deletes are authorized separately.
		n.auditRangeDelete(ctx, from, to)
		return nil
	}
	if verb == kvserver.VerbLease {
		if err := n.access.Call(access.From(ctx), access.Lease); err != nil {
			return n.audited(ctx, access.From(ctx), string(verb), access.Lease, nil, database.From(ctx).Bound(from), err)
		}
	}
	err := n.access.Range(access.From(ctx), rightOf[verb], database.From(ctx), from, to)
	if err == nil {
		return nil
	}
	return n.audited(ctx, access.From(ctx), string(verb), rightOf[verb], nil, database.From(ctx).Bound(from), err)
}

// holderInfo is whom the certificate of a connection names.
type holderInfo certs.Identity

func (h holderInfo) holder() certs.Identity { return certs.Identity(h) }

// AuthType implements credentials.AuthInfo.
func (holderInfo) AuthType() string { return "certificate" }

// connCredentials pass on what the listener has found out about a connection.
type connCredentials func(net.Conn) credentials.AuthInfo

// ServerHandshake implements credentials.TransportCredentials.
func (c connCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, c(conn), nil
}

// ClientHandshake implements credentials.TransportCredentials.
func (connCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("server credentials cannot be used for a client handshake")
}

// Info implements credentials.TransportCredentials.
func (connCredentials) Info() credentials.ProtocolInfo { return credentials.ProtocolInfo{} }

// Clone implements credentials.TransportCredentials.
func (c connCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials.
func (connCredentials) OverrideServerName(string) error { return nil }
