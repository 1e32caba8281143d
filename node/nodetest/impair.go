package nodetest

import (
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/node"
)

// firstRetransmission is when TCP on Linux first repeats a lost packet.
const firstRetransmission = 200 * time.Millisecond

// Impairment is a partial fault in one direction of a link. Unlike a cut, it does not affect gossip.
type Impairment struct {
	// LossPercent of the transmissions are lost, and repeated after a time that doubles.
	LossPercent int
	// Seed decides which are lost.
	Seed uint64
	// BytesPerSecond limits each connection, unless it is 0.
	BytesPerSecond int
	// MTU, unless it is 0, is the size above which a transmission never arrives.
	MTU int
	// FlapEvery, unless it is 0, is how long the link takes turns at working and at dropping everything.
	FlapEvery time.Duration
	// PortBlocked drops everything on the connections that are dialed in this direction.
	PortBlocked bool
}

type impairment struct {
	Impairment
	random *rand.Rand // guarded by Network.mu
}

// Impair replaces the impairment of what travels from one node to another. The zero value ends it.
func (n *Network) Impair(from, to int, with Impairment) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.impaired == nil {
		n.impaired = make(map[link]impairment)
	}
	n.impaired[link{from, to}] = impairment{with, rand.New(rand.NewPCG(with.Seed, uint64(from<<16+to)))}
}

// Forget drops everything on the present connections of a node to its peers, as a firewall does that has
// lost its state. New connections work.
func (n *Network) Forget(node int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.out.from == node || c.out.to == node && c.out.from > Outside {
			c.forgotten = true
		}
	}
}

// transmit waits until some bytes have passed the impairments of one direction. It reports false if the
// connection ends first. As with real nodes, only the dialing end gives up on a lost packet.
func (c *conn) transmit(direction link, size int) bool {
	var waited time.Duration
	for timeout := firstRetransmission; ; timeout *= 2 {
		took, arrived := c.attempt(direction, size)
		if arrived {
			return c.sleep(took)
		}
		if direction == c.out && waited >= node.UserTimeout {
			_ = c.Close() // In memory, it cannot fail.
		}
		if !c.sleep(timeout) {
			return false
		}
		waited += timeout
	}
}

func (c *conn) attempt(direction link, size int) (took time.Duration, arrived bool) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	switch i := c.network.impaired[direction]; {
	case c.forgotten, c.network.impaired[c.out].PortBlocked, i.MTU > 0 && size > i.MTU:
		return 0, false
	case i.FlapEvery > 0 && time.Now().UnixNano()/int64(i.FlapEvery)%2 == 1:
		return 0, false
	case i.LossPercent > 0 && i.random.IntN(100) < i.LossPercent:
		return 0, false
	case i.BytesPerSecond > 0:
		return time.Duration(size) * time.Second / time.Duration(i.BytesPerSecond), true
	}
	return 0, true
}

func (c *conn) sleep(d time.Duration) bool {
	if d == 0 {
		return true
	}
	select {
	case <-time.After(d):
		return true
	case <-c.gone:
		return false
	}
}
