package client

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// streamRetry finds nodes for the stream of a scan or watch: one to begin with, and after
// each failure another one, by the same routes and rules as calls. It belongs to one
// goroutine.
type streamRetry struct {
	client       *Client
	probe        call     // stands for the stream where routing and rules need a call
	lastProgress *instant // when something last came; all shards of a scan share it
	// timeout ends the stream when nothing came for so long; 0: never.
	timeout time.Duration
	// onFailure, if it is set, is called with the last cause before each retry and pause.
	onFailure  func(cause error)
	flowing    bool            // the current attempt has made progress
	departures int             // from troubled nodes, since the last progress
	led        <-chan struct{} // closed when a leader is heard of after the last choice of a node
}

func newStreamRetry(c *Client, v verb, slot shardmap.Slot, r replicas) streamRetry {
	now := c.now()
	k := streamRetry{client: c, lastProgress: &now}
	k.probe.verb, k.probe.slot, k.probe.params = v, slot, &params{replicas: r}
	k.probe.stream = true
	return k
}

// connect connects to where the next attempt should go. The route is not nil.
func (k *streamRetry) connect(ctx context.Context) (*services, *route, error) {
	for {
		if err := k.ended(ctx); err != nil {
			return nil, nil, err
		}
		t := &k.client.topology
		k.led = t.nextLeader()
		n := t.pick(&k.probe, k.client.now())
		k.probe.try.conn, k.probe.lastNode = n, n
		if n == nil {
			k.probe.lastErr = errors.Join(t.causes()...)
			if k.probe.verb != verbWatch { // which has a longer timeout of its own
				if cause, byAll := t.refusal(); byAll {
					return nil, nil, callError(&k.probe, rules[kverr.KindOf(cause)].kind, cause)
				}
				if cause := k.client.checkUnreachable(&k.probe); cause != nil {
					return nil, nil, callError(&k.probe, ErrUnavailable, cause)
				}
			}
			if err := k.pause(ctx, 0); err != nil {
				return nil, nil, err
			}
			continue
		}
		k.probe.unreachableSince = 0
		service, err := n.awaitReady(ctx)
		if err == nil && k.probe.try.route == nil && !t.knows(k.probe.slot) {
			err = kverr.New(kverr.Unavailable, "the node does not know which shard owns slot %d", k.probe.slot)
			if t.cluster() == "" {
				err = kverr.NotInitialized
			}
		}
		switch {
		case err != nil:
			if err := k.afterFailure(ctx, err); err != nil {
				return nil, nil, err
			}
		case k.probe.try.route != nil:
			return service, k.probe.try.route, nil
		}
	}
}

// progressed notes that something came: timeout and pauses begin again.
func (k *streamRetry) progressed() {
	*k.lastProgress = k.client.now()
	k.probe.attempts, k.probe.backoffs, k.probe.quickRetries, k.probe.refusals, k.probe.timeouts = 0, 0, 0, 0, 0
	k.probe.avoid, k.departures = nil, 0
	k.flowing = true
}

// maxDepartures keeps a long request from starting again and again while all nodes are overloaded.
const maxDepartures = 2

// leaveIfTroubled cancels the current attempt if its node stops being healthy and another can take over.
// stop takes the attempt's error, and replaces it with the cause if that has happened.
func (k *streamRetry) leaveIfTroubled(cancel context.CancelCauseFunc) (stop func(error) error) {
	n, t, slot := k.probe.try.conn, &k.client.topology, k.probe.slot
	mayLeave, worst := k.departures < maxDepartures, health.Refusing
	if k.flowing { // a degraded node can still deliver the rest of its snapshot
		worst = health.Degraded
	}
	var settled atomic.Bool
	leave := func() {
		if mayLeave && n.grade(k.client.now()) > worst && n.replaceable(t.alternatives(t.lookup(slot))) && !settled.Swap(true) {
			cancel(nil)
		}
	}
	now := k.client.now()
	stopWaiting := n.health.Await(now, leave)
	if grade := n.grade(now); grade == health.Silent || grade == health.Degraded && k.probe.backoffs < choosyBackoffs {
		leave() // it has become so since it was chosen
	}
	return func(err error) error {
		stopWaiting(err == nil)
		if left := settled.Swap(true); !left || err == nil {
			return err
		}
		k.departures++
		return n.streamTrouble()
	}
}

// updateRoutes takes over what a refusal says about the cluster.
func (k *streamRetry) updateRoutes(record *kvv1.ShardRecord, hint *kvv1.LeaderHint) {
	k.client.topology.adoptRecord(record)
	recallMoved(k.client.topology.adoptHint(nil, hint))
}

