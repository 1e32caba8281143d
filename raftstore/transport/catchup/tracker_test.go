package catchup

import (
	"testing"
	"time"
)

const (
	timeout = 500 * time.Millisecond
	beat    = 100 * time.Millisecond
)

// shard is a leader that commits a thousand entries in each millisecond, and one follower.
type shard struct {
	*Tracker
	elapsed time.Duration
	applied uint64
}

func (s *shard) now() time.Time { return time.Unix(0, 0).Add(s.elapsed) }

// run has the follower trail its leader by lag, or stand still until it does. It returns the final
// state and how often the state changed.
func (s *shard) run(duration, lag time.Duration) (caughtUp bool, changes int) {
	caughtUp = s.CaughtUp(s.now(), s.applied, true)
	for range duration / beat {
		s.elapsed += beat
		s.applied = max(s.applied, uint64((s.elapsed - lag).Microseconds()))
		s.Observe(s.now(), uint64(s.elapsed.Microseconds()), s.applied)
		if is := s.CaughtUp(s.now(), s.applied, true); is != caughtUp {
			caughtUp = is
			changes++
		}
	}
	return caughtUp, changes
}

func TestLagIsMeasuredInTime(t *testing.T) {
	s := &shard{Tracker: NewTracker(func() time.Duration { return timeout }), elapsed: time.Hour}
	for _, step := range []struct {
		lag      time.Duration
		caughtUp bool
		changes  int
	}{
		{time.Minute, false, 0},
		{3 * time.Second, false, 0},
		{1900 * time.Millisecond, true, 1}, // almost two million entries
		{3 * time.Second, true, 0},
		{4500 * time.Millisecond, true, 0},
		{6 * time.Second, false, 1},
		{4500 * time.Millisecond, false, 0},
		{0, true, 1},
	} {
		if caughtUp, changes := s.run(2*time.Minute, step.lag); caughtUp != step.caughtUp || changes != step.changes {
			t.Errorf("%s behind: caught up is %t after %d changes, want %t after %d", step.lag, caughtUp, changes, step.caughtUp, step.changes)
		}
	}
}

func TestAReplicaWithoutHeartbeatsIsBehind(t *testing.T) {
	s := &shard{Tracker: NewTracker(func() time.Duration { return timeout }), applied: 7}
	want := func(when string, caughtUp bool) {
		t.Helper()
		if s.CaughtUp(s.now(), s.applied, true) != caughtUp {
			t.Errorf("%s: caught up is not %t", when, caughtUp)
		}
	}
	want("at the start", false)
	s.Observe(s.now(), 7, 7)
	want("after a heartbeat of an idle shard", true)
	s.elapsed += 3 * timeout
	want("during an election", true)
	s.elapsed += 8 * timeout
	want("without a leader", false)
	s.Assume(s.now())
	want("after a split", true)
	s.elapsed += 11 * timeout
	want("without a leader after a split", false)
}

func TestAReplicaThatNeedsItsLeadersLogIsBehind(t *testing.T) {
	tracker, now := NewTracker(func() time.Duration { return timeout }), time.Unix(0, 0)
	tracker.Observe(now, 7, 7)
	for i, step := range []struct{ retained, caughtUp bool }{{false, false}, {true, true}, {false, true}} {
		if tracker.CaughtUp(now, 7, step.retained) != step.caughtUp {
			t.Errorf("step %d: caught up is not %t", i+1, step.caughtUp)
		}
	}
}
