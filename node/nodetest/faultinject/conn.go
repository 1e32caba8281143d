package faultinject

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file has connections whose bytes can be held back, delayed and slowed.

const (
	// queueBytes is what a connection takes in each direction while it is held, about
	// what a kernel would: gRPC closes no transport whose writer hangs, and opens
	// streams on it in a loop meanwhile.
	queueBytes = 4 << 20
	// readyBytes is what has arrived and is not read yet.
	readyBytes = 256 << 10
	// pieceBytes is the most that one read takes.
	pieceBytes = 32 << 10
	// ratesPerSecond is in how many pieces a second's worth of a limited rate goes.
	ratesPerSecond = 20
	// drainTimeout bounds a write on a connection that its owner has closed.
	drainTimeout = 10 * time.Second
)

// conn is a connection that this node dialled. Bytes pass through queues: what is
// written through outgoing, what is read through incoming and, once it may pass,
// ready. Closing finishes outgoing; the socket is closed when that has gone out, as a
// kernel does, so a peer behind a hold does not hear of it.
type conn struct {
	net.Conn
	injector *Injector
	link     *link
	address  string

	outgoing, incoming, ready   *queue
	readDeadline, writeDeadline *deadline
	reading, writing            chan struct{} // capacity 1: locks

	closed atomic.Bool // by its owner
	once   sync.Once
	gone   chan struct{}  // closed when nothing may pass any more
	work   sync.WaitGroup // carry, pump and deliver
}

func newConn(i *Injector, l *link, address string, raw net.Conn) *conn {
	return &conn{
		Conn: raw, injector: i, link: l, address: address,
		outgoing: newQueue(queueBytes), incoming: newQueue(queueBytes), ready: newQueue(readyBytes),
		readDeadline: newDeadline(), writeDeadline: newDeadline(),
		reading: make(chan struct{}, 1), writing: make(chan struct{}, 1),
		gone: make(chan struct{}),
	}
}

// start begins to move bytes. The injector waits for what it starts.
func (c *conn) start() {
	c.work.Go(c.carry)
	c.work.Go(c.pump)
	c.work.Go(c.deliver)
	c.injector.work.Go(func() {
		c.work.Wait()
		c.injector.forget(c)
	})
}

// end breaks the connection: what waits is lost.
func (c *conn) end(err error) {
	c.once.Do(func() {
		close(c.gone)
		for _, q := range []*queue{c.outgoing, c.incoming, c.ready} {
			q.abandon(err)
		}
		_ = c.Conn.Close() // nobody is left to tell
	})
}

// reset breaks the connection so that both ends see a reset.
func (c *conn) reset() {
	if tcp, ok := c.Conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // it fails only when closed already
	}
	c.end(errReset)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	c.outgoing.finish(net.ErrClosed)
	for _, q := range []*queue{c.incoming, c.ready} {
		q.abandon(net.ErrClosed)
	}
	return c.Conn.SetReadDeadline(time.Unix(1, 0)) // ends pump
}

// Write implements net.Conn. An error of the socket is reported by a later call.
func (c *conn) Write(p []byte) (n int, err error) {
	late := c.writeDeadline.wait()
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	piece := chunk{data: append([]byte(nil), p...), at: time.Now()} // the caller may use p again
	c.countHeld(&piece, out)
	if err := c.outgoing.push(piece, late); err != nil {
		return 0, err
	}
	return len(p), nil
}

// countHeld counts what comes while its direction is held: it may wait behind others
// until after the heal.
func (c *conn) countHeld(piece *chunk, d direction) {
	if f, _ := c.link.now(); held(f, d) {
		count(&piece.held, len(piece.data), c.injector.injected.held(d))
	}
}

