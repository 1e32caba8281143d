package resp

import (
	"sync/atomic"
	"time"
)

const (
	// watchAfter is how long a command runs before its connection is watched. Quick commands therefore need no
	// goroutine, and still serve a client that has closed only its sending side.
	watchAfter = 100 * time.Millisecond
	// watchBytes bounds the input that a watch buffers, so that the buffer never has to grow.
	watchBytes = 4 << 10
)

// closeWatch notices that a client has closed its connection during a slow command, so that no elements
// are popped for it (X6). Between Begin and End, the connection's goroutine must not use the socket.
type closeWatch struct {
	socket *socket
	timer  *time.Timer   // starts read
	done   chan struct{} // capacity 1: read has returned
	depth  atomic.Int32  // of the calls of Begin, which may be nested
	closed atomic.Bool
}

func newCloseWatch(s *socket) *closeWatch {
	w := &closeWatch{socket: s, done: make(chan struct{}, 1)}
	w.timer = time.AfterFunc(time.Hour, w.read)
	w.timer.Stop()
	return w
}

func (w *closeWatch) Begin() {
	if w.depth.Add(1) == 1 {
		w.timer.Reset(watchAfter)
	}
}

func (w *closeWatch) End() {
	if w.depth.Add(-1) == 0 && !w.timer.Stop() {
		w.socket.setReadDeadline(longAgo)
		<-w.done
		w.socket.setReadDeadline(time.Time{})
	}
}

func (w *closeWatch) Closed() bool { return w.closed.Load() }

func (w *closeWatch) read() {
	defer func() { w.done <- struct{}{} }()
	s := w.socket
	_ = s.raw.SetReadDeadline(time.Time{}) // before the check, after which End interrupts the read
	for w.depth.Load() > 0 && !s.interrupted.Load() && s.in.Buffered() < watchBytes {
		if err := s.in.Fill(); err != nil {
			if !timedOut(err) { // a graceful stop causes a timeout, and still sends the reply
				w.closed.Store(true)
			}
			return
		}
	}
}
