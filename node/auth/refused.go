package auth

import (
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/peers/portmux"
)

// refusedIdle is how long a refused connection may stay open without a call.
const refusedIdle = time.Minute

// RefusingOptions are those of the server for callers without a suitable certificate. It answers
// every call of an unregistered service with the reason.
func (g *Guard) RefusingOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(connCredentials(func(conn net.Conn) credentials.AuthInfo { return refusedInfo(portmux.RefusalOf(conn)) })),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: refusedIdle}),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			from, _ := peer.FromContext(stream.Context())
			reason, _ := from.AuthInfo.(refusedInfo)
			call, _ := grpc.MethodFromServerStream(stream)
			return g.audited(stream.Context(), access.User(""), call, access.OfMethod(call), nil, nil, kverr.New(kverr.Unauthenticated, "%s", string(reason)))
		}),
	}
}

// refusedInfo is why somebody is refused.
type refusedInfo string

// AuthType implements credentials.AuthInfo.
func (refusedInfo) AuthType() string { return "refused" }
