package segments

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Most segments become empty by themselves, when the busy groups truncate their logs. Those that a
// quiet group keeps alive are emptied by copying its entries to the newest segment.

// Effort says how much space Clean frees.
type Effort int

const (
	// Routine keeps spare files, and copies entries only if much space is wasted, because most of them
	// would soon have been deleted.
	Routine Effort = iota
	// WithoutCopying deletes the spare files and the empty segments. It needs no free space.
	WithoutCopying
	// Thorough also frees every segment that is at least half empty, including the newest.
	Thorough
	// Complete replaces all files, so that none has any deleted entry. It needs room for one segment.
	Complete
)

const (
	// maxSpares is how many empty segments are kept for reuse. Logs are truncated after each flush of
	// the state, so several become empty at once.
	maxSpares = 8
	// allowedWaste is how many segments' worth of space Routine leaves unused, if that is more than
	// half of what the entries take.
	allowedWaste = 4
	// copyBytes is how much is copied in one turn, for which other writes wait.
	copyBytes = 1 << 20
	// smallWasteShare is the part of a segment that is too small for Thorough to care about.
	smallWasteShare = 8
)

// ErrNoRoom says that Clean has stopped, because its copies could fill the disk. The log is unharmed.
var ErrNoRoom = errors.New("the disk has no room to copy the entries of a segment")

// Clean frees the space of deleted entries. It leaves the rest if ctx ends, and returns the cause, or
// if the disk has no room for the next copy, and returns [ErrNoRoom].
func (l *Log) Clean(ctx context.Context, effort Effort) error {
	if err := l.release(effort); err != nil || effort == WithoutCopying {
		return err
	}
	if effort != Routine {
		if err := l.endIfWasteful(effort); err != nil {
			return err
		}
	}
	for _, number := range l.worthEmptying(effort) {
		if err := l.copyForward(ctx, number); err != nil {
			return err
		}
		if err := l.release(effort); err != nil {
			return err
		}
	}
	return nil
}

// release turns the empty segments into spares, and deletes the spares that the effort does not allow.
func (l *Log) release(effort Effort) error {
	empty := l.emptySegments()
	if len(empty) > 0 {
		// SG5: after a crash, the log must not need them again.
		if err := l.Sync(); err != nil {
			return err
		}
	}
	var surplus []uint64
	if effort != Routine {
		surplus = l.takeSpares(maxSpares)
	}
	for _, s := range empty {
		s.readers.Wait()
		l.mu.Lock()
		delete(l.segments, s.number)
		// A shorter file would have to grow again, and a much longer one would keep space that is not used.
		reusable := s.size/int64(l.opts.SegmentBytes) == 1
		if effort == Routine && reusable && len(l.spares) < maxSpares {
			l.spares = append(l.spares, s.number)
		} else {
			surplus = append(surplus, s.number)
		}
		l.mu.Unlock()
		if err := s.close(); err != nil {
			return err
		}
	}
	return l.remove(surplus)
}

// emptySegments returns the sealed segments without entries. They never get any again.
func (l *Log) emptySegments() (empty []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.index.liveBytes()
	for _, number := range slices.Sorted(maps.Keys(l.segments)) {
		if _, used := live[number]; !used && number != l.newest.number {
			empty = append(empty, l.segments[number])
		}
	}
	return empty
}

// takeSpares takes at most n files from the spares.
func (l *Log) takeSpares(n int) []uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	n = min(n, len(l.spares))
	taken := slices.Clone(l.spares[:n])
	l.spares = slices.Delete(l.spares, 0, n)
	return taken
}

// remove deletes files. If a crash brings one back, the next start deletes it again.
func (l *Log) remove(numbers []uint64) error {
	for _, number := range numbers {
		if err := l.opts.FS.Remove(l.path(number)); err != nil {
			return fmt.Errorf("delete an empty segment: %w", err)
		}
	}
	return nil
}

