package connlimit

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// The reserve and the waiting connections each take an eighth of a small budget.
	maxReserved = 16
	maxWaiting  = 128
	smallShare  = 8

	// waitTimeout is how long a connection may stay open without being admitted.
	waitTimeout = 5 * time.Second
	// fullRetry is when a client should try a full node again.
	fullRetry = 2 * time.Second
)

// Priority is the claim that a connection has to a full port.
type Priority int

// The priorities, in ascending order.
const (
	refused     Priority = iota // it has been told that the port is full
	Application                 // it may not use the reserve
	Unknown                     // it may still present an operator's token
	Operator                    // it may use half of the reserve, since an application may run as an operator
	Admin                       // an operator's administrative call, which may use all of it
)

// Reserve is the budget of a port that keeps some connections for operators. It is safe for concurrent use.
//
// A token arrives only with a call, so a full port must go on accepting connections. They wait until a
// call admits them, and when too many wait, the oldest one of the lowest priority is closed.
type Reserve struct {
	ordinary, reserved, maxWaiting int

	mu       sync.Mutex
	open     int // admitted connections
	waiting  []*Conn
	refusals int64
}

// NewReserve divides a budget of limit connections.
func NewReserve(limit int) *Reserve {
	share := max(limit/smallShare, 1)
	r := &Reserve{reserved: min(maxReserved, share), maxWaiting: min(maxWaiting, share)}
	r.ordinary = max(limit-r.reserved-r.maxWaiting, 1)
	return r
}

// Counts returns how many connections are admitted, and how many have been refused.
func (r *Reserve) Counts() (open, refused int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(r.open), r.refusals
}

// Crowded reports whether more than half of the ordinary connections are in use.
func (r *Reserve) Crowded() bool {
	open, _ := r.Counts()
	return open > int64(r.ordinary/2)
}

// Conn is a connection that is counted by a Reserve.
type Conn struct {
	net.Conn
	reserve  *Reserve
	cut      func()
	admitted atomic.Bool // written under Reserve.mu

	// Reserve.mu guards these.
	priority Priority
	expiry   *time.Timer
	closed   bool
}

// Track wraps a new connection. The function cut must end it without blocking.
func (r *Reserve) Track(conn net.Conn, p Priority, cut func()) *Conn {
	c := &Conn{Conn: conn, reserve: r, cut: cut, priority: p}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.admitLocked(Application) {
		return c
	}
	if len(r.waiting) == r.maxWaiting {
		slices.MinFunc(r.waiting, func(a, b *Conn) int { return cmp.Compare(a.priority, b.priority) }).dropLocked()
	}
	r.waiting = append(r.waiting, c)
	c.expiry = time.AfterFunc(waitTimeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		c.dropLocked()
	})
	return c
}

// Admitted reports whether the connection has its place, so that its calls need not ask for one.
func (c *Conn) Admitted() bool { return c.admitted.Load() }

// Admit gives the connection a place, or returns an error that names the limit.
func (c *Conn) Admit(p Priority) error {
	r := c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.Admitted() || c.admitLocked(p) {
		return nil
	}
	c.refuseLocked()
	err := kverr.New(kverr.Overloaded, "this node has reached its limit of %d gRPC client connections, beside %d for operators; "+
		"retry in %v or use another node; kvctl clients shows who holds them", r.ordinary, r.reserved, fullRetry)
	err.RetryAfter = fullRetry
	return err
}

func (c *Conn) admitLocked(p Priority) bool {
	r := c.reserve
	limit := r.ordinary
	switch p {
	case Operator:
		limit += r.reserved / 2
	case Admin:
		limit += r.reserved
	}
	if c.closed || r.open >= limit {
		return false
	}
	c.stopWaitingLocked()
	c.admitted.Store(true)
	r.open++
	return true
}

func (c *Conn) refuseLocked() {
	if c.priority != refused {
		c.priority = refused
		c.reserve.refusals++
	}
}

// dropLocked ends a connection if it is still waiting.
func (c *Conn) dropLocked() {
	if !c.Admitted() && !c.closed {
		c.refuseLocked()
		c.stopWaitingLocked()
		c.closed = true
		c.cut()
	}
}

func (c *Conn) stopWaitingLocked() {
	if r := c.reserve; c.expiry != nil {
		c.expiry.Stop()
		r.waiting = slices.DeleteFunc(r.waiting, func(other *Conn) bool { return other == c })
	}
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.reserve.mu.Lock()
	if c.stopWaitingLocked(); c.Admitted() && !c.closed {
		c.reserve.open--
	}
	c.closed = true
	c.reserve.mu.Unlock()
	return c.Conn.Close()
}
