package grpcmem

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/ringfort/ringfort/internal/clientmem"
)

// Credentials returns server credentials whose connections are charged to a pool.
//
// evicted is called when a connection is closed for being too slow. If it is nil, none is closed and only
// responses are charged. That suits a connection from a node, which carries Raft messages and the calls
// of many clients, and itself cancels those of the slow ones.
func Credentials(inner credentials.TransportCredentials, pool *clientmem.Pool, evicted func(net.Addr)) credentials.TransportCredentials {
	return charging{inner, pool, evicted}
}

type charging struct {
	credentials.TransportCredentials
	pool    *clientmem.Pool
	evicted func(net.Addr)
}

// ServerHandshake implements credentials.TransportCredentials.
func (c charging) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	if c.evicted == nil {
		node := &conn{Conn: secured}
		node.unsent.init(c.pool, nil)
		return node, info, nil
	}
	return newClientConn(secured, c.pool, c.evicted), info, nil
}

// Clone implements credentials.TransportCredentials.
func (c charging) Clone() credentials.TransportCredentials {
	return charging{c.TransportCredentials.Clone(), c.pool, c.evicted}
}

type conn struct {
	net.Conn
	evict    func() // nil if it is never closed
	unsent   messages
	received *messages // nil if requests are not charged
}

// localAddr leads from a call to its connection, to which gRPC gives a handler no other access.
type localAddr struct {
	net.Addr
	conn *conn
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c} }

// connOf returns nil if the server of a call was built without Credentials.
func connOf(ctx context.Context) *conn {
	if from, ok := peer.FromContext(ctx); ok {
		addr, _ := from.LocalAddr.(localAddr)
		return addr.conn
	}
	return nil
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.unsent.close()
	return c.Conn.Close()
}

// Evict closes the connection of a call, which is the only way to free what gRPC holds for a client that
// does not read. It does not block.
func Evict(ctx context.Context) {
	if c := connOf(ctx); c != nil && c.evict != nil {
		c.evict()
	}
}

// ChargeTo moves what the connection of a client's call holds, now and later, to a share of the pool.
func ChargeTo(ctx context.Context, share *clientmem.Pool) {
	if c := connOf(ctx); c != nil && c.received != nil {
		c.unsent.account.MoveTo(share)
		c.received.account.MoveTo(share)
	}
}
