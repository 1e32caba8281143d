package node

import (
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/portmux"
)

// This file has the server for those who showed no certificate that is good for what they
// want. It answers every call, but for those of the health service, with the reason.

const (
	maxRefusedBytes = 64 << 10    // of a message: none is read
	refusedIdle     = time.Minute // after which such a connection is closed
)

func (n *Node) refusingOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(connCredentials(func(conn net.Conn) credentials.AuthInfo { return refusedInfo(portmux.RefusalOf(conn)) })),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: refusedIdle}),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			from, _ := peer.FromContext(stream.Context())
			reason, _ := from.AuthInfo.(refusedInfo)
			call, _ := grpc.MethodFromServerStream(stream)
			return n.audited(stream.Context(), access.User(""), call, access.OfMethod(call), nil, nil, kverr.New(kverr.Unauthenticated, "%s", string(reason)))
		}),
	}
}

// refusedInfo is why somebody is refused.
type refusedInfo string

// AuthType implements credentials.AuthInfo.
func (refusedInfo) AuthType() string { return "refused" }
