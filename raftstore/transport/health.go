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
	// maxEchoTests bounds the handshakes of a node whose links all fail together.
	maxEchoTests = 8
	// minReportedPause keeps the usual jitter of a timer out of the envelopes.
	minReportedPause = 2 * time.Millisecond
)

// monitor is the state that the records of all links share.
type monitor struct {
	pauses    linkhealth.Pauses
	sinceTick time.Duration // only Tick uses it
	surveyed  time.Time     // likewise
	echoSlots chan struct{}
	links     []Link                  // reused by Tick
	verdict   atomic.Pointer[verdict] // never nil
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
	m.links = m.links[:0]
	for _, l := range n.keptLinks() {
		start := l.health.Tick(now, silentAfter)
		if start.Ping {
			l.ping(2 * silentAfter)
		}
		if start.Echo && n.begin() {
			go l.testEcho()
		}
		m.links = append(m.links, Link{Node: l.node, Health: l.health.Health(now)})
	}
	n.canvass(now, m.links)
	n.survey(now, m.links)
	m.verdict.Store(&verdict{blames: whomToBlame(m.links), blamedBy: witnesses(now, m.links)})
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

func (in *inbound) withFeedback(stream envelopeSender) envelopeSender {
	if in.lane != peerv1.Lane_LANE_CONTROL {
		return stream
	}
	return feedbackSender{stream: stream, monitor: &in.net.monitor, peer: in.node}
}

// feedbackSender adds to each envelope of responses what the peer's record needs to know.
type feedbackSender struct {
	stream  envelopeSender
	monitor *monitor
	peer    shardmap.NodeID
}

func (w feedbackSender) Send(e *peerv1.Envelope) error {
	if pause := w.monitor.pauses.Longest(time.Now()); pause >= minReportedPause {
		e.PauseUs = uint64(pause.Microseconds())
	}
	e.Blames = slices.Contains(w.monitor.verdict.Load().blames, w.peer)
	return w.stream.Send(e)
}

func feedbackOf(e *peerv1.Envelope) linkhealth.Feedback {
	return linkhealth.Feedback{Pause: time.Duration(e.GetPauseUs()) * time.Microsecond, Blames: e.GetBlames()}
}

// observe passes an envelope of responses to the link's record. One round trip per envelope is enough.
func (l *link) observe(e *peerv1.Envelope) {
	if l.health == nil || len(e.GetMessages()) == 0 {
		return
	}
	now := time.Now()
	l.health.Received(now, feedbackOf(e))
	l.mu.Lock()
	defer l.mu.Unlock()
	switch c := l.mu.calls[e.GetMessages()[0].GetRpc()]; {
	case c == nil: // It has timed out.
		l.health.Overdue(now)
	case c.sent:
		l.health.Answered(now, now.Sub(c.sentAt))
	}
}
