package respclient

import (
	"context"
	"fmt"
	"net"
)

// Dial opens a connection to a node, including the TLS handshake if there is one.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// maxRedirects limits how often one call follows MOVED. Nodes may point at each other during an
// election.
const maxRedirects = 4

// Client sends commands to one node at a time: the first one, or the last that MOVED named.
type Client struct {
	dial    Dial
	address string
	conns   map[string]*Conn
}

// New returns a client that connects to address at its first command.
func New(dial Dial, address string) *Client {
	return &Client{dial: dial, address: address, conns: make(map[string]*Conn)}
}

// Use sends the following commands to another node.
func (c *Client) Use(address string) { c.address = address }

// Address returns the address to which the next command goes.
func (c *Client) Address() string { return c.address }

// Conn returns the connection to the current node, and opens one if there is none. Its error wraps
// ErrNotSent.
func (c *Client) Conn(ctx context.Context) (*Conn, error) {
	if conn := c.conns[c.address]; conn != nil && !conn.closed {
		return conn, nil
	}
	conn, err := c.dial(ctx, c.address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	c.conns[c.address] = NewConn(conn)
	return c.conns[c.address], nil
}

// Current returns the connection that carried the last call, even if it has been closed since. It
// is valid after a call that returned no error and no MOVED, until the next call or Use.
func (c *Client) Current() *Conn { return c.conns[c.address] }

// Do sends one command and follows MOVED. After too many redirects, it returns the last one.
func (c *Client) Do(ctx context.Context, args ...string) (Reply, error) {
	return only(c.Pipeline(ctx, args))
}

// Pipeline is like [Conn.Pipeline]. If every command is answered with MOVED, it sends them again
// to the new node. If only some are, it returns the replies, and the next call goes to that node.
func (c *Client) Pipeline(ctx context.Context, commands ...[]string) ([]Reply, error) {
	for redirects := 0; ; redirects++ {
		conn, err := c.Conn(ctx)
		if err != nil {
			return nil, err
		}
		replies, err := conn.Pipeline(ctx, commands...)
		moved := 0
		for _, reply := range replies {
			if address, ok := reply.movedTo(); ok {
				c.address = address
				moved++
			}
		}
		if moved == 0 || moved < len(commands) || redirects == maxRedirects {
			return replies, err
		}
	}
}

// Close closes all connections.
func (c *Client) Close() {
	for _, conn := range c.conns {
		conn.Close()
	}
	clear(c.conns)
}
