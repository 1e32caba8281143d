package health

import (
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// A node gets a ping after it has been quiet for pingAfter, or for idlePingAfter if it only serves watches.
	pingAfter     = 100 * time.Millisecond
	idlePingAfter = 400 * time.Millisecond
	// These count from the ping, and grow by a round trip.
	suspectAfter = 200 * time.Millisecond
	silentAfter  = 450 * time.Millisecond
	// slowLine is the lowest rate, in bytes per second, at which large requests are not taken for silence.
	slowLine = 64 << 10
	// minDialWait is the least time that a new connection gets before other nodes are tried beside it. It
	// can be short, because nothing has been sent that would have to be repeated.
	minDialWait = 50 * time.Millisecond
	// lateCheck is the delay of a check from which this process itself must have been stopped.
	lateCheck = 50 * time.Millisecond
)

// checks is the state that the mutex of a Record guards.
type checks struct {
	answersPings  bool          // from the node's hello on, since no ping can be sent before it
	idlePing      time.Duration // as the node has asked
	newlyDegraded bool

	dialed, dialWait time.Duration
	roundTrip        time.Duration // the shortest on this connection; 0 before it has responded

	pingedFor int64 // the value of dueSince
	pinged    time.Duration
	sending   time.Duration // how long the ping may wait behind requests
	nextCheck time.Duration // 0 if it may be late

	verifications, depositions verifications
}

// Dialing notes that a new connection is being opened. usual is how long that takes with other nodes, or 0.
func (r *Record) Dialing(now, usual time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checks = checks{dialed: now, dialWait: max(minDialWait, 3*usual)}
	r.dialing.Store(true)
	r.owesPong.Store(false)
	r.dueSince.Store(int64(now) + 1)
	wake.Up(r.wake)
}

func (r *Record) connected(now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialing.Store(false)
	r.roundTrip = now - r.dialed
}

// Forget is for a connection that is closed as unneeded, since nothing would update its grade.
func (r *Record) Forget() {
	r.dialing.Store(false)
	r.dueSince.Store(0)
	r.silence.Store(int32(Good))
	r.degraded.Store(false)
	r.owesPong.Store(false)
}

// RoundTrip returns the shortest response time of the current connection, or 0.
func (r *Record) RoundTrip() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.roundTrip
}

// DialTime returns how long the node has left a new connection unanswered, or 0.
func (r *Record) DialTime(now time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dialing.Load() {
		return 0
	}
	return now - r.dialed
}

// Report takes in what the node says about itself, which also shows that it answers pings.
func (r *Record) Report(now time.Duration, degraded bool, idlePing time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := r.degraded.Swap(degraded) != degraded
	if r.answersPings && r.pingedFor != 0 && !changed {
		r.roundTrip = min(r.roundTrip, now-r.pinged)
	}
	r.answersPings, r.idlePing = true, idlePing
	r.owesPong.Store(false)
	if changed && degraded {
		r.newlyDegraded = true
		wake.Up(r.wake)
	}
}

// Verify finds out whether a node that has no request still responds.
func (r *Record) Verify(now time.Duration) { r.verify(now, &r.verifications) }

// Deposed is Verify for a node that has lost a leadership, which late requests do not delay.
func (r *Record) Deposed(now time.Duration) { r.verify(now, &r.depositions) }

func (r *Record) verify(now time.Duration, backoff *verifications) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answersPings && backoff.allow(now, r.idlePing) {
		r.Expect(now)
	}
}

