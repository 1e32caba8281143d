package nodetest

import (
	"bytes"
	"net"
	"sync"
	"time"
)

const (
	// delayedWrites is how many writes may be in flight in one direction before the writer waits.
	delayedWrites = 64
	// delayedBufferBytes replaces bufferBytes for connections with latency, whose writes in flight
	// are their buffer. A hundred nodes have ten thousand connections.
	delayedBufferBytes = 4 << 10
)

// delayed is one end of a connection whose writes arrive after a latency. A goroutine delivers
// them in order. Close ends it, and loses what is still in flight.
type delayed struct {
	net.Conn
	latency  time.Duration
	inFlight chan packet
	closed   chan struct{}
	once     sync.Once
}

type packet struct {
	data []byte
	due  time.Time
}

func withLatency(raw net.Conn, latency time.Duration) net.Conn {
	if latency == 0 {
		return raw
	}
	d := &delayed{Conn: raw, latency: latency, inFlight: make(chan packet, delayedWrites), closed: make(chan struct{})}
	go d.deliver()
	return d
}

func (d *delayed) Write(p []byte) (int, error) {
	select {
	case d.inFlight <- packet{bytes.Clone(p), time.Now().Add(d.latency)}:
		return len(p), nil
	case <-d.closed:
		return 0, errGone
	}
}

func (d *delayed) deliver() {
	defer d.Close()
	for {
		select {
		case p := <-d.inFlight:
			if !d.await(p.due) {
				return
			}
			if _, err := d.Conn.Write(p.data); err != nil {
				return
			}
		case <-d.closed:
			return
		}
	}
}

// await reports false if the connection was closed first. A bubble cannot end while a goroutine sleeps.
func (d *delayed) await(due time.Time) bool {
	select {
	case <-time.After(time.Until(due)):
		return true
	case <-d.closed:
		return false
	}
}

func (d *delayed) Close() error {
	d.once.Do(func() { close(d.closed) })
	return d.Conn.Close()
}
