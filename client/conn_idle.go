package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/shardmap"
)

// This file closes the connections that the client does not use (docs/design/control-plane.md). One stays open, on which
// an idle client hears of new nodes before all those that it knows are gone.

const (
	// idleConnTimeout is how long a connection stays open without being used.
	idleConnTimeout = time.Minute
	// idleCheckEvery is how often the connections are checked.
	idleCheckEvery = idleConnTimeout / 4
)

var errIdle = errors.New("the connection was idle")

// tendConnections runs from the first hello until the client is closed.
func (t *topology) tendConnections() {
	tick := time.NewTicker(idleCheckEvery)
	defer tick.Stop()
	lost := t.lost
	var settled <-chan time.Time
	for {
		select {
		case <-t.client.closing:
			return
		case <-lost: // it may come back by itself, and the pause spaces out the standbys
			lost, settled = nil, time.After(reconnectLast)
			continue
		case <-settled:
			lost = t.lost
		case <-tick.C:
			t.closeIdle()
		}
		t.keepOneOpen()
		if t.announced.Load() > t.epoch() {
			t.refreshMap()
		}
	}
}

// members returns the open connections to nodes that belong to the cluster. An endpoint can outlive
// its node's membership, and then hears nothing new.
func (t *topology) members() []*conn {
	t.mu.Lock()
	m := t.current
	t.mu.Unlock()
	return t.where(func(n *conn) bool { return n.inPhase(phaseReady) && (m == nil || listed(m, n)) })
}

func listed(m *shardmap.Map, n *conn) bool {
	_, ok := m.Node(n.name())
	return ok
}

// closeIdle closes the idle connections, except for one if all are idle. That one is chosen at
// random, so that idle clients spread over the nodes.
func (t *topology) closeIdle() {
	now := t.client.now()
	idle := t.where(func(n *conn) bool { return n.checkIdle(now) })
	var kept *conn
	members := t.members()
	if len(members) > 0 && !slices.ContainsFunc(members, func(n *conn) bool { return !slices.Contains(idle, n) }) {
		kept = members[t.client.random.below(uint64(len(members)))]
	}
	for _, n := range idle {
		if n != kept {
			n.closeUnneeded()
		}
	}
}

// keepOneOpen opens a standby connection if the client has no other.
func (t *topology) keepOneOpen() {
	connecting := func(n *conn) bool { return n.inPhase(phaseConnecting) }
	if len(t.where(connecting)) > 0 || len(t.members()) > 0 {
		return
	}
	if unused := t.where(func(n *conn) bool { return n.inPhase(phaseIdle) }); len(unused) > 0 {
		unused[t.client.random.below(uint64(len(unused)))].startStandby()
	}
}

// startStandby connects once. Unless somebody uses the connection meanwhile, a failure is not retried.
func (n *conn) startStandby() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.inPhase(phaseIdle) {
		n.unneeded = true
		n.startLocked()
	}
}

// checkIdle reports whether the connection is open and has carried nothing for idleConnTimeout, and
// then marks it as unneeded.
func (n *conn) checkIdle(now instant) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.queue.queued+len(n.pending) > 0 || n.streams.Load() > 0 || n.held != nil && n.held.Any() {
		n.usedAt = now
	}
	idle := n.inPhase(phaseReady) && now-n.usedAt >= idleConnTimeout
	n.unneeded = n.unneeded || idle
	return idle
}

// closeUnneeded ends the stream, unless it was used after checkIdle. The phase changes under the same
// lock, so no call is sent on the stream afterward (CN1). One that arrives waits in the queue.
func (n *conn) closeUnneeded() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unneeded && n.inPhase(phaseReady) {
		n.enterLocked(phaseConnecting)
		n.hangUp(errIdle)
	}
}

// rest is called when a stream has ended or failed. It reports whether nobody needs another one. The
// next use then starts the connection again.
func (n *conn) rest() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.unneeded || n.inPhase(phaseClosed) {
		return false
	}
	n.service, n.held = nil, nil
	n.health.Forget()
	n.enterLocked(phaseIdle)
	return true
}

// countingChannel counts the streams that are open beside that of the calls.
type countingChannel struct {
	grpc.ClientConnInterface
	open *atomic.Int32
}

// NewStream implements grpc.ClientConnInterface.
func (c countingChannel) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	c.open.Add(1)
	ended := sync.OnceFunc(func() { c.open.Add(-1) })
	st, err := c.ClientConnInterface.NewStream(ctx, desc, method, append(slices.Clip(opts), grpc.OnFinish(func(error) { ended() }))...)
	if err != nil { // an interceptor may fail before gRPC sees the call
		ended()
	}
	return st, err
}
