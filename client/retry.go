package client

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file decides what follows when an attempt fails: what each kind of error means, and when
// to give up because no node can be reached.

// maxQuickRetries bounds the retries without a pause, in case nodes send a call round in
// circles.
const maxQuickRetries = 4

// step is what follows a failed attempt.
type step uint8

const (
	stepGiveUp       step = iota // a retry cannot succeed
	stepReroute                  // go where the refusal says, at once if it names a place
	stepOtherReplica             // ask another replica; pause if this one has answered
	stepRetryLater               // pause, then ask again
	stepRenewNumber              // the request number had expired: retry once with a new one
	stepReport                   // it may take long: tell the caller, unless an earlier attempt is in doubt
	stepAskAll                   // the same node will say so again: ask the others, give up when all have said so
)

// rule is what an error kind means for the call that got it.
type rule struct {
	kind         error // the Kind of the caller's error, if the call ends with it
	next         step
	mayBeApplied bool // the attempt may have been applied
}

// rules has every kind of kverr, and is the one place where they become sentinels. A kind
// that only newer servers know arrives as OutcomeUnknown.
var rules = map[kverr.Kind]rule{
	kverr.Invalid:        {kind: ErrInvalid, next: stepGiveUp},
	kverr.WrongShard:     {kind: ErrUnavailable, next: stepReroute},
	kverr.NotLeader:      {kind: ErrUnavailable, next: stepReroute},
	kverr.Unavailable:    {kind: ErrUnavailable, next: stepOtherReplica},
	kverr.Closed:         {kind: ErrUnavailable, next: stepOtherReplica},
	kverr.Overloaded:     {kind: ErrOverloaded, next: stepRetryLater},
	kverr.Deadline:       {kind: ErrTimeout, next: stepRetryLater},
	kverr.OutcomeUnknown: {kind: ErrInDoubt, next: stepRetryLater, mayBeApplied: true},
	kverr.Expired:        {kind: ErrExpired, next: stepRenewNumber},
	// Request numbers are closed only after their calls have ended, so this answers an
	// attempt that the network has copied, or it is a server's mistake.
	kverr.StaleDuplicate:  {kind: ErrInDoubt, next: stepGiveUp, mayBeApplied: true},
	kverr.NotInitialized:  {kind: ErrNotInitialized, next: stepAskAll},
	kverr.WrongCluster:    {kind: ErrWrongCluster, next: stepAskAll},
	kverr.Format:          {kind: ErrFormat, next: stepAskAll},
	kverr.Internal:        {kind: ErrInternal, next: stepGiveUp},
	kverr.Conflict:        {kind: ErrInternal, next: stepGiveUp},
	kverr.NoSpace:         {kind: ErrNoSpace, next: stepReport},
	kverr.CondFailed:      {kind: ErrConditionFailed, next: stepGiveUp},
	kverr.CrossSlot:       {kind: ErrCrossSlot, next: stepGiveUp},
	kverr.Compacted:       {kind: ErrCompacted, next: stepGiveUp},
	kverr.NotANumber:      {kind: ErrNotANumber, next: stepGiveUp},
	kverr.WrongType:       {kind: ErrWrongType, next: stepGiveUp},
	kverr.Overflow:        {kind: ErrOverflow, next: stepGiveUp},
	kverr.TooLarge:        {kind: ErrTooLarge, next: stepGiveUp},
	kverr.TxnTooLarge:     {kind: ErrTooLarge, next: stepGiveUp},
	kverr.Unauthenticated: {kind: ErrUnauthenticated, next: stepAskAll},
	kverr.Denied:          {kind: ErrDenied, next: stepGiveUp},
}

// handleResult decides what follows the end of an attempt.
func (d *driver) handleResult(c *call) {
	try := &c.try
	c.lastNode = try.conn
	if c.explanation != nil && try.event == eventAnswered {
		d.explainAnswer(c)
	}
	if try.event == eventAnswered && c.session != nil {
		c.updateSession(d.client, try.answer)
	}
	if try.busyLeader != nil && d.settleSpread(c) {
		d.retryNow(c)
		return
	}
	if try.event == eventAnswered && try.answer.GetError() == nil {
		if by := try.answer.GetServedBy(); by <= kvv1.ServedBy_SERVED_BY_LEADER {
			try.route.served(try.conn)
		}
		d.client.topology.noteVersions(c, try.answer)
		d.finish(c, try.answer, nil)
		return
	}
	switch try.event {
	case eventRerouted:
		d.retryNow(c)
		return
	case eventAnswered:
		c.lastErr = wire.ErrorFromProto(try.answer.GetError())
	case eventUnsent, eventUnanswered:
		c.lastErr = try.cause
	}
	if errors.Is(c.lastErr, ErrClosed) {
		c.inDoubt = c.inDoubt || try.event == eventUnanswered && c.hasEffect()
		d.finish(c, nil, callError(c, ErrClosed, nil))
		return
	}
	r := rules[kverr.KindOf(c.lastErr)]
	if try.event != eventAnswered {
		r = rule{kind: ErrUnavailable, next: stepOtherReplica, mayBeApplied: try.event == eventUnanswered}
	}
	decided := try.event == eventAnswered && kverr.KindOf(c.lastErr).Decided()
	c.inDoubt = (c.inDoubt || r.mayBeApplied && c.hasEffect()) && !decided
	if c.inDoubt && c.identity == identityNone {
		d.giveUp(c, ErrInDoubt)
		return
	}
	if c.inDoubt {
		c.forbidRefusal()
	}
	d.applyRule(c, r)
}

