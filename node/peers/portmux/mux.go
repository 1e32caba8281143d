package portmux

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"
)

// preface is what a node's connection begins with: HTTP/2 begins with 'P', TLS
// with 0x16.
const preface = "RFN1"

// tlsRecord is what a TLS connection begins with.
const tlsRecord = 0x16

const (
	prefaceTimeout = 5 * time.Second
	// handshakeTimeout bounds the TLS handshake that may follow.
	handshakeTimeout = 10 * time.Second
	// acceptPause keeps a listener that is out of file descriptors from spinning.
	acceptPause = 50 * time.Millisecond
	// maxRefused bounds the connections that are told why they are refused, since Limits do not
	// count their file descriptors.
	maxRefused = 512
)

// WritePreface tells the other side that a new connection is a node's.
func WritePreface(conn net.Conn) error {
	if _, err := io.WriteString(conn, preface); err != nil {
		return fmt.Errorf("write the preface: %w", err)
	}
	return nil
}

// Limits bound the connections that are open at once: of clients, of nodes, and of those
// that have not said yet who they are. One host has at most a quarter of the last.
type Limits struct{ MaxClients, MaxPeers, MaxUnidentified int }

// perHost is how many connections of one host may be unidentified, and how many of all hosts
// may hear why they are refused.
func (l Limits) perHost() int { return max(1, l.MaxUnidentified/4) }

// Opening is how a connection began.
type Opening struct {
	TLS  bool // as TLS does
	Node bool // with the preface
}

// Secure makes the TLS handshake of a new connection, and returns the connection that is
// handed on and whether it is a node's. Who shows no certificate that is good for what they
// want gets a Refusal, and a server that tells them; after any other error the connection is closed.
type Secure func(ctx context.Context, conn net.Conn, o Opening) (secured net.Conn, node bool, err error)

// Refusal is why somebody is not served, in words for them.
type Refusal struct{ Reason string }

func (r *Refusal) Error() string { return r.Reason }

// Mux splits one listener into several. Create it with Start.
type Mux struct {
	listener net.Listener
	limits   Limits
	secure   Secure
	clients  *listener
	peers    *listener
	refused  *listener
	refusals refusals
	closed   chan struct{}
	workers  sync.WaitGroup

	mu struct {
		sync.Mutex
		unidentified map[net.Conn]string // their hosts; nil once closed
		ofHost       map[string]int      // how many of them each host has
	}
}

// Start begins to accept from l, which belongs to the Mux from now on. Without secure
// connections are handed on as they come. The log says why connections are refused.
func Start(l net.Listener, limits Limits, secure Secure, logger *slog.Logger) *Mux {
	m := &Mux{listener: l, limits: limits, secure: secure, closed: make(chan struct{})}
	m.refusals.logger, m.refusals.causes = logger, make(map[cause]*refusalCount)
	m.clients = newListener(m, "clients", limits.MaxClients)
	m.peers = newListener(m, "nodes", limits.MaxPeers)
	m.refused = newListener(m, "refused", min(maxRefused, limits.perHost()))
	m.mu.unidentified, m.mu.ofHost = make(map[net.Conn]string), make(map[string]int)
	m.workers.Go(m.accept)
	return m
}

// Clients is the listener for clients' connections.
func (m *Mux) Clients() net.Listener { return m.clients }

// OpenClients returns the number of open client connections.
func (m *Mux) OpenClients() int {
	m.clients.mu.Lock()
	defer m.clients.mu.Unlock()
	return m.clients.mu.open
}

// Peers is the listener for nodes' connections.
func (m *Mux) Peers() net.Listener { return m.peers }

// Refused is the listener for those who are not served: RefusalOf a connection says why.
func (m *Mux) Refused() net.Listener { return m.refused }

// RefusalOf is why a connection was given to the listener Refused.
func RefusalOf(conn net.Conn) string {
	if c, ok := conn.(*counted); ok && c.refusal != nil {
		return c.refusal.Reason
	}
	return ""
}

// Secured is what Secure has returned for a connection of one of the listeners.
func Secured(conn net.Conn) net.Conn {
	if c, ok := conn.(*counted); ok {
		return c.Conn
	}
	return conn
}

// Cut ends a connection of one of the listeners. Unlike Close, it does not wait for TLS to send anything.
func Cut(conn net.Conn) {
	if c, ok := conn.(*counted); ok {
		c.release()
		conn = c.raw
	}
	_ = conn.Close() // its server sees the next read fail
}

// Dropped counts the connections that were closed because of Limits.
func (m *Mux) Dropped() int64 { return m.refusals.dropped.Load() }

// Close closes the port, both listeners and the connections that nobody has accepted
// yet. Accepted connections stay open. It may be called twice.
func (m *Mux) Close() error {
	m.mu.Lock()
	unidentified := m.mu.unidentified
	m.mu.unidentified = nil
	m.mu.Unlock()
	if unidentified == nil {
		return nil
	}
	close(m.closed)
	err := m.listener.Close()
	for conn := range unidentified {
		err = errors.Join(err, conn.Close())
	}
	m.workers.Wait()
	return errors.Join(err, m.clients.Close(), m.peers.Close(), m.refused.Close())
}

func (m *Mux) accept() {
	for {
		conn, err := m.listener.Accept()
		if err != nil {
			if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
				m.refusals.note(outOfFiles, "err", err)
			}
			select {
			case <-m.closed:
				return
			case <-time.After(acceptPause):
				continue
			}
		}
		if !m.admit(conn) {
			_ = conn.Close() // nothing was said on it yet
			continue
		}
		m.workers.Go(func() { m.route(conn) })
	}
}

