package applied

import (
	"cmp"
	"time"
)

// TimeFloor is the least that shard time can be now, by this replica's monotonic clock:
// when it applied an entry, shard time was at least that of the entry, and as much time
// has passed since for everybody. So it is never ahead of what the leader stamps, and
// no wall clock can hold it back.
type TimeFloor struct {
	Base uint64
	Mono time.Duration
}

// At returns the lower bound at a reading of the monotonic clock.
func (f *TimeFloor) At(mono time.Duration) uint64 {
	return f.Base + uint64(max(0, mono-f.Mono)/time.Microsecond)
}

// TimeFloorTrust is for how long a replica goes on from one entry's time while it applies
// others. An earlier one says more, if it came here faster; but what a clock gains that
// runs fast, as one does that is being put right, would add up without end, and the
// fastest clock of all voters would decide.
const TimeFloorTrust = time.Minute

// TimeFloor returns the lower bound of shard time that follows from the applied entries.
func (a *Replica) TimeFloor() *TimeFloor { return a.timeFloor.Load() }

// noteShardTime notes the shard time of what was applied. Only the apply loop calls it.
func (a *Replica) noteShardTime(time uint64) {
	mono := a.clock.Mono()
	if f := a.timeFloor.Load(); f == nil || f.At(mono) <= time || mono-f.Mono >= TimeFloorTrust {
		a.timeFloor.Store(&TimeFloor{Base: time, Mono: mono})
	}
}

// ScanExpiry returns the time by which a scan hides expired keys, given a leader's ScanTime or 0, and the
// locked keys that it must not hide. Call it before opening the view. A lock from before that time is then
// either in the result or resolved in the view, and a later one has expired its keys first (EV1).
func (a *Replica) ScanExpiry(leaderTime uint64) (now uint64, locked map[string]bool) {
	now = a.ScanTime(leaderTime)
	return now, a.locks.LockedKeys()
}

// ScanTime is the time of ScanExpiry. It never passes the leader's, which a hold may keep behind the applied entries.
func (a *Replica) ScanTime(leaderTime uint64) uint64 {
	return cmp.Or(leaderTime, a.Current().ShardTime)
}
