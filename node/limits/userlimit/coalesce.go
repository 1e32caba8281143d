package userlimit

import (
	"context"
	"net"
	"time"
)

const (
	// floodRate is how many refused messages per second make a flood. A refused batch counts once, because
	// it already shares its costs, and a pause can make a refusal miss its deadline.
	floodRate = 150
	// coalesceFor is how long the requests of a flood collect in the socket. It is small beside the
	// duration of a cache lease and the TTL of an ephemeral key (UL3).
	coalesceFor = 50 * time.Millisecond
	// blockedRead is longer than it takes to read data that has already arrived.
	blockedRead = 100 * time.Microsecond
)

// Coalescing returns the connection for a server that goes on reading while refusals are delayed, as gRPC
// does. While the user floods the node, its requests are read in batches, whose refusals then share
// wake-ups, TLS records and system calls. Only a reader that has caught up pauses, so no backlog builds up.
func (c *Conn) Coalescing() net.Conn { return coalescing{c} }

type coalescing struct{ *Conn }

// Read implements net.Conn.
func (c coalescing) Read(p []byte) (int, error) {
	if !c.user.Load().floods() {
		return c.Conn.Read(p)
	}
	began := c.registry.opts.Now()
	n, err := c.Conn.Read(p)
	if err == nil && c.registry.opts.Now()-began >= blockedRead && c.user.Load().floods() {
		c.registry.sleep(context.Background(), coalesceFor)
	}
	return n, err
}

// floods reports whether the user is refused more often than floodRate.
func (u *User) floods() bool {
	if u == nil {
		return false
	}
	l := u.limits.Load()
	return l.flood.Debt(u.now(l)) > 0
}
