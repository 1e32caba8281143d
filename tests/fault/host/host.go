package host

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/fault"
)

// headStart is how long callers run after a pause before anything is received. That is the worst
// order, since only the clock can then tell the client that its leases have expired.
const headStart = 50 * time.Millisecond

// Dialer opens a connection to a node.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// Host is the machine of one client. It is safe for concurrent use.
type Host struct {
	clock   *faults.RateClock
	dial    Dialer
	callers gate
	in, out direction

	ctx    context.Context
	cancel context.CancelFunc
	relays sync.WaitGroup
}

// New returns a host without faults. The caller must close it.
func New(c clock.Clock, dial Dialer) *Host {
	h := &Host{clock: faults.NewRateClock(c), dial: dial}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Clock returns the clock for client.WithClock.
func (h *Host) Clock() clock.Clock { return h.clock }

// Running returns a channel that is closed when the host is not paused.
func (h *Host) Running() <-chan struct{} { return h.callers.opened() }

// Dial is the dialer for client.WithDialer.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	node, err := h.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	client, near := net.Pipe()
	h.relays.Go(func() { h.in.relay(h.ctx, near, node) })
	h.relays.Go(func() { h.out.relay(h.ctx, node, near) })
	return client, nil
}

// Close ends all connections. The client must have been closed.
func (h *Host) Close() {
	h.cancel()
	h.relays.Wait()
}

// Inject begins a fault whose kind is OfClient. The returned function ends it and reports whether it
// had an effect, which a fault of the network has only if something was sent meanwhile.
func (h *Host) Inject(step fault.Step) (end func() (struck bool)) {
	switch step.Kind {
	case fault.ClientPause:
		resume, send, receive := h.callers.shut(), h.out.shut(), h.in.shut()
		return func() bool {
			resume()
			send()
			time.AfterFunc(headStart, receive)
			return true
		}
	case fault.ClientDeaf:
		return h.in.during(h.in.shut())
	case fault.ClientMute:
		return h.out.during(h.out.shut())
	case fault.ClientLag:
		by := int64(time.Duration(step.Amount) * time.Millisecond)
		h.in.delay.Add(by)
		return h.in.during(func() { h.in.delay.Add(-by) })
	case fault.ClientClockRate:
		h.clock.SetRate(int64(step.Amount)) // overlapping errors must not add up beyond fault.MaxRatePPM
		return func() bool {
			h.clock.SetRate(0)
			return true
		}
	}
	panic("host: " + string(step.Kind) + " is not a fault of a client")
}

// direction is one direction of all connections of a host.
type direction struct {
	gate
	delay  atomic.Int64 // a time.Duration
	chunks atomic.Int64 // sent so far
}

// during returns the end of a fault that has just begun and that undo takes back.
func (d *direction) during(undo func()) func() bool {
	before := d.chunks.Load()
	return func() bool {
		defer undo()
		return d.chunks.Load() > before
	}
}