// applyRule does what the rule says.
func (d *driver) applyRule(c *call, r rule) {
	if r.next != stepAskAll {
		c.refusals = 0
	}
	refusing := c.try.conn
	switch r.next {
	case stepGiveUp:
		d.giveUp(c, r.kind)
	case stepRetryLater:
		c.avoid = nil
		d.retryLater(c, retryAfter(c.lastErr))
	case stepReport:
		if !c.inDoubt {
			d.giveUp(c, r.kind)
			return
		}
		c.avoid = nil
		d.retryLater(c, retryAfter(c.lastErr)) // only the server can resolve the doubt
	case stepOtherReplica:
		c.avoid = refusing
		if c.try.event == eventAnswered {
			d.retryLater(c, retryAfter(c.lastErr))
		} else {
			d.retryNow(c)
		}
	case stepReroute:
		d.client.counters.redirects.Add(1)
		c.try.route.refused(refusing, c.try.leader)
		c.avoid = refusing
		if d.client.hasNewRoute(c) {
			d.retryNow(c)
		} else {
			d.retryLater(c, 0)
		}
	case stepRenewNumber:
		d.renewNumber(c)
	case stepAskAll:
		c.avoid = refusing
		if c.refusals++; c.refusals >= d.client.topology.candidates(c.slot) {
			d.giveUp(c, r.kind)
		} else {
			d.retryNow(c)
		}
	}
}

// unreachable handles a call for which no node can be reached. Nodes come back, so it
// waits. It gives up when every node was reached and refused this client, or when all have
// been unreachable for long.
func (d *driver) unreachable(c *call) {
	cause, byAll := d.client.topology.refusal()
	c.lastErr = cmp.Or(cause, c.lastErr)
	if byAll {
		d.giveUp(c, rules[kverr.KindOf(cause)].kind)
		return
	}
	if cause := d.client.checkUnreachable(c); cause != nil {
		c.lastErr = cause
		d.giveUp(c, ErrUnavailable)
		return
	}
	d.retryLater(c, 0)
}

// refusal is why a node could not be reached, rather one that refuses this client; byAll
// says that every node was reached and does.
func (t *topology) refusal() (why error, byAll bool) {
	causes := t.causes()
	refusing := 0
	for _, cause := range causes {
		if rules[kverr.KindOf(cause)].next == stepAskAll {
			refusing++
			why = cause
		} else if refusing == 0 && !errors.Is(why, feature.ErrClusterTooOld) {
			why = cause
		}
	}
	return why, refusing > 0 && refusing == len(*t.all.Load())
}

// hasNewRoute reports whether the refusal, or what came with it, names another node or
// shard to ask.
func (k *Client) hasNewRoute(c *call) bool {
	r := k.topology.lookup(c.slot)
	if r == nil {
		return false
	}
	if r.record.Shard != c.try.shard || r.record.ArcEpoch != c.try.arcEpoch {
		return true
	}
	l := r.leader.Load()
	return l != nil && l.conn != nil && l.conn != c.try.conn && l.conn.usable(k.now())
}

// tooLateToRetry reports whether a refused write should wait for its deadline. A retry that the deadline
// interrupts would turn "not applied" into "outcome unknown" (TX14).
func (d *driver) tooLateToRetry(c *call, now instant) bool {
	return c.hasEffect() && !c.inDoubt && d.deadline-now < min((d.deadline-d.began)/10, callBackoff.Longest)
}

// retryNow retries at once, but pauses after maxQuickRetries.
func (d *driver) retryNow(c *call) {
	if c.quickRetries++; c.quickRetries > maxQuickRetries {
		d.retryLater(c, 0)
		return
	}
	d.makeRunnable(c)
}

// renewNumber handles a refusal as expired. That attempt was not applied. If an earlier one
// is in doubt, the shard may have forgotten its result, and nobody can tell any more.
// Otherwise the client's estimate of the shard's time was wrong, or the write was refused
// for long: it gets a new number, since under the old one it has expired for good.
func (d *driver) renewNumber(c *call) {
	shardTime := c.try.answer.GetShardTimeUs()
	d.client.shardTime.told(d.client.topology.lookup(c.slot), shardTime)
	if c.inDoubt || c.renewed || c.identity == identityGiven {
		// An earlier call under the same WithRequestID may have been applied, but not by a
		// shard for which the id is still too new: its time never goes back.
		tooNew := shardTime != 0 && shardTime <= c.given.notAfter
		c.inDoubt = c.inDoubt || c.identity == identityGiven && !tooNew
		d.giveUp(c, ErrExpired)
		return
	}
	c.renewed = true
	d.client.numbers.close(c.number)
	c.number = requestNumber{}
	d.makeRunnable(c)
}

