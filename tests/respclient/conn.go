package respclient

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
)

// ErrNotSent marks an error after which the command has certainly not been applied. After any other
// error, it may have been.
var ErrNotSent = errors.New("not sent")

// Conn is one connection. It does not follow redirects, so it can carry state such as WATCH.
type Conn struct {
	conn   net.Conn
	in     *bufio.Reader
	closed bool
}

// NewConn takes over a connection.
func NewConn(conn net.Conn) *Conn { return &Conn{conn: conn, in: bufio.NewReader(conn)} }

// Do sends one command and returns its reply.
func (c *Conn) Do(ctx context.Context, args ...string) (Reply, error) {
	return only(c.Pipeline(ctx, args))
}

func only(replies []Reply, err error) (Reply, error) {
	if err != nil {
		return Reply{}, err
	}
	return replies[0], nil
}

// Pipeline sends the commands in one write and returns their replies. After an error, it closes the
// connection and returns the replies that had arrived. It reads only once all is written, so the
// commands and replies must fit into the buffers on the way.
func (c *Conn) Pipeline(ctx context.Context, commands ...[]string) (replies []Reply, err error) {
	if c.closed {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, net.ErrClosed)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.conn.Close() }) // ends the wait below
	defer func() {
		if interrupted := !stop(); interrupted || err != nil {
			c.Close()
		}
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
		}
	}()
	var out []byte
	for _, args := range commands {
		out = fmt.Appendf(out, "*%d\r\n", len(args))
		for _, arg := range args {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if _, err := c.conn.Write(out); err != nil {
		return nil, err
	}
	for range commands {
		reply, err := readReply(c.in, 0)
		if err != nil {
			return replies, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// Receive reads a reply that no command waits for, such as a pub/sub message. It has no timeout.
func (c *Conn) Receive() (Reply, error) { return readReply(c.in, 0) }

// Close closes the connection. It may be called more than once.
func (c *Conn) Close() {
	c.closed = true
	_ = c.conn.Close() // nothing is buffered, so nothing can be lost
}
