package connlimit

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// refusalTimeout bounds the write of a refusal, which fits any socket buffer.
const refusalTimeout = 10 * time.Millisecond

// Budget is a number of connections. It is safe for concurrent use.
type Budget struct {
	limit int64
	open  atomic.Int64
}

// New returns a budget of limit connections.
func New(limit int) *Budget { return &Budget{limit: int64(limit)} }

// Listener accepts connections within a budget.
type Listener struct {
	net.Listener
	budget        *Budget
	refusal       string
	open, refused atomic.Int64
}

// Listen wraps l. Connections over the limit receive refusal and are closed.
func (b *Budget) Listen(l net.Listener, refusal string) *Listener {
	return &Listener{Listener: l, budget: b, refusal: refusal}
}

// Counts returns how many connections are open, and how many have been refused.
func (l *Listener) Counts() (open, refused int64) { return l.open.Load(), l.refused.Load() }

// Crowded reports whether more than half of the budget is in use.
func (l *Listener) Crowded() bool { return l.budget.open.Load() > l.budget.limit/2 }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.budget.open.Add(1) <= l.budget.limit {
			l.open.Add(1)
			return &conn{Conn: accepted, release: sync.OnceFunc(l.release)}, nil
		}
		l.budget.open.Add(-1)
		l.refused.Add(1)
		// The client is dropped whether or not it can be told.
		_ = accepted.SetWriteDeadline(time.Now().Add(refusalTimeout))
		_, _ = io.WriteString(accepted, l.refusal)
		_ = accepted.Close()
	}
}

func (l *Listener) release() {
	l.open.Add(-1)
	l.budget.open.Add(-1)
}

type conn struct {
	net.Conn
	release func()
}

// CloseWrite ends the sending direction, if the connection can do that.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close implements net.Conn.
func (c *conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