// carry takes to the socket what was written.
func (c *conn) carry() {
	way := throttle{conn: c, direction: out}
	for {
		piece, err := c.outgoing.pop(nil)
		if err != nil { // the owner has closed, and all has gone out
			_, _ = way.pass(&chunk{at: time.Now()}) // a peer does not hear of the end through a hold
			c.end(err)
			return
		}
		for len(piece.data) > 0 {
			n, err := way.pass(&piece)
			if err == nil {
				if c.closed.Load() {
					_ = c.Conn.SetWriteDeadline(time.Now().Add(drainTimeout)) // the write says what is wrong
				}
				_, err = c.Conn.Write(piece.data[:n])
			}
			if err != nil {
				c.end(err)
				return
			}
			piece.data = piece.data[n:]
		}
	}
}

// pump takes what arrives from the socket.
func (c *conn) pump() {
	for {
		buffer := make([]byte, pieceBytes)
		n, err := c.Conn.Read(buffer)
		if n > 0 {
			piece := chunk{data: buffer[:n], at: time.Now()}
			c.countHeld(&piece, in)
			if c.incoming.push(piece, nil) != nil {
				return
			}
		}
		if err != nil {
			c.incoming.finish(err)
			return
		}
	}
}

// deliver lets through what has arrived when it may pass, and how it ended after it.
func (c *conn) deliver() {
	way := throttle{conn: c, direction: in}
	for {
		piece, err := c.incoming.pop(nil)
		if err != nil {
			if _, held := way.pass(&chunk{at: time.Now()}); held == nil {
				c.ready.finish(err)
			}
			return
		}
		for len(piece.data) > 0 {
			n, err := way.pass(&piece)
			if err != nil || c.ready.push(chunk{data: piece.data[:n:n]}, nil) != nil {
				return
			}
			piece.data = piece.data[n:]
		}
	}
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	late := c.readDeadline.wait()
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	piece, err := c.ready.pop(late)
	if err != nil {
		return 0, err
	}
	n := copy(p, piece.data)
	if rest := piece.data[n:]; len(rest) > 0 {
		c.ready.unpop(chunk{data: rest})
	}
	return n, nil
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.readDeadline.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.set(t)
	return nil
}

var _ io.ReadWriteCloser = (*conn)(nil)

// throttle holds back, delays and slows one direction of a connection. It belongs to one
// goroutine.
type throttle struct {
	conn      *conn
	direction direction
	nextAt    time.Time // when a limited rate lets the next bytes pass
}

// pass waits until the first bytes of a chunk may pass and says how many.
func (w *throttle) pass(c *chunk) (int, error) {
	for {
		f, changed := w.conn.link.now()
		if held(f, w.direction) {
			count(&c.held, len(c.data), w.conn.injector.injected.held(w.direction))
			if err := w.wait(0, changed); err != nil {
				return 0, err
			}
			continue
		}
		due := c.at.Add(time.Duration(f.DelayMS) * time.Millisecond)
		if f.RateKiB > 0 && w.nextAt.After(due) {
			due = w.nextAt
		}
		if left := time.Until(due); left > 0 {
			count(&c.late, len(c.data), &w.conn.injector.injected.bytesDelayed)
			if err := w.wait(left, changed); err != nil {
				return 0, err
			}
			continue
		}
		return w.charge(f, len(c.data)), nil
	}
}

// charge says how many of n bytes pass now, and when the next ones may.
func (w *throttle) charge(f faults.Link, n int) int {
	if f.RateKiB == 0 || n == 0 {
		return n
	}
	rate := int(f.RateKiB) << 10 // per second
	n = min(n, rate/ratesPerSecond)
	w.nextAt = time.Now().Add(time.Duration(n) * time.Second / time.Duration(rate))
	return n
}

// wait ends after a time (0: never) or when the link's faults change.
func (w *throttle) wait(d time.Duration, changed <-chan struct{}) error {
	var timeout <-chan time.Time
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-timeout:
		return nil
	case <-changed:
		return nil
	case <-w.conn.gone:
		return errReset
	}
}

