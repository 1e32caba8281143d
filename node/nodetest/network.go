package nodetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/ringfort/ringfort/internal/wake"
)

// Outside is the end of connections that belong to no node: clients.
const Outside = -1

// bufferBytes is what a connection takes before its reader must read.
const bufferBytes = 256 << 10

// Network joins nodes and clients by in-memory connections. Nodes are numbers
// from 0. Safe for concurrent use.
type Network struct {
	changed func() // called after every change of what is cut
	latency time.Duration
	dials   atomic.Uint64

	bandwidth  int          // see Options.Bandwidth
	interfaces sync.Map     // of *networkInterface, by node or client
	processes  atomic.Int64 // made by NewProcess

	mu        sync.Mutex
	listeners map[string]*listener // by address
	redirects map[string]string    // the addresses that lead to the listener of another
	cut       map[link]bool
	impaired  map[link]impairment
	paused    map[int]time.Time // since when; see Server.Pause
	healed    chan struct{}     // closed at the next change of cut or paused
	fenced    map[int]bool      // nodes that may not dial
	refused   map[int]error     // why the dials of a node fail, while others still dial it
	conns     map[*conn]struct{}
	carried   map[link]*atomic.Uint64 // bytes, over all connections so far
}

type link struct{ from, to int }

type listener struct {
	*bufconn.Listener
	node    int
	latency time.Duration
}

func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return withLatency(&accepted{Conn: raw}, l.latency), nil
}

func newNetwork(latency time.Duration) *Network {
	return &Network{
		latency: latency, carried: make(map[link]*atomic.Uint64), redirects: make(map[string]string),
		listeners: make(map[string]*listener), cut: make(map[link]bool), healed: make(chan struct{}),
		fenced: make(map[int]bool), refused: make(map[int]error), conns: make(map[*conn]struct{}),
		paused: make(map[int]time.Time),
	}
}

// listen opens a node's listener.
func (n *Network) listen(node int, address string) net.Listener {
	size := bufferBytes
	if n.latency > 0 {
		size = delayedBufferBytes
	}
	l := &listener{Listener: bufconn.Listen(size), node: node, latency: n.latency}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	n.fenced[node] = false
	return l
}

// dialer opens connections as seen from one node, or from Outside.
func (n *Network) dialer(from int) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		n.dials.Add(1)
		n.mu.Lock()
		l, refused := n.listeners[cmp.Or(n.redirects[address], address)], n.refused[from]
		n.mu.Unlock()
		if l == nil {
			return nil, fmt.Errorf("dial %s: nobody listens: %w", address, syscall.ECONNREFUSED)
		}
		if refused != nil {
			return nil, refused
		}
		if err := n.pass(link{from, l.node}, ctx.Done()); err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, ctx.Err())
		}
		raw, err := l.DialContext(ctx)
		if err != nil && l.node%2 == 0 { // the machine is up, and its process is not; others are without power
			err = syscall.ECONNREFUSED
		}
		if err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		c := newConn(n.withBandwidth(withLatency(raw, n.latency), link{from, l.node}), n, link{from, l.node})
		if !n.admit(c) {
			return nil, errors.Join(fmt.Errorf("dial %s: the node is fenced", address), c.Close())
		}
		return c, nil
	}
}

// Dials counts the attempts to connect, including those that failed.
func (n *Network) Dials() uint64 { return n.dials.Load() }

// Redirect makes new connections to an address reach another one, as an outdated DNS record does.
// Redirecting an address to itself ends that.
func (n *Network) Redirect(address, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.redirects[address] = to
}

// admit counts a new connection in, unless one of its ends was severed meanwhile.
func (n *Network) admit(c *conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.fenced[c.out.from] || n.fenced[c.out.to] {
		return false
	}
	n.conns[c] = struct{}{}
	return true
}

// Carried returns how many bytes have traveled from one node to another, on all connections
// between them. Either may be Outside.
func (n *Network) Carried(from, to int) uint64 { return n.counter(link{from, to}).Load() }

func (n *Network) counter(l link) *atomic.Uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.carried[l] == nil {
		n.carried[l] = new(atomic.Uint64)
	}
	return n.carried[l]
}

var errGone = errors.New("connection severed")

// pass waits until bytes may travel a link.
func (n *Network) pass(l link, gone <-chan struct{}) error {
	for {
		n.mu.Lock()
		cut, healed := n.cut[l] || n.pausedFor(l, 0), n.healed
		n.mu.Unlock()
		select {
		case <-gone:
			return errGone
		default:
		}
		if !cut {
			return nil
		}
		select {
		case <-healed:
		case <-gone:
			return errGone
		}
	}
}

// Cut stops what travels from one node to another; the way back stays open.
// Connections stay up and bytes wait, as with lost packets.
func (n *Network) Cut(from, to int) { n.set(true, link{from, to}) }

// Refuse has every later dial of a node fail with an error, until it is nil, as
// handshakes do of a node that knows the wrong authorities. Others still dial it.
func (n *Network) Refuse(node int, why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused[node] = why
}

// Heal undoes Cut.
func (n *Network) Heal(from, to int) { n.set(false, link{from, to}) }

// CutBoth and HealBoth work in both directions.
func (n *Network) CutBoth(a, b int) { n.set(true, link{a, b}, link{b, a}) }