// Considered notes that a read could have gone to the node. While that goes on, the node gets as many pings
// as for an idle watch, so that the next read to choose it need not find out that it is silent.
func (r *Record) Considered(now time.Duration) {
	quietAtPing := now + pingAfter - time.Duration(r.heard.Load())
	if quietAtPing < idlePingAfter || r.dueSince.Load() != 0 { // most reads need no lock
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answersPings && quietAtPing >= r.idlePing {
		r.Expect(now)
	}
}

// Load is what the connection has accepted and the node has not answered.
type Load struct{ Calls, Bytes int }

// Verdict is the result of a check.
type Verdict struct {
	// Ping says to send one now.
	Ping bool
	// Late says that it is because a request is waiting.
	Late bool
	// Reached is the grade that the node has just fallen to, or Good.
	Reached Grade
	// Proven says that a slow request cannot explain that, so waiting requests should leave the node.
	Proven bool
	// Next is the time until the next check. With 0, it is due when Wake says so.
	Next time.Duration
}

// Wake signals that a check is due early.
func (r *Record) Wake() <-chan struct{} { return r.wake }

// Check advances the record. One goroutine must call it whenever the last verdict or Wake asks for that.
func (r *Record) Check(now time.Duration, load Load) (v Verdict) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nextCheck != 0 && now-r.nextCheck > lateCheck { // the response may be waiting in the socket
		r.nextCheck = 0
		return Verdict{Next: lateCheck}
	}
	r.resting.Store(true) // before dueSince is read, so that no request is missed
	if due, wait := r.dueLocked(now, load); due != 0 {
		r.resting.Store(false)
		v = r.gradeLocked(now, due, load)
	} else {
		v.Next = wait
	}
	if r.newlyDegraded {
		r.newlyDegraded = false
		v.Reached, v.Proven = max(v.Reached, Degraded), true
	}
	if r.nextCheck = 0; v.Next > 0 {
		r.nextCheck = now + v.Next
	}
	return v
}

// pingAfterLocked is longer while responses are slow, and at a node with thousands of clients.
func (r *Record) pingAfterLocked(now time.Duration) time.Duration {
	return max(pingAfter, r.idlePing/10, r.ofNode.lateAfter(now), r.ofCluster.lateAfter(now))
}

// dueLocked returns dueSince, or else the time until the next check.
func (r *Record) dueLocked(now time.Duration, load Load) (due int64, wait time.Duration) {
	heard := time.Duration(r.heard.Load())
	if due = r.dueSince.Load(); due != 0 {
		return due, 0
	}
	quietFor := r.pingAfterLocked(now)
	switch {
	case now-heard < quietFor: // a busy connection need not wake the checks for each request
		r.resting.Store(false)
		return 0, heard + quietFor - now
	case load.Calls > 0 || r.waiters > 0:
	case len(r.listeners) == 0 || !r.answersPings:
		return 0, 0
	case now-heard < max(idlePingAfter, r.idlePing):
		return 0, heard + max(idlePingAfter, r.idlePing) - now
	}
	due = int64(now-quietFor) + 1
	r.dueSince.Store(due)
	return due, 0
}

func (r *Record) gradeLocked(now time.Duration, due int64, load Load) (v Verdict) {
	since := time.Duration(due - 1)
	if r.dialing.Load() {
		if now < since+r.dialWait {
			return Verdict{Next: since + r.dialWait - now}
		}
		return Verdict{Reached: r.lowerLocked(Silent, due), Proven: true}
	}
	if pingAt := since + r.pingAfterLocked(now); now < pingAt {
		return Verdict{Next: pingAt - now}
	}
	if r.pingedFor != due {
		r.pingedFor, r.pinged, v.Ping = due, now, r.answersPings
		r.sending = time.Duration(load.Bytes) * time.Second / slowLine
		v.Late = load.Calls > 0 || r.waiters > 0
	}
	suspectAt, silentAt := r.pinged+r.roundTrip+suspectAfter, r.pinged+r.roundTrip+silentAfter+r.sending
	v.Proven = r.answersPings
	switch {
	case now < suspectAt:
		v.Next = min(suspectAt-now, pingAfter) // the answer does not wake the checks
	case !r.answersPings:
		v.Reached = r.lowerLocked(Suspect, due)
	case now < silentAt:
		v.Reached, v.Next = r.lowerLocked(Suspect, due), min(silentAt-now, suspectAfter)
	default:
		v.Reached = r.lowerLocked(Silent, due)
	}
	return v
}

// lowerLocked returns the grade if it is new, and otherwise Good.
func (r *Record) lowerLocked(to Grade, due int64) Grade {
	if Grade(r.silence.Load()) >= to {
		return Good
	}
	r.silence.Store(int32(to))
	if r.dueSince.Load() != due { // the node was heard meanwhile
		r.silence.Store(int32(Good))
		wake.Up(r.wake)
		return Good
	}
	r.owesPong.Store(r.answersPings)
	return to
}
