package etcd

import (
	"context"
	"crypto/x509"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/peer"
)

// conn is a client's connection, above TLS.
type conn struct {
	net.Conn
	unread       []byte              // what was read to find the protocol
	base         context.Context     // lets a login count the connection for its user
	certificates []*x509.Certificate // not yet verified
	login        atomic.Pointer[login]
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// AuthType implements credentials.AuthInfo.
func (*conn) AuthType() string { return "etcd" }

// withConn gives the requests of an HTTP connection what gRPC gives its calls.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr(), AuthInfo: c.(*conn)})
}

func connOf(ctx context.Context) *conn {
	from, _ := peer.FromContext(ctx)
	return from.AuthInfo.(*conn)
}