// afterFailure decides what follows a failed attempt. nil means that the next one may
// begin; the pause, if any, is over then. Otherwise it returns the *Error that ends the
// stream.
func (k *streamRetry) afterFailure(ctx context.Context, cause error) error {
	if err := k.ended(ctx); err != nil {
		return err
	}
	p := &k.probe
	p.lastErr = cause
	p.attempts++
	k.flowing = false
	if k.onFailure != nil {
		k.onFailure(cause)
	}
	r := rules[kverr.KindOf(cause)]
	if r.next != stepAskAll {
		p.refusals = 0
	}
	refusing := p.try.conn
	p.avoid = refusing
	switch r.next {
	case stepGiveUp, stepReport, stepRenewNumber:
		return callError(p, r.kind, cause)
	case stepRetryLater:
		p.avoid = nil
		return k.pause(ctx, retryAfter(cause))
	case stepReroute:
		k.client.counters.redirects.Add(1)
		p.try.route.refused(refusing, p.try.leader)
		if !k.client.hasNewRoute(p) {
			return k.pause(ctx, 0)
		}
	case stepAskAll:
		if p.refusals++; p.refusals >= k.client.topology.candidates(p.slot) {
			return callError(p, r.kind, cause)
		}
	}
	if p.quickRetries++; p.quickRetries > maxQuickRetries {
		return k.pause(ctx, retryAfter(cause))
	}
	return nil
}

// pause waits, longer each time.
func (k *streamRetry) pause(ctx context.Context, atLeast time.Duration) error {
	p := &k.probe
	if k.onFailure != nil {
		k.onFailure(p.lastErr)
	}
	k.client.topology.refreshMapAfter(p.lastErr)
	pause := max(callBackoff.Jittered(p.backoffs+1, k.client.random.below), min(atLeast, maxRetryHint))
	p.backoffs++
	p.quickRetries = 0
	led := k.led
	if k.led = nil; atLeast > 0 {
		led = nil
	}
	select {
	case <-time.After(pause):
	case <-led:
		p.backoffs = 0
	case <-ctx.Done():
	case <-k.client.closing:
	}
	return k.ended(ctx)
}

// ended says why there must be no further attempt, nil if there may be one.
func (k *streamRetry) ended(ctx context.Context) error {
	switch {
	case k.client.isClosed():
		return callError(&k.probe, ErrClosed, nil)
	case ctx.Err() != nil:
		k.probe.explainTimeout(k.client.now())
		return callError(&k.probe, endKind(ctx.Err()), k.probe.lastErr)
	case k.client.topology.clusterConflict() != nil:
		return callError(&k.probe, ErrWrongCluster, k.client.topology.clusterConflict())
	case k.timeout > 0 && k.client.now()-*k.lastProgress >= k.timeout:
		if k.probe.verb == verbWatch {
			return callError(&k.probe, ErrUnavailable, k.probe.lastErr)
		}
		return callError(&k.probe, ErrTimeout, k.probe.lastErr)
	}
	return nil
}

// awaitReady connects to the node for a stream beside that of calls. Only a node that has
// said hello will do: nothing on such a stream tells one cluster from another.
func (n *conn) awaitReady(ctx context.Context) (*services, error) {
	var timeout <-chan time.Time
	for {
		n.mu.Lock()
		n.useLocked(n.client.now())
		service, ready, open, cause, changed := n.service, n.inPhase(phaseReady), n.open(), n.cause, n.changed
		n.mu.Unlock()
		switch {
		case ready:
			return service, nil
		case !open:
			return nil, kverr.New(kverr.Unavailable, "%w", cause)
		case timeout == nil:
			timer := time.NewTimer(connectTimeout)
			defer timer.Stop()
			timeout = timer.C
			defer n.health.Await(n.client.now(), func() {
				if n.replaceable(*n.client.topology.all.Load()) {
					timer.Reset(0)
				}
			})(false)
		}
		select {
		case <-changed:
		case <-timeout:
			return nil, kverr.New(kverr.Unavailable, "%w", errNoAnswer)
		case <-ctx.Done():
			return nil, kverr.New(kverr.Deadline, "%w", ctx.Err())
		}
	}
}

// streamError gives the end of a stream a kind. An error without one was made by gRPC or
// the network, and says nothing about the request.
func streamError(err error) error {
	if errors.Is(err, io.EOF) {
		return kverr.New(kverr.Unavailable, "the node ended the stream early")
	}
	err = wire.ErrorFromStatus(err, wire.Unsent)
	var ke *kverr.Error
	if errors.As(err, &ke) && ke.Err != nil {
		switch ke.Kind {
		case kverr.Internal, kverr.Deadline, kverr.Overloaded:
			return kverr.New(kverr.Unavailable, "the stream broke: %s", ke.Message)
		}
	}
	return err
}

// idleError is the error of a stream that brought nothing for too long.
func idleError(d time.Duration) error {
	return kverr.New(kverr.Unavailable, "the stream was silent for %v", d)
}

// idleTimeout ends the context of a stream that brings nothing for too long.
type idleTimeout struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func newIdleTimeout(ctx context.Context) idleTimeout {
	ctx, cancel := context.WithCancelCause(ctx)
	return idleTimeout{ctx, cancel}
}

// arm starts the timeout; the function returned stops it.
func (c idleTimeout) arm(d time.Duration) (disarm func() bool) {
	return time.AfterFunc(d, func() { c.cancel(errNoAnswer) }).Stop
}

// fired reports whether the timeout has ended the stream.
func (c idleTimeout) fired() bool { return errors.Is(context.Cause(c.ctx), errNoAnswer) }
