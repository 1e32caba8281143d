package grpcmem

import (
	"encoding/binary"
	"sync"

	"github.com/ringfort/ringfort/internal/clientmem"
)

const (
	// prefixBytes is the flag and the length with which a gRPC message begins.
	prefixBytes = 5
	// largeMessage is the size above which a message needs room before the rest of it is read.
	largeMessage = 128 << 10
)

// uploads accounts for the messages that a client has begun to send. gRPC buffers each of them whole
// before a handler learns of it, so they can only be seen on the wire.
type uploads struct {
	messages
	pool *clientmem.Pool

	streamsMu sync.Mutex
	streams   map[uint32]upload // those on which the client may send
	waiting   uint32            // the stream of a large message that has no room yet, or 0
	admitted  uint32            // the stream of the one that has got room, or 0
}

// upload is the current message of a stream.
type upload struct {
	prefix  [prefixBytes]byte
	arrived int // including the prefix
	charged int
	in      *generation // nil until it is charged
}

// size is only valid once the prefix has arrived.
func (m *upload) size() int {
	return prefixBytes + int(min(binary.BigEndian.Uint32(m.prefix[1:]), 1<<30)) // gRPC refuses far less
}

func (u *uploads) opened(stream uint32) {
	if _, open := u.streams[stream]; !open {
		u.streams[stream] = upload{}
	}
}

func (u *uploads) received(stream uint32, data []byte) {
	m, open := u.streams[stream]
	if !open { // the server has ended it, and discards the rest
		return
	}
	for len(data) > 0 {
		var n int
		if m.arrived < prefixBytes {
			n = copy(m.prefix[m.arrived:], data)
		} else {
			n = min(len(data), m.size()-m.arrived)
		}
		if m.arrived, data = m.arrived+n, data[n:]; m.arrived >= prefixBytes && m.arrived == m.size() {
			u.finish(stream, &m)
		}
	}
	if m.arrived >= prefixBytes {
		u.charge(&m, m.arrived)
		if m.size() > largeMessage && stream != u.admitted {
			// Its time runs from now on. Otherwise stalled clients would use up their time one after another.
			u.charge(&m, clientmem.Allowance+1)
			u.waiting = stream
		}
	}
	u.streams[stream] = m
}

func (u *uploads) ended(stream uint32) {
	m := u.streams[stream]
	u.finish(stream, &m)
	delete(u.streams, stream)
}

func (u *uploads) charge(m *upload, bytes int) {
	if m.in == nil {
		m.in, m.charged = u.add(bytes), bytes
	} else if bytes > m.charged {
		m.in.grow(bytes - m.charged)
		m.charged = bytes
	}
}

func (u *uploads) finish(stream uint32, m *upload) {
	if m.in != nil {
		m.in.remove(m.charged)
	}
	if u.admitted == stream {
		u.admitted = 0
	}
	if u.waiting == stream {
		u.waiting = 0
	}
	*m = upload{}
}

// admit reports whether the connection may be read. A large message gets room for all of it at once, since
// messages that grew side by side could fill the pool without any of them becoming complete. For the same
// reason, a connection that has got room is read on, and its other messages are charged as they arrive.
func (u *uploads) admit() bool {
	u.streamsMu.Lock()
	defer u.streamsMu.Unlock()
	if u.waiting == 0 || u.admitted != 0 {
		return true
	}
	m := u.streams[u.waiting]
	rest := m.size() - m.charged
	if !u.pool.Hold(rest, 0) {
		return false
	}
	u.charge(&m, m.size())
	u.pool.Adjust(-rest) // the account has taken it over
	u.streams[u.waiting] = m
	u.admitted, u.waiting = u.waiting, 0
	return true
}

// replies watches what the server sends, for the streams that it ends before their client does.
type replies struct{ uploads *uploads }

func (replies) opened(uint32)           {}
func (replies) received(uint32, []byte) {}

func (r replies) ended(stream uint32) {
	r.uploads.streamsMu.Lock()
	defer r.uploads.streamsMu.Unlock()
	r.uploads.ended(stream)
}
