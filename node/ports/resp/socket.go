package resp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

const (
	// handshakeTimeout bounds the TLS handshake.
	handshakeTimeout = 10 * time.Second
	// stallAfter is how long a write may block before the client's requests are read ahead.
	stallAfter = 20 * time.Millisecond
	// pollWait is how long a connection that has other work waits for input.
	pollWait = 50 * time.Microsecond
	// writeTimeout is how long a client may leave a reply unread.
	writeTimeout = 30 * time.Second
	// lastWriteTimeout replaces it when the node stops, which must not wait for such a client.
	lastWriteTimeout = 2 * time.Second
	// readAheadFactor bounds the input of a client that sends a whole pipeline before it reads, as a
	// multiple of the largest request that it may send.
	readAheadFactor = 8
	maxReadAhead    = 32 << 20
	// lingerTimeout is how long input is discarded after a fatal reply. Closing a socket with unread
	// input resets it, and the client would lose that reply.
	lingerTimeout = time.Second
)

// longAgo is a deadline that ends a blocked call at once.
var longAgo = time.Unix(1, 0)

// socket is the transport of one connection. Apart from wake, interrupt, dismiss and cut, it belongs to the
// connection's goroutine.
type socket struct {
	raw     net.Conn
	conn    net.Conn // raw, or TLS on top of it
	in      *protocol.Reader
	watch   *closeWatch
	traffic *traffic

	interrupted atomic.Bool
	dismissed   atomic.Bool
	deadline    time.Time // that was last set for reads

	wakeMu          sync.Mutex
	woken, wakeable bool // see fillUntilWoken

	stall     *time.Timer
	wait      *clientmem.Wait // runs while a write is stalled
	writing   atomic.Bool
	stalled   atomic.Bool   // readAhead has started for the current write
	stallOver chan struct{} // capacity 1: readAhead has returned
}

func newSocket(raw net.Conn, config *tls.Config, limits protocol.Limits, memory protocol.Memory, wait *clientmem.Wait, traffic *traffic) *socket {
	s := &socket{raw: raw, conn: raw, wait: wait, traffic: traffic, stallOver: make(chan struct{}, 1)}
	if config != nil {
		s.conn = tls.Server(raw, config)
	}
	s.in = protocol.NewReader(countingReader{s.conn, &traffic.received}, limits, memory)
	s.stall = time.AfterFunc(time.Hour, s.readAhead)
	s.stall.Stop()
	s.watch = newCloseWatch(s)
	return s
}

// handshake returns the certificates that the client presents.
func (s *socket) handshake(ctx context.Context) ([]*x509.Certificate, error) {
	secured, ok := s.conn.(*tls.Conn)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err := secured.HandshakeContext(ctx)
	if plain, is := errors.AsType[tls.RecordHeaderError](err); is && plain.Conn != nil {
		s.conn = s.raw
		_, _ = io.WriteString(s, "-ERR this port requires TLS; connect with redis-cli --tls or a rediss:// URL\r\n") // a courtesy
		s.linger()
	}
	return secured.ConnectionState().PeerCertificates, err
}

// fill reads once. A zero deadline waits without a limit.
func (s *socket) fill(deadline time.Time) error {
	if !deadline.Equal(s.deadline) {
		s.setReadDeadline(deadline)
	}
	if s.interrupted.Load() {
		return net.ErrClosed
	}
	err := s.in.Fill()
	if err != nil && s.interrupted.Load() {
		return net.ErrClosed
	}
	return err
}

// fillUntilWoken is fill, but may return nil without input if wake has been called since it last returned.
func (s *socket) fillUntilWoken(deadline time.Time) error {
	s.wakeMu.Lock()
	until := deadline
	if s.wakeable = !s.woken; s.woken { // a brief read keeps constant wake-ups from starving the input
		until = time.Now().Add(pollWait)
	}
	s.setReadDeadline(until)
	s.wakeMu.Unlock()

	err := s.fill(until)

	s.wakeMu.Lock()
	defer s.wakeMu.Unlock()
	if s.woken {
		s.setReadDeadline(time.Time{})
		if timedOut(err) && (deadline.IsZero() || time.Now().Before(deadline)) {
			err = nil
		}
	}
	s.woken, s.wakeable = false, false
	return err
}

