package client

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file keeps the sources of a consistent scan with the nodes that have their snapshots (RG7).

// pinToNode ties the source to its node if no other can show the scan's moment without a check (RG7).
func (src *scanSource) pinToNode() {
	s := src.scan
	named := src.snapshot != 0 && (s.confirmed || !s.at.IsZero())
	streaming := s.confirmed && src.stream != nil && src.versions != nil
	if src.pin != nil || src.routed || !named && !streaming {
		return
	}
	search := opening{client: s.client, verb: s.verb, slots: src.slots, since: s.position}
	if !s.at.IsZero() {
		search.since = s.at
	}
	rest := s.unread()
	if rest.nothing {
		return
	}
	for _, arc := range src.slots {
		search.ranges = append(search.ranges, rest.InSlots(arc))
	}
	src.pin = newPin(src.node, s.silenceTimeout(), search)
}

// silenceTimeout outlasts a stall of the client's timeout, as a piecewise scan would. With a deadline, it leaves
// the time to report what has happened, and if possible to start again.
func (s *scan) silenceTimeout() time.Duration {
	deadline, hasDeadline := s.ctx.Deadline()
	wait := s.client.cfg.timeout + recoveryTime
	switch left := time.Until(deadline); {
	case s.maxSilence != 0 || s.ofSnapshot:
		return s.maxSilence
	case hasDeadline && !s.at.IsZero():
		wait = max(left*2/3, time.Nanosecond)
	case hasDeadline:
		wait = max(wait, left/2)
		wait = max(min(wait, left-recoveryTime), minScanSilence)
	}
	return min(wait, maxScanSilence)
}

// staysPinned reports whether the source should ask the same node again after a failure.
func (src *scanSource) staysPinned(kind kverr.Kind) bool {
	p := src.pin
	if p == nil {
		return false
	}
	if p.node.grade(src.scan.client.now()) >= health.Suspect { // so that a timeout names the node
		src.retry.probe.lastErr = p.node.trouble()
	}
	if p.maxSilence > 0 && kind != kverr.Overloaded { // the pin bounds this wait, and a check needs time after it
		*src.retry.lastProgress = src.scan.client.now()
	}
	named := src.snapshot != 0 && kind != kverr.Internal
	if named {
		p.afterFailure(src.scan.ctx, kind)
	}
	if p.substitute != nil || named && p.loss == nil {
		return true
	}
	if p.loss != nil {
		src.scan.loss = p.loss
	}
	src.pin, src.snapshot = nil, 0
	return false
}

// unpin follows a response of the node. A pin that has found a substitute remains, because it may have
// ended the stream just after that response.
func (src *scanSource) unpin() {
	switch p := src.pin; {
	case p == nil:
	case p.substitute == nil:
		src.pin = nil
	case !slices.Contains(src.scan.substitutes, p.substitute):
		src.scan.substitutes = append(src.scan.substitutes, p.substitute)
	}
}

// moveToSubstitute hands all slots of the source to new ones, which read the snapshots that its pin has found.
func (src *scanSource) moveToSubstitute(also func([]*scanSource)) {
	others := src.scan.keptSources(src.pin.substitute.token.kept, src.slots, src.sibling)
	for _, other := range others {
		other.tried = []*conn{src.node}
	}
	src.unpin()
	src.done = true
	also(others)
}

// releaseSubstitutes comes at the end of a scan.
func (s *scan) releaseSubstitutes() {
	for _, m := range s.substitutes {
		m.release(s.ctx, s.client)
	}
}
