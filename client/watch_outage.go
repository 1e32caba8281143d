package client

import (
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client/internal/watchmux"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// watchIdleTimeout is how long a watch's stream may bring nothing: nodes
	// report their progress more often than that.
	watchIdleTimeout = watchmux.IdleTimeout
	// watchUnreachableTimeout is how long a shard may be out of reach before the watch
	// ends with ErrUnavailable.
	watchUnreachableTimeout = time.Minute
	// stallAfter is how long it may be out of reach before WithStalls tells.
	stallAfter = 3 * time.Second
	// historyWait is how long an outage waits for an unreachable replica when the others no longer
	// have the position.
	historyWait = 20 * time.Second
)

var (
	errWatchSilent = idleError(watchIdleTimeout)
	errNoReason    = kverr.New(kverr.Unavailable, "the node ended the watch without a reason")
)

// outage is the time from when a shard watch needs a node until one has shown that it serves the
// shard. A new watch begins with one. The replicas are asked in rounds, each once per round.
type outage struct {
	since     instant
	due       instant // of the next attempt
	route     *route  // when it was last looked up
	tried     []*conn // in this round
	unreached []*conn // could not be connected to in this round
	compacted []*conn // do not have the changes after the position
	rounds    int
	attempts  int
	refusals  int           // in a row, of a kind that is final if all nodes agree
	pause     time.Duration // the least that a node of this round has asked for
	node      *conn         // of the last attempt
	cause     error         // of the last failure
	gap       error         // the last answer of those that are compacted
	floor     uint64        // the lowest in those answers, or 0
	noNode    bool          // the last round found no replica to ask
}

func (o *outage) clone() *outage {
	c := *o
	c.tried, c.compacted = slices.Clone(o.tried), slices.Clone(o.compacted)
	c.unreached = slices.Clone(o.unreached)
	return &c
}

// seek has the shard watch leave its leg and look for a node.
func (t *shardWatch) seek() {
	w := t.watch
	if t.leave(); t.outage == nil {
		t.outage = &outage{since: w.client.now()}
		w.outages++
	}
	if w.placer == nil {
		placer := make(chan struct{}, 1)
		w.placer = placer
		w.spawnLocked(func() { w.place(placer) })
	}
	wake.Up(w.placer)
}

func (t *shardWatch) endOutage() {
	if w := t.watch; t.outage != nil {
		t.outage = nil
		if w.outages--; w.outages == 0 {
			wake.Up(w.placer)
		}
	}
}

// served notes that the shard is available.
func (t *shardWatch) served(shard shardmap.ShardID) {
	t.endOutage()
	if t.stalled {
		t.stalled = false
		t.watch.stallEvents.add(t, Changes{Kind: Resumed, Shard: uint64(shard), arc: t.arc})
	}
}

// stall reports, once, that the shard has been unavailable for some time.
func (t *shardWatch) stall(err *Error) {
	if !t.stalled {
		t.stalled = true
		t.watch.stallEvents.add(t, Changes{Kind: Stalled, Err: err, Shard: err.Shard, arc: t.arc})
	}
}

// fail decides what follows when a node has refused or ended the shard watch.
func (t *shardWatch) fail(n *conn, cause error) {
	w, began := t.watch, t.outage == nil
	t.seek()
	o, kind := t.outage, kverr.KindOf(cause)
	if began && cause == errWatchSilent {
		o.since -= watchIdleTimeout
	}
	o.node, o.cause, o.noNode = n, cause, false
	o.tried, o.pause = append(o.tried, n), max(o.pause, retryAfter(cause))
	o.attempts++
	rule := rules[kind]
	if o.refusals++; rule.next != stepAskAll {
		o.refusals = 0
	}
	switch {
	case kind == kverr.Compacted:
		o.compacted, o.gap = append(o.compacted, n), cause
		o.noteFloor(cause)
	case rule.next == stepReroute:
		w.client.counters.redirects.Add(1)
	case rule.next == stepGiveUp, rule.next == stepReport, rule.next == stepRenewNumber,
		o.refusals > 0 && o.refusals >= w.client.topology.candidates(t.arc.From):
		w.stopLocked(t.failure(rule.kind))
	}
}

// checkOutage reports a stall or ends the watch if it is time, and returns when to check again.
func (t *shardWatch) checkOutage(now instant) instant {
	w, o := t.watch, t.outage
	end := o.since + watchUnreachableTimeout
	if now >= end {
		w.stopLocked(t.failure(ErrUnavailable))
	}
	if !w.stalls || t.stalled {
		return end
	}
	stall := o.since + stallAfter
	if o.cause == nil && !o.noNode { // the first node may still answer
		stall = o.since + watchIdleTimeout
	}
	if now < stall {
		return stall
	}
	t.stall(t.failure(ErrUnavailable))
	return end
}

// failure describes the outage as an error of the given kind.
func (t *shardWatch) failure(kind error) *Error {
	topology, o := &t.watch.client.topology, t.outage
	probe := &call{verb: verbWatch, attempts: o.attempts, lastNode: o.node}
	if r := topology.lookup(t.arc.From); r != nil {
		probe.try.route, probe.try.shard = r, r.record.Shard
	}
	cause := o.cause
	if o.noNode {
		if unreachable := errors.Join(topology.causes()...); unreachable != nil {
			cause = unreachable
		}
	}
	if cause == nil {
		cause = errNoAnswer
	}
	return callError(probe, kind, cause)
}
