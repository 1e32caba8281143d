package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// http2Opening begins the preface of HTTP/2, and no request of HTTP/1.
const http2Opening = "PRI "

var acceptBackoff = backoff.Policy{First: 5 * time.Millisecond, Longest: time.Second}

// accept runs until the listener is closed.
func (s *Server) accept() {
	for failures := 0; ; {
		raw, err := s.o.Listener.Accept()
		if err == nil {
			failures = 0
			s.running.Go(func() { s.route(raw) })
			continue
		}
		failures++
		if errors.Is(err, net.ErrClosed) || clock.Sleep(s.stopping, acceptBackoff.Pause(failures)) != nil {
			return
		}
		s.o.Logger.Warn("the etcd port could not accept a connection", "error", err)
	}
}

// route hands a connection to the server for its protocol.
func (s *Server) route(raw net.Conn) {
	ctx, cancel := context.WithTimeout(s.stopping, handshakeTimeout)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { _ = raw.Close() })
	c, err := s.open(raw)
	switch {
	case !keep() || err != nil:
		_ = raw.Close() // it may be closed already
	case string(c.unread) == http2Opening:
		s.grpcSide.offer(c)
	default:
		s.httpSide.offer(c)
	}
}

// open completes the TLS handshake, and reads as much as tells the protocols apart.
func (s *Server) open(raw net.Conn) (*conn, error) {
	c := &conn{Conn: raw, unread: make([]byte, len(http2Opening)), base: userlimit.WithConn(context.Background(), raw)}
	if tracked := userlimit.ConnOf(c.base); tracked != nil {
		c.Conn = tracked.Coalescing()
	}
	if s.o.TLS != nil {
		secured := tls.Server(c.Conn, s.o.TLS)
		if err := secured.Handshake(); err != nil {
			return nil, err
		}
		c.Conn = secured
		c.certificates = secured.ConnectionState().PeerCertificates
	}
	_, err := io.ReadFull(c.Conn, c.unread)
	return c, err
}

// withProtocols prefers HTTP/1.1, which gRPC clients do not offer. So only they get HTTP/2.
func withProtocols(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	config = config.Clone()
	config.NextProtos = []string{"http/1.1", "h2"}
	return config
}

// side is the listener of one of the two servers.
type side struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func newSide(address net.Addr) *side {
	return &side{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *side) offer(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close() // the client tries another node
	}
}

// Accept implements net.Listener.
func (l *side) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *side) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *side) Addr() net.Addr { return l.address }

// connCredentials make a connection the AuthInfo of its calls.
type connCredentials struct {
	credentials.TransportCredentials
}

func newConnCredentials() connCredentials { return connCredentials{insecure.NewCredentials()} }

// ServerHandshake implements credentials.TransportCredentials.
func (connCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c, c.(*conn), nil
}

// Clone implements credentials.TransportCredentials.
func (c connCredentials) Clone() credentials.TransportCredentials { return c }