// wake ends the current or the next fillUntilWoken. It may be called from any goroutine.
func (s *socket) wake() {
	s.wakeMu.Lock()
	defer s.wakeMu.Unlock()
	if s.woken = true; s.wakeable {
		_ = s.raw.SetReadDeadline(longAgo)
	}
}

// Setting a deadline fails only on a closed connection, which the next read or write reports.
func (s *socket) setReadDeadline(t time.Time) {
	s.deadline = t
	_ = s.raw.SetReadDeadline(t)
}

// Write implements io.Writer. Many clients send a whole pipeline before they read any reply. They would
// deadlock with a server that stops reading while it cannot write.
func (s *socket) Write(p []byte) (int, error) {
	s.writing.Store(true)
	s.stall.Reset(stallAfter)
	n, err := s.conn.Write(p)
	s.writing.Store(false)
	s.traffic.sent.Add(int64(n))
	if !s.stall.Stop() {
		_ = s.raw.SetReadDeadline(longAgo)
		<-s.stallOver
		s.wait.End()
		s.stalled.Store(false)
		s.setReadDeadline(time.Time{})
		_ = s.raw.SetWriteDeadline(time.Time{})
	}
	return n, err
}

func (s *socket) readAheadLimit() int { return min(readAheadFactor*s.in.Limits.Bytes, maxReadAhead) }

// readAhead runs while Write is blocked, which gives it the reader.
func (s *socket) readAhead() {
	defer func() { s.stallOver <- struct{}{} }()
	s.stalled.Store(true)
	s.limitWrite()
	_ = s.raw.SetReadDeadline(time.Time{}) // before the check, after which Write ends the read
	// The wait begins only once there is memory at stake, which may be the input itself.
	for s.wait.Begin(); s.writing.Load() && s.in.Buffered() < s.readAheadLimit(); s.wait.Begin() {
		if s.in.Fill() != nil {
			return // fill meets the same error, if it lasts
		}
	}
}

// limitWrite bounds a write that has stalled. The check comes last, so that it cannot undo interrupt.
func (s *socket) limitWrite() {
	_ = s.raw.SetWriteDeadline(time.Now().Add(writeTimeout))
	if s.interrupted.Load() {
		_ = s.raw.SetWriteDeadline(time.Now().Add(lastWriteTimeout))
	}
}

func (s *socket) linger() {
	if half, ok := s.conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // it keeps a pool from reusing the connection; close follows in any case
	}
	s.setReadDeadline(time.Now().Add(lingerTimeout))
	if !s.interrupted.Load() || s.dismissed.Load() {
		_, _ = io.Copy(io.Discard, s.raw) // it ends with the deadline or when the client closes
	}
}

// interrupt makes the connection stop reading. It may be called from any goroutine.
func (s *socket) interrupt() {
	s.interrupted.Store(true)
	_ = s.raw.SetReadDeadline(longAgo)
	if s.stalled.Load() {
		s.limitWrite()
	}
}

// dismiss is interrupt for a node that keeps running. The connection lingers, so that a client that is still
// sending gets the replies to all commands that were executed.
func (s *socket) dismiss() {
	if !s.dismissed.Swap(true) {
		s.interrupt()
	}
}

// cut closes the connection at once. It may be called from any goroutine.
func (s *socket) cut() {
	s.interrupted.Store(true)
	s.watch.closed.Store(true)
	_ = s.raw.Close() // it may be closed already
}

func (s *socket) close() { _ = s.conn.Close() } // the client may have gone first

func timedOut(err error) bool {
	failure, is := errors.AsType[net.Error](err)
	return is && failure.Timeout()
}