func count(counted *bool, n int, into counter) {
	if !*counted {
		*counted = true
		into.Add(int64(n))
	}
}

// chunk is bytes on their way, and since when.
type chunk struct {
	data []byte
	at   time.Time
	held bool // counted as held
	late bool // counted as delayed
}

// queue is bytes that wait in a connection, in order, with a bound. One goroutine
// pushes and one pops at a time.
type queue struct {
	limit      int
	more, room chan struct{} // capacity 1: something was pushed, popped

	mu     sync.Mutex
	chunks []chunk
	size   int
	end    error // of what was pushed: popped after it
	broken error // nobody pops any more
}

func newQueue(limit int) *queue {
	return &queue{limit: limit, more: make(chan struct{}, 1), room: make(chan struct{}, 1)}
}

// push takes c, which it keeps, once there is less than the limit. It gives up with
// os.ErrDeadlineExceeded when late is closed.
func (q *queue) push(c chunk, late <-chan struct{}) error {
	for {
		q.mu.Lock()
		switch {
		case q.broken != nil:
			defer q.mu.Unlock()
			return q.broken
		case q.end != nil:
			defer q.mu.Unlock()
			return q.end
		case q.size < q.limit:
			q.chunks = append(q.chunks, c)
			q.size += len(c.data)
			q.mu.Unlock()
			wake.Up(q.more)
			return nil
		}
		q.mu.Unlock()
		select {
		case <-q.room:
		case <-late:
			return os.ErrDeadlineExceeded
		}
	}
}

// pop gives the oldest chunk, or how the queue ended.
func (q *queue) pop(late <-chan struct{}) (chunk, error) {
	for {
		q.mu.Lock()
		switch {
		case q.broken != nil:
			defer q.mu.Unlock()
			return chunk{}, q.broken
		case len(q.chunks) > 0:
			c := q.chunks[0]
			q.chunks = q.chunks[1:]
			q.size -= len(c.data)
			q.mu.Unlock()
			wake.Up(q.room)
			return c, nil
		case q.end != nil:
			defer q.mu.Unlock()
			return chunk{}, q.end
		}
		q.mu.Unlock()
		select {
		case <-q.more:
		case <-late:
			return chunk{}, os.ErrDeadlineExceeded
		}
	}
}

// unpop puts the rest of a chunk back in front.
func (q *queue) unpop(c chunk) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.chunks = append([]chunk{c}, q.chunks...)
	q.size += len(c.data)
}

// finish lets nothing be pushed any more; what is there can be popped.
func (q *queue) finish(err error) {
	q.mu.Lock()
	if q.end == nil {
		q.end = err
	}
	q.mu.Unlock()
	wake.Up(q.more)
	wake.Up(q.room)
}

// abandon throws away what is there: from now on push and pop fail with err, unless
// they have already failed with another.
func (q *queue) abandon(err error) {
	q.mu.Lock()
	if q.broken == nil {
		q.broken, q.chunks, q.size = err, nil, 0
	}
	q.mu.Unlock()
	wake.Up(q.more)
	wake.Up(q.room)
}

var errReset = errors.New("connection reset by fault injection")

// deadline is one of a net.Conn's: a channel that is closed when it has passed.
type deadline struct {
	mu     sync.Mutex
	timer  *time.Timer
	passed chan struct{}
}

func newDeadline() *deadline { return &deadline{passed: make(chan struct{})} }

// set moves the deadline; a zero time is none.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil && !d.timer.Stop() {
		<-d.passed // it is just being closed
	}
	d.timer = nil
	select {
	case <-d.passed:
		d.passed = make(chan struct{})
	default:
	}
	if t.IsZero() {
		return
	}
	passed := d.passed
	if left := time.Until(t); left > 0 {
		d.timer = time.AfterFunc(left, func() { close(passed) })
		return
	}
	close(passed)
}

func (d *deadline) wait() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.passed
}
