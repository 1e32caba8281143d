package role

import (
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
)

// Stamp takes shard time from the leadership's clock, after a clock round when the
// clock asks for one. Only the proposer's goroutine may call it.
func (r *Role) Stamp(t *Leadership, clockRound func(*Leadership) (readindex.Clocks, bool)) (uint64, bool) {
	clk := r.shared.Clock
	for {
		if now, ok := t.clock.stamp(clk.WallMicros(), clk.Mono()); ok {
			return now, true
		}
		found, ok := clockRound(t)
		if !ok {
			return 0, false
		}
		// What was applied, here or at a voter, is the floor, and the time since: the
		// agreed clock may lag behind it when a voter with a right clock is silent and
		// another's is wrong, and a deadline set in such a time would come early when the
		// right one is heard (docs/design/exactly-once.md).
		mono := clk.Mono()
		floor := max(r.applied.TimeFloor().At(mono), found.Floor)
		t.clock.step(floor, found.Wall(mono), found.Voters, clk.WallMicros(), mono)
		t.publishClock()
	}
}

// RaiseClock brings a new leadership's clock up to the applied entries. After a restart the log is
// applied again only with the term's first entry, so until then the replica did not know how far shard
// time had been. Like Stamp, it is for the proposer's goroutine only.
func (r *Role) RaiseClock(t *Leadership) {
	mono := r.shared.Clock.Mono()
	t.clock.raise(r.applied.TimeFloor().At(mono), mono)
	t.publishClock()
}

// ShardNow is shard time as far as this replica can tell: a leader's runs on
// between entries, everybody else's is that of the last entry applied.
func (r *Role) ShardNow() uint64 {
	applied := r.applied.Current().ShardTime
	t := r.leadership.Load()
	if t == nil || !t.ready.Load() {
		return applied
	}
	now, _ := t.ShardNow(r.shared.Clock)
	return max(applied, now)
}

// ShardTime returns the shard's current time in microseconds. It returns false unless this replica
// leads and its clock is in step. After the machine has slept, that takes a write.
func (r *Role) ShardTime() (uint64, bool) {
	t := r.leadership.Load()
	if t == nil || !t.ready.Load() {
		return 0, false
	}
	published, clk := *t.published.Load(), r.shared.Clock
	return published.stamp(clk.WallMicros(), clk.Mono())
}

// ShardNow is the leadership's shard time, never ahead of what its next entry will be
// stamped with; false before the first round.
func (t *Leadership) ShardNow(c clock.Clock) (uint64, bool) {
	published := t.published.Load()
	if published == nil {
		return 0, false
	}
	return published.at(c.Mono()), true
}

// publishClock lets others than the proposer goroutine see the clock.
func (t *Leadership) publishClock() {
	clock := t.clock
	t.published.Store(&clock)
}

// ReachedTime is the shard time that this replica knows of or, leading, has shown.
func (r *Role) ReachedTime() *applied.TimeFloor {
	mono := r.shared.Clock.Mono()
	return &applied.TimeFloor{Base: max(r.ShardNow(), r.applied.TimeFloor().At(mono)), Mono: mono}
}

// TimeBound returns a lower bound of the shard time. It may be far too low unless known is true,
// because a restarted follower of an idle shard has only the time of the last entry.
func (r *Role) TimeBound() (now uint64, known bool) {
	reached := r.ReachedTime()
	if told := r.leaderTime.Load(); told != nil {
		return max(reached.Base, told.At(reached.Mono)), true
	}
	return reached.Base, r.Serves()
}

// NoteLeaderTime records a shard time that a leader has reported, for TimeBound.
func (r *Role) NoteLeaderTime(told *applied.TimeFloor) { r.leaderTime.Store(told) }

// HasRecentLeaderTime reports whether the time from NoteLeaderTime needs no renewal yet.
func (r *Role) HasRecentLeaderTime() bool {
	told := r.leaderTime.Load()
	return told != nil && r.shared.Clock.Mono()-told.Mono < applied.TimeFloorTrust
}