func (d *driver) giveUp(c *call, kind error) { d.finish(c, nil, callError(c, kind, c.lastErr)) }

// callError describes the end of a call without an answer.
func callError(c *call, kind, cause error) *Error {
	e := &Error{
		Op: c.verb.String(), Key: string(c.key), Kind: kind, InDoubt: c.inDoubt, Attempts: c.attempts,
		Shard: uint64(c.try.shard), Node: string(c.lastNode.name()), Err: withLeaderFailure(cause, c.try.route),
	}
	if c.params != nil && c.identity == identityGiven && c.hasEffect() && !speaksForEarlierCalls(kind) {
		e.InDoubt = true
	}
	if kind == ErrConditionFailed {
		e.Exists, e.Version = c.try.answer.GetFound(), c.try.answer.GetVersion()
	}
	if errors.Is(cause, wire.ErrReusedID) {
		e.Kind = ErrReusedID
	}
	if kind == ErrNoSpace && errors.Is(cause, kverr.ErrQuotaExceeded) {
		e.Kind = ErrQuotaExceeded
	}
	if key := refusedOperation(c); key != nil {
		e.Key = string(key)
	}
	if ke, ok := errors.AsType[*kverr.Error](cause); ok {
		e.RetryAfter = ke.RetryAfter
		if ke.Shard != 0 {
			e.Shard = ke.Shard
		}
		if ke.Node != "" {
			e.Node = ke.Node
		}
	}
	return e
}

// withLeaderFailure adds to a follower's redirect why the client could not follow it, for
// example because the leader's advertised name does not resolve here.
func withLeaderFailure(cause error, r *route) error {
	if r == nil || kverr.KindOf(cause) != kverr.NotLeader {
		return cause
	}
	if l := r.leader.Load(); l != nil && l.conn != nil && l.conn.inPhase(phaseDown) {
		if failure := l.conn.lastCause(); failure != nil {
			return fmt.Errorf("%w; this client cannot reach the leader: %v", cause, failure)
		}
	}
	return cause
}

func retryAfter(err error) time.Duration {
	if ke, ok := errors.AsType[*kverr.Error](err); ok {
		return ke.RetryAfter
	}
	return 0
}

const (
	// unreachableFailures is how often connecting to a node must have failed in a row: one
	// failure is what a restart looks like.
	unreachableFailures = 2
	// maxNodesNamed is how many nodes an error names.
	maxNodesNamed = 8
	// unreachableCheckEvery is how often Open checks whether all nodes are unreachable.
	unreachableCheckEvery = 100 * time.Millisecond
)

// checkUnreachable is called for a call that found no node to go to. It returns why the
// call should wait no longer, nil while it should. A write in doubt waits for its whole
// time: only a node can resolve the doubt.
func (k *Client) checkUnreachable(c *call) error {
	now := k.now()
	if c.unreachableSince == 0 {
		c.unreachableSince = max(now, 1)
	}
	if c.inDoubt || now-c.unreachableSince < k.cfg.unreachableTimeout {
		return nil
	}
	return k.topology.allUnreachable(k.cfg.unreachableTimeout)
}

// allUnreachable says why each node could not be reached; nil while some node may be.
func (t *topology) allUnreachable(waited time.Duration) error {
	all := *t.all.Load()
	var says []string
	var full error // of a node that is at a connection limit
	var tooOld error
	formed := false // some node may belong to a cluster
	for _, n := range all {
		if !n.inPhase(phaseDown) || n.failed.Load() < unreachableFailures {
			return nil
		}
		cause := n.lastCause()
		formed = formed || !errors.Is(cause, kverr.NotInitialized)
		if errors.Is(cause, kverr.Overloaded) {
			full = cause
		}
		if errors.Is(cause, feature.ErrClusterTooOld) {
			tooOld = cause
		}
		if len(says) < maxNodesNamed {
			says = append(says, fmt.Sprint(cause))
		}
	}
	if tooOld != nil {
		return tooOld
	}
	if more := len(all) - len(says); more > 0 {
		says = append(says, fmt.Sprintf("and %d more", more))
	}
	err := kverr.New(kverr.Unavailable, "no node could be reached for %v: %s", waited, strings.Join(says, "; "))
	err.Err, err.RetryAfter = full, retryAfter(full)
	if !formed {
		err.Err = kverr.NotInitialized
	}
	return err
}

// speaksForEarlierCalls reports whether an error also holds for earlier calls with the same request ID. Either
// the shard has looked the ID up, or the write could never be applied. renewNumber decides about ErrExpired.
func speaksForEarlierCalls(kind error) bool {
	switch kind {
	case ErrConditionFailed, ErrNotANumber, ErrOverflow, ErrWrongType, ErrNoSpace, ErrInvalid, ErrTooLarge, ErrCrossSlot, ErrExpired:
		return true
	}
	return false
}
