package nodetest

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// accepted gives the server's end of a bufconn the read deadlines of a socket. They differ in two ways:
//
//   - TLS takes the timeout of bufconn for a permanent failure, which would end an HTTPS connection
//     after its first request.
//   - A deadline that is replaced just as it expires may still take effect.
type accepted struct {
	net.Conn

	mu       sync.Mutex
	deadline time.Time
}

func (c *accepted) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *accepted) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetReadDeadline(t)
}

func (c *accepted) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !os.IsTimeout(err) {
			return n, err
		}
		if err := c.restoreDeadline(); err != nil {
			return n, err
		}
	}
}

// restoreDeadline undoes the timeout of an earlier deadline. It fails if the current one has passed.
func (c *accepted) restoreDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.deadline.IsZero() && !time.Now().Before(c.deadline) {
		return os.ErrDeadlineExceeded
	}
	return c.Conn.SetReadDeadline(c.deadline)
}