func (m *Mux) admit(conn net.Conn) bool {
	host, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		host = "" // no address of the internet, as in tests
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.unidentified == nil {
		return false
	}
	switch {
	case len(m.mu.unidentified) >= m.limits.MaxUnidentified:
		m.refusals.note(tooManyUnidentified, "from", conn.RemoteAddr(), "bound", m.limits.MaxUnidentified)
		return false
	case host != "" && m.mu.ofHost[host] >= m.limits.perHost():
		m.refusals.note(tooManyOfOneHost, "host", host, "bound", m.limits.perHost())
		return false
	}
	m.mu.unidentified[conn] = host
	m.mu.ofHost[host]++
	return true
}

// route gives a connection to the listener that it belongs to.
func (m *Mux) route(conn net.Conn) {
	to, delivered, refusal := m.classify(conn)
	m.mu.Lock()
	open := m.mu.unidentified != nil
	host := m.mu.unidentified[conn]
	if m.mu.ofHost[host]--; m.mu.ofHost[host] <= 0 {
		delete(m.mu.ofHost, host)
	}
	delete(m.mu.unidentified, conn)
	m.mu.Unlock()
	if to == nil {
		delivered = conn
	}
	if to == nil || !open || !to.offer(conn, delivered, refusal) {
		_ = delivered.Close() // the other side sees it; there is nobody else to tell
	}
}

// classify finds out who a connection is for; nobody if to is nil.
func (m *Mux) classify(conn net.Conn) (to *listener, delivered net.Conn, refusal *Refusal) {
	first, node, err := m.begin(conn)
	if err != nil {
		return nil, nil, nil
	}
	if delivered = conn; len(first) > 0 {
		delivered = &prefixed{Conn: conn, first: first}
	}
	if m.secure != nil {
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
		defer cancel()
		delivered, node, err = m.secure(ctx, delivered, Opening{TLS: first[0] == tlsRecord, Node: node})
	}
	switch {
	case errors.As(err, &refusal):
		m.refusals.note(unidentified, "from", conn.RemoteAddr(), "reason", refusal.Reason)
		return m.refused, delivered, refusal
	case err != nil:
		return nil, nil, nil
	case node:
		return m.peers, delivered, nil
	}
	return m.clients, delivered, nil
}

// begin reads what tells how a connection begins, and returns what of it is not the preface.
func (m *Mux) begin(conn net.Conn) (first []byte, node bool, err error) {
	var b [len(preface)]byte
	if err := conn.SetReadDeadline(time.Now().Add(prefaceTimeout)); err != nil {
		return nil, false, err
	}
	if _, err := io.ReadFull(conn, b[:1]); err != nil {
		return nil, false, err
	}
	first = b[:1]
	if b[0] == preface[0] {
		if _, err := io.ReadFull(conn, b[1:]); err != nil || string(b[:]) != preface {
			return nil, false, errors.Join(errPreface, err)
		}
		first, node = nil, true
		if m.secure != nil {
			first = b[:1]
			if _, err := io.ReadFull(conn, first); err != nil {
				return nil, false, err
			}
		}
	}
	return first, node, conn.SetReadDeadline(time.Time{})
}

var errPreface = errors.New("unrecognized connection preface")

// prefixed is a connection whose first byte was read already. Reads are not
// concurrent, as with every net.Conn that carries a stream.
type prefixed struct {
	net.Conn
	first []byte
}

func (c *prefixed) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}

// listener is one of the listeners. Closing it refuses new connections to it; the others go
// on.
type listener struct {
	mux     *Mux
	name    string
	limit   int
	waiting chan net.Conn

	mu struct {
		sync.Mutex
		open   int // delivered and not closed yet
		closed bool
		done   chan struct{}
	}
}

var _ net.Listener = (*listener)(nil)

func newListener(m *Mux, name string, limit int) *listener {
	l := &listener{mux: m, name: name, limit: limit, waiting: make(chan net.Conn, limit)}
	l.mu.done = make(chan struct{})
	return l
}

// offer hands a connection over, or reports that there is no room.
func (l *listener) offer(raw, conn net.Conn, refusal *Refusal) bool {
	why := l.take(&counted{Conn: conn, raw: raw, listener: l, refusal: refusal})
	if why != "" {
		l.mux.refusals.note(why, "side", l.name, "from", conn.RemoteAddr(), "bound", l.limit)
	}
	return why == ""
}

func (l *listener) take(conn *counted) cause {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return closing
	case l.mu.open >= l.limit:
		return tooManyOpen
	}
	l.waiting <- conn // there is room for all that are open
	l.mu.open++
	return ""
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.mu.done:
		return nil, net.ErrClosed
	case conn := <-l.waiting:
		return conn, nil
	}
}

// Close implements net.Listener. It may be called twice: by the gRPC server and by the
// Mux.
func (l *listener) Close() error {
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return nil
	}
	l.mu.closed = true
	close(l.mu.done)
	l.mu.Unlock()
	var err error
	for {
		select {
		case conn := <-l.waiting:
			err = errors.Join(err, conn.Close())
		default:
			return err
		}
	}
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.mux.listener.Addr() }

// counted is an open connection that counts towards the limit until it is closed.
type counted struct {
	net.Conn
	raw      net.Conn // below TLS
	listener *listener
	refusal  *Refusal // nil for those who are served
	once     sync.Once
}

func (c *counted) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *counted) release() {
	c.once.Do(func() {
		c.listener.mu.Lock()
		c.listener.mu.open--
		c.listener.mu.Unlock()
	})
}
