package supervise

import (
	"math"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// killMargin is how long before the deadline SIGKILL is sent, so that it has time to take effect.
	killMargin = 100 * time.Millisecond
	// linger is how long processes may outlive the command, for example to flush its output.
	linger = time.Second

	never = time.Duration(math.MaxInt64)
)

// processes are a command and everything that it has started.
type processes interface {
	// start returns a channel that receives the exit code of the command itself.
	start() (<-chan int, error)
	signal(syscall.Signal)
	signalCommand(syscall.Signal)
	// detach lets the processes outlive the supervisor, and reports whether that has worked.
	detach() bool
	// gone reports whether all have exited. It is called only after the command has.
	gone() bool
}

// enforce runs the processes until all have exited, and stops them before the deadline.
func enforce(all processes, p plan, orders <-chan order, c clock.Clock) (r Result) {
	s := schedule{deadline: p.Deadline, grace: p.Grace, stopAt: never}
	if c.Boot() >= s.expiresAt() {
		return Result{Expired: true}
	}
	exit, err := all.start()
	if err != nil {
		return Result{StartFailure: err.Error()}
	}
	var exited, terminated, interrupted bool
	for {
		select {
		case o, open := <-orders:
			if !open {
				orders, r.Expired = nil, true
				s.stopBy(c.Boot())
			}
			s.deadline = max(s.deadline, o.Deadline)
			interrupted = interrupted || asksToStop(o.Signal)
			forward(all, o, p.Policy)
		case r.Code = <-exit:
			exited, interrupted = true, interrupted || endedBySignal(r.Code)
			s.stopBy(c.Boot() + linger)
		case <-time.After(s.pause(c.Boot())):
		}
		now := c.Boot()
		if now >= s.expiresAt() {
			r.Expired = true
			s.stopBy(s.expiresAt())
		}
		switch {
		case exited && all.gone():
			return r
		case exited && p.LeaveRunning && !r.Expired && !interrupted && all.detach():
			return r // what an interrupted command leaves behind may be its work
		case now >= s.killAt():
			all.signal(syscall.SIGKILL) // again in each round, for processes that were forked meanwhile
		case now >= s.stopAt && !terminated:
			terminated, r.Leftovers = true, exited
			all.signal(syscall.SIGTERM)
		}
	}
}

func forward(to processes, o order, p Policy) {
	switch {
	case o.Signal == 0 || o.Delivered:
	case asksToStop(o.Signal) && !p.Graceful:
		to.signal(o.Signal)
	default:
		to.signalCommand(o.Signal)
	}
}

func asksToStop(sig syscall.Signal) bool {
	return sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == syscall.SIGQUIT
}

// endedBySignal is also true of a shell that passes on the exit code of a killed child.
func endedBySignal(code int) bool { return code > 128 && code <= 128+64 }

// schedule says when to send which signal, in readings of the boot clock.
type schedule struct {
	deadline, grace time.Duration
	stopAt          time.Duration // when SIGTERM is due; a later renewal does not postpone it
}

// expiresAt is the last moment at which the whole grace period still fits into the lease.
func (s *schedule) expiresAt() time.Duration { return s.deadline - killMargin - s.grace }

func (s *schedule) stopBy(t time.Duration) { s.stopAt = min(s.stopAt, t) }

func (s *schedule) killAt() time.Duration { return min(s.stopAt, s.expiresAt()) + s.grace }

// pause is the time until the next check.
func (s *schedule) pause(now time.Duration) time.Duration {
	if left := s.killAt() - now; left > 0 {
		return min(left, pollInterval)
	}
	return pollInterval
}
