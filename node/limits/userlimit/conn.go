package userlimit

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

const (
	// reconnectRate is how many refused connections of a user are asked to come back per second. Each costs
	// a TLS handshake, because the user is not known before that.
	reconnectRate = 10
	// maxBacklog bounds their retry time. Clients that ignore it soon reach this bound, and the node then
	// makes them wait for as long before it answers.
	maxBacklog = 20 * time.Second
	// linger is how long a connection over the limit stays open for its first request, and after its refusal.
	linger = 2 * time.Second
)

// Port describes a listener.
type Port struct {
	Name string
	// Crowded reports that the port cannot afford to keep refused connections waiting.
	Crowded func() bool
}

// Conn is a client's connection. It counts for the user who last logged in on it.
type Conn struct {
	net.Conn
	registry *Registry
	port     *Port
	serial   uint64
	cut      func()
	user     atomic.Pointer[User] // written under Registry.mu

	// Registry.mu guards these.
	closed, refused bool
	expiry          *time.Timer // runs while the connection is over the limit
}

// Track wraps a new connection. The function cut must end it without blocking.
func (r *Registry) Track(conn net.Conn, port *Port, cut func()) *Conn {
	return &Conn{Conn: conn, registry: r, port: port, serial: r.serial.Add(1), cut: cut}
}

// Login counts the connection for a user, whom it returns. If the user has too many, the connection is closed
// soon after the delay of the refusal, unless it belongs to another user or logs in successfully.
func (c *Conn) Login(name string) (*User, *Refusal) {
	if u := c.user.Load(); u != nil && u.name == name {
		return u, nil
	}
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	u := c.registry.userLocked(name)
	if c.attachLocked(u) {
		return u, nil
	}
	return u, c.refuseLocked(u)
}

func (c *Conn) refuseLocked(u *User) *Refusal {
	l := u.limits.Load()
	if c.refused || c.user.Load() != nil { // this request has cost no handshake, and gains the connection no time
		return u.refuse(l, connections, 1, slotRetry, u.Denied())
	}
	retry, delay := max(l.refusedConns.Take(1, u.now(l), maxBacklog), slotRetry), time.Duration(0)
	if retry == maxBacklog && !c.port.Crowded() {
		delay = maxBacklog
	}
	c.refused = true
	c.expireLocked(delay + linger)
	return u.refuse(l, connections, 1, retry, delay)
}

// Claim is Login for a connection whose certificate is known before its first request, which may never come.
func (c *Conn) Claim(name string) {
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if !c.attachLocked(c.registry.userLocked(name)) {
		c.expireLocked(linger)
	}
}

func (c *Conn) attachLocked(u *User) bool {
	if c.user.Load() == u { // a concurrent call was first
		return true
	}
	if most := u.limits.Load().GetMaxConnections(); most != 0 && uint64(len(u.conns)) >= most {
		return false
	}
	c.detachLocked()
	if c.user.Store(u); !c.closed {
		u.conns[c] = struct{}{}
	}
	return true
}

func (c *Conn) detachLocked() {
	if u := c.user.Load(); u != nil {
		delete(u.conns, c)
	}
	if c.expiry != nil {
		c.expiry.Stop()
	}
}

func (c *Conn) expireLocked(after time.Duration) {
	if c.detachLocked(); !c.closed {
		c.expiry = time.AfterFunc(after, c.cut)
	}
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.registry.mu.Lock()
	c.closed = true
	c.detachLocked()
	c.registry.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite ends the sending direction, if the connection can do that.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Listen tracks the connections of a listener, which must be below TLS.
func (r *Registry) Listen(l net.Listener, port Port) net.Listener { return &listener{l, r, port} }

type listener struct {
	net.Listener
	registry *Registry
	port     Port
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.registry.Track(conn, &l.port, func() { _ = conn.Close() }), nil // its server sees the next read fail
}

type connKey struct{}

// WithConn returns a context for the requests of a connection.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	return context.WithValue(ctx, connKey{}, conn)
}

// ConnOf returns the connection that was given to WithConn, or nil if it is not tracked.
func ConnOf(ctx context.Context) *Conn {
	c, _ := ctx.Value(connKey{}).(*Conn)
	return c
}