// EndSegment begins a new segment, so that a start reads only its checkpoint.
func (l *Log) EndSegment() error { return l.endIfWasteful(Complete) }

// endIfWasteful begins a new segment if the effort calls for emptying the newest.
func (l *Log) endIfWasteful(effort Effort) (harmless error) {
	err := l.inTurn(func() error {
		if effort != Complete && !l.halfEmpty(l.newest.size, l.index.liveBytes()[l.newest.number]) {
			return nil
		}
		var next nextFiles
		if next, harmless = l.openNext(); harmless != nil {
			return nil
		}
		return l.rotateTo(next)
	})
	return cmp.Or(err, harmless)
}

func (l *Log) halfEmpty(size, live int64) bool {
	return size-live >= max(live, int64(l.opts.SegmentBytes/smallWasteShare))
}

// worthEmptying chooses sealed segments, beginning with those that have the least to copy.
func (l *Log) worthEmptying(effort Effort) (chosen []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.index.liveBytes()
	sealed := slices.Sorted(maps.Keys(l.segments))
	sealed = sealed[:len(sealed)-1]
	slices.SortStableFunc(sealed, func(a, b uint64) int { return cmp.Compare(live[a], live[b]) })

	// A short segment counts as a whole one, so that those of many restarts do not accumulate.
	segmentBytes := int64(l.opts.SegmentBytes)
	waste := func(number uint64) int64 { return max(l.segments[number].size, segmentBytes) - live[number] }
	var allLive, allWaste int64
	for _, number := range sealed {
		allLive += live[number]
		allWaste += waste(number)
	}
	for _, number := range sealed {
		switch {
		case effort == Complete,
			effort == Thorough && l.halfEmpty(l.segments[number].size, live[number]),
			effort == Routine && allWaste > max(allLive/2, allowedWaste*segmentBytes):
			chosen = append(chosen, number)
			allWaste -= waste(number)
		}
	}
	return chosen
}

// copyForward writes the entries of a sealed segment again, which empties it.
func (l *Log) copyForward(ctx context.Context, number uint64) error {
	var copies []Change
	bytes := 0
	runs, total := l.runsIn(number)
	if total > 0 && !l.opts.Room(total) { // half a copy would free nothing
		return ErrNoRoom
	}
	for _, run := range runs {
		for index := run.Index; index < run.End; index++ {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			c, err := l.Read(run.Group, index)
			if errors.Is(err, ErrNotFound) {
				continue
			}
			if isDamage(err) { // an empty entry keeps its place, and is read as damaged too
				c = Change{Kind: PutEntry, Group: run.Group, Index: index}
			} else if err != nil {
				return err
			}
			copies = append(copies, c)
			bytes += len(c.Head) + len(c.Body)
			if bytes < min(copyBytes, l.opts.SegmentBytes) {
				continue
			}
			if !l.opts.Room(uint64(bytes)) { // others may fill the disk meanwhile
				return ErrNoRoom
			}
			if err := l.writeCopies(copies, number); err != nil {
				return err
			}
			copies, bytes = nil, 0
		}
	}
	return l.writeCopies(copies, number)
}

// runsIn describes the extents of a segment.
func (l *Log) runsIn(number uint64) (runs []Change, bytes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for group, e := range l.index.extents() {
		if e.segment == number {
			runs = append(runs, Change{Group: group, Index: e.first, End: e.end})
			bytes += e.bytes
		}
	}
	return runs, bytes
}

// writeCopies omits the entries that were deleted or replaced since they were read, because a copy
// would bring them back.
func (l *Log) writeCopies(copies []Change, from uint64) error {
	return l.inTurn(func() error {
		copies = slices.DeleteFunc(copies, func(c Change) bool {
			e := l.index.find(c.Group, c.Index)
			return e == nil || e.segment != from
		})
		if len(copies) == 0 {
			return nil
		}
		if err := l.write(copies); err != nil {
			return err
		}
		return l.writer.sync() // so that the sync of the next client's write stays short
	})
}
