package auth

import (
	"context"
	"errors"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
)

// gateCredentials tell the gate whom the certificate of a connection names.
var gateCredentials = connCredentials(func(conn net.Conn) credentials.AuthInfo { return holderInfo(security.HolderOf(conn)) })

// PeerCredentials returns the credentials of the server for other nodes.
func PeerCredentials() credentials.TransportCredentials { return gateCredentials }

// ClientCredentials returns the credentials of the server for clients, which also count connections.
func (g *Guard) ClientCredentials() credentials.TransportCredentials {
	return clientCredentials{gateCredentials, g.limits}
}

// ServerOptions are those of servers that ask the gate about each call.
func (g *Guard) ServerOptions(creds credentials.TransportCredentials) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(creds),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, call *grpc.UnaryServerInfo, answer grpc.UnaryHandler) (any, error) {
			ctx, err := g.admit(ctx, call.FullMethod, req)
			if err != nil {
				return nil, err
			}
			return answer(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, call *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			ctx, err := g.admit(stream.Context(), call.FullMethod, nil)
			if err != nil {
				return err
			}
			return serve(service, calledStream{stream, ctx})
		}),
	}
}

// admit lets a call in, and returns its context with who makes it. req is nil for a stream.
func (g *Guard) admit(ctx context.Context, method string, req any) (context.Context, error) {
	caller, right := callerOf(ctx), access.OfMethod(method)
	err := g.limits.admit(ctx, caller, method, right, req, g.o.Gate.Call(caller, right))
	err = g.audited(ctx, caller, method, right, req, nil, err)
	if method == kvv1.KV_Stream_FullMethodName && errors.Is(err, kverr.Denied) {
		// This is a client's login. It would take any other refusal for an outage, and wait for its timeout.
		err = kverr.New(kverr.Unauthenticated, "%v", err)
	}
	return access.With(ctx, caller), err
}

// callerOf is whom the certificate of the connection names, or else the token of the call.
func callerOf(ctx context.Context) *access.Caller {
	if info, ok := authInfo(ctx).(interface{ holder() security.Holder }); ok {
		switch holder := info.holder(); holder.Kind {
		case certs.Node:
			return access.Node()
		case certs.User:
			return access.Certified(holder.Name, holder.Issued)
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

// calledStream is a stream whose context has who called.
type calledStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s calledStream) Context() context.Context { return s.ctx }

// holderInfo is whom the certificate of a connection names.
type holderInfo security.Holder

func (h holderInfo) holder() security.Holder { return security.Holder(h) }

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
