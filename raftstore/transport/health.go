package transport

import (
	"context"
	"slices"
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
	// blamedAfter outlasts the time that a peer needs to reconnect after a restart or a partition.
	blamedAfter = 4 * time.Second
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
	blamed    atomic.Value // the latest result of whomToBlame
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
	for _, l := range n.keptLinks() {
		start := l.health.Tick(now, silentAfter)
		if start.Ping {
			l.ping(2 * silentAfter)
		}
		if start.Echo && n.begin() {
			go l.testEcho()
		}
	}
	m.blamed.Store(n.whomToBlame(now))
}

// whomToBlame returns the peers behind broken links, unless this node has trouble with most of its peers.
// That keeps the nodes of a bad network from all blaming each other.
func (n *Network) whomToBlame(now time.Time) (peers []shardmap.NodeID) {
	links := n.keptLinks()
	faulty := 0
	for _, l := range links {
		h := l.health.Health(now)
		if !h.Up {
			peers = append(peers, l.node)
		}
		if !h.Up || !h.BlamedSince.IsZero() {
			faulty++
		}
	}
	if 2*faulty > len(links) {
		return nil
	}
	return peers
}

// BlamedBy returns the peers that say that they cannot reach this node, if most of its links are broken in
// one direction or the other. A single link does not count, since the peer may be at fault itself.
func (n *Network) BlamedBy() (peers []shardmap.NodeID) {
	now := time.Now()
	links := n.keptLinks()
	faulty := 0
	for _, l := range links {
		h := l.health.Health(now)
		blamed := !h.BlamedSince.IsZero() && now.Sub(h.BlamedSince) >= blamedAfter
		if blamed {
			peers = append(peers, l.node)
		}
		if blamed || !h.Up && now.Sub(h.Since) >= blamedAfter {
			faulty++
		}
	}
	if faulty < 2 || 2*faulty <= len(links) {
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
	blamed, _ := w.monitor.blamed.Load().([]shardmap.NodeID)
	e.Blames = slices.Contains(blamed, w.peer)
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
