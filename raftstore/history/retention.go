package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which files are deleted.

const (
	minFileBytes = 4 << 10
	maxFileBytes = 16 << 20
	// A file takes changes for 1/ageSteps of Limits.Keep, and ages are checked at least that often.
	// A change therefore outlives the limit by at most two steps.
	ageSteps       = 48
	maxExpireEvery = time.Minute
	// maxDeleteBytes is how much is deleted at a time, since appends and flushes wait meanwhile.
	maxDeleteBytes = 1 << 30
)

// MaxAge is the age at which a change is hidden even if it is still stored. The margin lets a watch
// start exactly keep ago.
func MaxAge(keep time.Duration) time.Duration { return keep + 2*keep/ageSteps }

// Limits bound the history of a node. If either is zero, nothing is kept.
type Limits struct {
	Keep  time.Duration
	Bytes int64
	// Provisional says that the real limits may be higher. Everything is then recorded while Bytes is
	// positive, and only Shed deletes files.
	Provisional bool
}

func (l Limits) records() bool { return (l.Keep > 0 || l.Provisional) && l.Bytes > 0 }

// fileBytes leaves room for several files of each replica, so that it never loses much at once.
func (l Limits) fileBytes(replicas int) int64 {
	const filesPerReplica = 8
	return min(max(l.Bytes/int64(filesPerReplica*replicas), minFileBytes), maxFileBytes)
}

// limits returns the current limits.
func (s *Store) limits() Limits {
	limits := s.opts.Limits()
	s.recording.Store(limits.records())
	return limits
}

// versionAgo returns the version that has a certain age. A version is never below the time of its write.
func (s *Store) versionAgo(slots shardmap.Arc, age time.Duration) uint64 {
	now := s.opts.Now(slots)
	return now - min(now, uint64(age.Microseconds()))
}

// Drop durably deletes the files whose slots are unwanted, with all that was appended before the call.
func (s *Store) Drop(ctx context.Context, unwanted func(slots shardmap.Arc) bool) error {
	for {
		var more bool
		err := s.do(ctx, func(r *recorder) error {
			r.writeAll()
			more = r.removeSome(func(f *file) bool { return unwanted(f.Slots) })
			return errors.Join(r.deleteRemoved(), r.dir.sync())
		})
		if err != nil || !more {
			return err
		}
	}
}

func (r *recorder) tick(now time.Time) {
	limits := r.limits()
	r.evict(limits)
	if now.Sub(r.expired) >= min(limits.Keep/ageSteps, maxExpireEvery) {
		r.expired = now
		r.expire(limits)
		r.check(r.deleteRemoved())
	}
}

// evict deletes the oldest files until the rest fit the limit. A large excess takes several ticks.
func (r *recorder) evict(limits Limits) {
	r.overLimit = false
	if limits.Provisional {
		return
	}
	room := limits.Bytes
	if !limits.records() {
		room = 0
	}
	if room-r.evictedFor > r.evictedFor/4 { // what was evicted is worth fetching again
		r.evictedUpTo.Store(0)
	}
	if r.Bytes() > room {
		size := max(room, r.Bytes()-maxDeleteBytes)
		r.shrink(size, room)
		r.overLimit = size > room
		r.shed.Store(false)
		if room == 0 { // a power cut must not bring back a history that was turned off
			r.check(r.dir.sync())
		}
	}
}

// shrink deletes the oldest files down to a size. They are not fetched again while room is the limit.
func (r *recorder) shrink(size, room int64) {
	for _, f := range oldestFirst(r.files.all()) {
		if r.Bytes() <= size {
			break
		}
		r.noteEvicted(f.UpTo, room)
		r.remove(f)
		r.evicted.Add(uint64(f.bytes))
	}
}

// noteEvicted keeps Gaps from asking for what does not fit.
func (r *recorder) noteEvicted(upTo uint64, room int64) {
	r.evictedFor = room
	r.evictedUpTo.Store(max(r.evictedUpTo.Load(), upTo))
}

// expire deletes the files whose changes are all too old.
func (r *recorder) expire(limits Limits) {
	if limits.Provisional {
		return
	}
	r.writeAll()
	for _, w := range r.writers {
		if w.begun <= r.versionAgo(w.Slots, limits.Keep/ageSteps) {
			r.seal(w)
		}
	}
	more := r.removeSome(func(f *file) bool { return f.UpTo <= r.versionAgo(f.Slots, limits.Keep) })
	if more {
		r.expired = time.Time{} // the next tick continues
	}
}

// removeSome deletes unwanted files up to maxDeleteBytes, and reports whether more remain.
func (r *recorder) removeSome(unwanted func(*file) bool) (more bool) {
	var bytes int64
	for _, f := range r.files.all() {
		if !unwanted(f) {
			continue
		}
		if bytes >= maxDeleteBytes {
			return true
		}
		r.remove(f)
		bytes += f.bytes
	}
	return false
}

func (r *recorder) remove(f *file) {
	if w := r.writerOf(f); w != nil {
		delete(r.writers, w.Slots)
		r.check(w.out.Close())
	}
	r.files.remove(f.number)
	if err := r.dir.remove(f.number); err != nil {
		r.check(err)
		r.undeleted = append(r.undeleted, f.number)
	}
}

// deleteRemoved retries the deletions that have failed.
func (r *recorder) deleteRemoved() (first error) {
	r.undeleted = slices.DeleteFunc(r.undeleted, func(number uint64) bool {
		err := r.dir.remove(number)
		first = cmp.Or(first, err)
		return err == nil
	})
	return first
}
