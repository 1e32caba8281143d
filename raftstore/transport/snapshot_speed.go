package transport

import "time"

// speedSpan covers two periods in which a repair slows down and speeds up again.
const speedSpan = 8 * time.Second

// snapshotSpeed measures the recent rate of a transfer. The mean since its start would mislead, because a
// transfer may wait for another one, and a repair changes its rate. The zero value is ready for use.
type snapshotSpeed struct {
	older, newer sentAt
}

type sentAt struct {
	at    time.Time
	bytes uint64
}

// note takes the bytes that the receiver has. The first call includes those of earlier attempts.
func (s *snapshotSpeed) note(now time.Time, bytes uint64) {
	latest := sentAt{now, bytes}
	switch {
	case s.older.at.IsZero():
		*s = snapshotSpeed{latest, latest}
	case bytes > s.newer.bytes && now.Sub(s.newer.at) >= speedSpan:
		*s = snapshotSpeed{s.newer, latest}
	}
}

// perSecond returns the rate if the receiver has so many bytes now, or 0 if it is unknown.
func (s *snapshotSpeed) perSecond(now time.Time, bytes uint64) uint64 {
	if s.older.at.IsZero() || !now.After(s.older.at) {
		return 0
	}
	return uint64(float64(bytes-s.older.bytes) / now.Sub(s.older.at).Seconds())
}

// noteSentLocked notes that the receiver has at least so much of the snapshot.
func (f *follower) noteSentLocked(bytes uint64) {
	now := time.Now()
	f.progress.SnapshotSent = max(f.progress.SnapshotSent, bytes)
	f.speed.note(now, f.progress.SnapshotSent)
	f.progress.SnapshotRate = f.speed.perSecond(now, f.progress.SnapshotSent)
}