// HealBoth undoes CutBoth.
func (n *Network) HealBoth(a, b int) { n.set(false, link{a, b}, link{b, a}) }

func (n *Network) set(cut bool, links ...link) {
	n.mu.Lock()
	for _, l := range links {
		n.cut[l] = cut
	}
	close(n.healed)
	n.healed = make(chan struct{})
	n.mu.Unlock()
	n.changed()
}

// open reports whether nothing is cut between two nodes, as far as gossip can tell.
func (n *Network) open(a, b int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cut[link{a, b}] && !n.cut[link{b, a}] && !n.pausedFor(link{a, b}, gossipNotices)
}

// sever breaks all connections of a node and keeps it from making new ones until
// it listens again. When it returns no further byte leaves the node.
func (n *Network) sever(node int) {
	n.fence(node)
	n.Reset(node)
}

// retire is sever for a node that has stopped gracefully. The node has closed the connections of its
// clients, and they can still read the replies that it sent before.
func (n *Network) retire(node int) {
	n.fence(node)
	n.reset(func(l link) bool { return l.from == node || l.to == node && l.from > Outside })
}

func (n *Network) fence(node int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fenced[node] = true
	for address, l := range n.listeners {
		if l.node == node {
			delete(n.listeners, address)
		}
	}
}

// Reset breaks all connections of a node, with what is on its way in them. It may make
// new ones at once.
func (n *Network) Reset(node int) {
	n.reset(func(l link) bool { return l.from == node || l.to == node })
}

func (n *Network) reset(affected func(link) bool) {
	n.mu.Lock()
	var ending []*conn
	for c := range n.conns {
		if affected(c.out) {
			ending = append(ending, c)
		}
	}
	n.mu.Unlock()
	for _, c := range ending {
		_ = c.Close() // in memory: it cannot fail
	}
}

// sendBufferBytes is what a connection accepts while its link is cut, as a
// kernel would: gRPC closes no transport whose writer hangs, and opens streams on
// it in a loop meanwhile.
const sendBufferBytes = 4 << 20

// close ends every connection that is left: one may have been dialled while its
// node was being severed.
func (n *Network) close() {
	n.mu.Lock()
	left := slices.Collect(maps.Keys(n.conns))
	n.mu.Unlock()
	for _, c := range left {
		_ = c.Close() // in memory: it cannot fail
	}
}

// conn is the dialling end of a connection; both directions pass through it.
// Writes are buffered and carried over by a goroutine, which Close ends.
type conn struct {
	net.Conn
	network *Network
	out     link
	once    sync.Once
	gone    chan struct{}
	queued  chan struct{} // capacity 1: there is something to carry
	room    chan struct{} // capacity 1: something was carried

	sent, received *atomic.Uint64 // see Network.Carried
	forgotten      bool           // guarded by Network.mu

	mu     sync.Mutex
	buffer *bytes.Buffer // nil while there is nothing to carry
	broken error         // of a write that was accepted earlier
}

// sendBuffers keeps the network out of the allocations that tests count.
var sendBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func newConn(raw net.Conn, n *Network, out link) *conn {
	c := &conn{
		Conn: raw, network: n, out: out, gone: make(chan struct{}),
		queued: make(chan struct{}, 1), room: make(chan struct{}, 1),
		sent: n.counter(out), received: n.counter(link{out.to, out.from}),
	}
	go c.carry()
	return c
}

func (c *conn) Write(p []byte) (int, error) {
	for {
		c.mu.Lock()
		if c.broken != nil {
			defer c.mu.Unlock()
			return 0, c.broken
		}
		if c.buffer == nil {
			c.buffer = sendBuffers.Get().(*bytes.Buffer)
		}
		if c.buffer.Len() < sendBufferBytes {
			c.buffer.Write(p)
			c.mu.Unlock()
			wake.Up(c.queued)
			return len(p), nil
		}
		c.mu.Unlock()
		select {
		case <-c.room:
		case <-c.gone:
			return 0, errGone
		}
	}
}

// carry takes what was written over the link while that is open.
func (c *conn) carry() {
	for {
		select {
		case <-c.queued:
		case <-c.gone:
			return
		}
		if c.network.pass(c.out, c.gone) != nil {
			return
		}
		c.mu.Lock()
		data := c.buffer
		c.buffer = nil
		c.mu.Unlock()
		wake.Up(c.room)
		if data == nil {
			continue
		}
		if !c.transmit(c.out, data.Len()) {
			return
		}
		c.sent.Add(uint64(data.Len()))
		if _, err := data.WriteTo(c.Conn); err != nil {
			c.mu.Lock()
			c.broken = err
			c.mu.Unlock()
			return
		}
		sendBuffers.Put(data)
	}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		return n, err
	}
	if err := c.network.pass(link{c.out.to, c.out.from}, c.gone); err != nil {
		return 0, err
	}
	if !c.transmit(link{c.out.to, c.out.from}, n) {
		return 0, errGone
	}
	c.received.Add(uint64(n))
	return n, nil
}

func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.gone)
		c.network.mu.Lock()
		delete(c.network.conns, c)
		c.network.mu.Unlock()
	})
	return c.Conn.Close()
}
