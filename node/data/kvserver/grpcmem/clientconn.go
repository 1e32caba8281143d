package grpcmem

import (
	"net"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
)

// admitEvery is how often a connection that waits for room looks again.
const admitEvery = 20 * time.Millisecond

// clientConn is a connection that has a time limit, and whose requests are charged too.
type clientConn struct {
	conn
	uploads uploads
	in, out frameScanner // gRPC has one goroutine for each direction

	over chan struct{} // closed when the connection is evicted or closed
	end  func()
}

func newClientConn(raw net.Conn, pool *clientmem.Pool, evicted func(net.Addr)) *clientConn {
	c := &clientConn{conn: conn{Conn: raw}, in: frameScanner{skip: prefaceBytes}, over: make(chan struct{})}
	c.end = sync.OnceFunc(func() { close(c.over) })
	c.evict = sync.OnceFunc(func() {
		evicted(raw.RemoteAddr())
		clientmem.Interrupt(raw.SetDeadline)() // gRPC then closes it, which can block on TLS
		c.end()
	})
	c.unsent.init(pool, c.evict)
	c.uploads.init(pool, c.evict)
	c.received = &c.uploads.messages
	c.uploads.pool, c.uploads.streams = pool, make(map[uint32]upload)
	return c
}

// Read implements net.Conn. It applies backpressure while a large message has no room, unless responses
// are waiting for the flow control credit that may come with the next bytes.
func (c *clientConn) Read(p []byte) (int, error) {
	for !c.uploads.admit() && !c.unsent.account.Charged() {
		select {
		case <-time.After(admitEvery):
		case <-c.over:
			return 0, net.ErrClosed
		}
	}
	n, err := c.Conn.Read(p)
	c.uploads.streamsMu.Lock()
	defer c.uploads.streamsMu.Unlock()
	c.in.scan(p[:n], &c.uploads)
	return n, err
}

// Write implements net.Conn.
func (c *clientConn) Write(p []byte) (int, error) {
	c.out.scan(p, replies{&c.uploads})
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.end()
	c.uploads.close()
	return c.conn.Close()
}
