package transport

import (
	"context"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the control streams to their records in package linkhealth.

const (
	// A link is silent after silentTimeouts election timeouts without a response, but not before minSilence,
	// which covers three retransmissions by TCP.
	silentTimeouts = 3
	minSilence     = 1500 * time.Millisecond
	// maxEchoTests bounds the handshakes of a node whose links all fail together.
	maxEchoTests = 4
	// minReportedPause keeps the usual jitter of a timer out of the envelopes.
	minReportedPause = 2 * time.Millisecond
)

// monitor is the state that the records of all links share.
type monitor struct {
	pauses    linkhealth.Pauses
	sinceTick time.Duration // only Tick uses it
	echoSlots chan struct{}
	blamed    atomic.Pointer[map[shardmap.NodeID]bool] // nil if no link is broken, or most are
}

// Tick rates the links, and probes those that are in doubt. One goroutine must call it once per
// period. It borrows the caller's timer, so that it does not wake an idle node.
func (n *Network) Tick(now time.Time, period time.Duration) {
	m := &n.monitor
	m.pauses.Tick(now, period)
	m.sinceTick += period
	if m.sinceTick < linkhealth.TickEvery {
		return
	}
	m.sinceTick = 0
	silentAfter := max(minSilence, silentTimeouts*n.timing.Load().Pace)
	links := n.keptLinks()
	var broken map[shardmap.NodeID]bool
	for _, l := range links {
		start := l.health.Tick(now, silentAfter)
		if start.Ping {
			l.ping(2 * silentAfter)
		}
		if start.Echo && n.begin() {
			go l.testEcho()
		}
		if !l.health.Health(now).Up {
			if broken == nil {
				broken = make(map[shardmap.NodeID]bool)
			}
			broken[l.node] = true
		}
	}
	if len(broken) == 0 || 2*len(broken) > len(links) {
		m.blamed.Store(nil)
		return
	}
	m.blamed.Store(new(broken))
}

// BlamedBy returns the peers that cannot reach this node, if they are most of those that respond to it.
// A single peer does not count, since it may be at fault itself.
func (n *Network) BlamedBy() (peers []shardmap.NodeID) {
	now := time.Now()
	responsive := 0
	for _, l := range n.keptLinks() {
		h := l.health.Health(now)
		if h.Responsive {
			responsive++
		}
		if h.Blamed {
			peers = append(peers, l.node)
		}
	}
	if len(peers) < 2 || 2*len(peers) <= responsive {
		return nil
	}
	return peers
}

// ping uses a confirmation without questions, which nodes of all releases answer from memory.
func (l *link) ping(timeout time.Duration) {
	sent := time.Now()
	l.net.Confirm(l.node, nil, timeout, func(_ Confirmation, err error) {
		now := time.Now()
		l.health.Pinged(now, now.Sub(sent), err == nil)
	})
}

// testEcho runs in a goroutine that Network.begin has admitted.
func (l *link) testEcho() {
	n := l.net
	defer n.workers.Done()
	select {
	case n.monitor.echoSlots <- struct{}{}:
		defer func() { <-n.monitor.echoSlots }()
	case <-n.ctx.Done():
		return
	}
	result := n.opts.Echo(n.ctx, l.node)
	l.health.Echoed(time.Now(), result)
}

func noEcho(context.Context, shardmap.NodeID) linkhealth.Echo { return linkhealth.Echo{} }

// withFeedback adds to each envelope of responses what the peer's record needs to know.
type withFeedback struct {
	stream  envelopeSender
	monitor *monitor
	peer    shardmap.NodeID
}

func (w withFeedback) Send(e *peerv1.Envelope) error {
	if pause := w.monitor.pauses.Longest(time.Now()); pause >= minReportedPause {
		e.PauseUs = uint64(pause.Microseconds())
	}
	if blamed := w.monitor.blamed.Load(); blamed != nil {
		e.Blames = (*blamed)[w.peer]
	}
	return w.stream.Send(e)
}

// observe passes an envelope of responses to the link's record. One round trip per envelope is enough.
func (l *link) observe(e *peerv1.Envelope) {
	if l.health == nil || len(e.GetMessages()) == 0 {
		return
	}
	now := time.Now()
	l.health.Received(now, linkhealth.Feedback{Pause: time.Duration(e.GetPauseUs()) * time.Microsecond, Blames: e.GetBlames()})
	l.mu.Lock()
	defer l.mu.Unlock()
	switch c := l.mu.calls[e.GetMessages()[0].GetRpc()]; {
	case c == nil: // It has timed out.
		l.health.Overdue(now)
	case c.sent:
		l.health.Answered(now, now.Sub(c.sentAt))
	}
}
