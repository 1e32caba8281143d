package logstore

import (
	"cmp"
	"slices"
)

// Truncation of a log's beginning: up to where, what forbids it, and how many bytes it
// frees.

// Bytes is how many bytes of log the group has after its boundary, as they were
// stored; after a restart an estimate for what was found.
func (g *Group) Bytes() int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.sizes.bytes()
}

// BytesAfter estimates the part of Bytes that follows an index.
func (g *Group) BytesAfter(index uint64) int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.sizes.after(index)
}

// TruncationPoint is the highest index such that at least keep bytes of log lie after
// it, to within about 1/256 of the log: truncate up to it to keep that much. It is the
// boundary when the log is shorter, 0 without a log.
func (g *Group) TruncationPoint(keep int64) uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.sizes.truncationPoint(keep)
}

// Truncate moves the boundary up to an index at most: not past the log's end,
// not past what is pinned, not while an ingest is marked, and never back. It is
// not synced: the older boundary is as true, and the next synced batch of any
// group makes it durable.
func (g *Group) Truncate(upTo uint64) error {
	return g.db.do(&request{op: &truncatePrefixOp{group: g, upTo: upTo}, group: g})
}

// pin keeps the entries from an index on.
type pin struct {
	index uint64
}

// Pin keeps the entries from index on that are still there, until release is
// called (once more is harmless). What counts is the answer: an index that is already
// below FirstIndex after Pin has returned was truncated before.
func (g *Group) Pin(index uint64) (release func()) {
	p := &pin{index: index}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pins = append(g.pins, p)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.pins = slices.DeleteFunc(g.pins, func(q *pin) bool { return q == p })
	}
}

// dropPins forgets pins of entries that are gone. Called with mu held.
func (g *Group) dropPins(boundary uint64) {
	g.pins = slices.DeleteFunc(g.pins, func(p *pin) bool { return p.index <= boundary })
}

// PinnedBytes is how many bytes of log only pins keep from being truncated, as of the
// last truncation.
func (g *Group) PinnedBytes() int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.wanted <= g.state.boundary {
		return 0
	}
	return g.sizes.bytes() - g.sizes.after(g.wanted)
}

// allowed is how far the log's beginning may be truncated when it should be up to an
// index. Called with mu held.
func (g *Group) allowed(upTo uint64) uint64 {
	s := &g.state
	if s.boundary == 0 || s.ingest != (Marker{}) {
		return 0
	}
	upTo = min(upTo, s.last)
	g.wanted = upTo
	if s.stores(g.damage.index) { // no follower gets past it, and it cannot be the boundary
		g.dropPins(g.damage.index + 1)
	}
	for _, p := range g.pins {
		upTo = min(upTo, max(p.index, 1)-1)
	}
	return upTo
}

// truncatePrefixOp is a truncation of the beginning that the node asked for.
type truncatePrefixOp struct {
	group *Group
	upTo  uint64
}

func (o *truncatePrefixOp) stage(b *batch) error {
	if o.group.state.retired {
		return o.group.retiredRefusal()
	}
	return o.group.truncatePrefix(b, o.upTo)
}

func (o *truncatePrefixOp) publish() {}

// truncatePrefix moves the boundary up to an index, as far as that is allowed, and
// keeps that entry (see the package comment). It need not be durable: the older
// boundary is as true.
func (g *Group) truncatePrefix(b *batch, upTo uint64) error {
	s := &g.state
	from := s.boundary
	for {
		g.mu.Lock()
		to := g.allowed(upTo)
		g.mu.Unlock()
		if to <= from {
			return nil
		}
		term, err := g.termAt(to)
		if err != nil || term == 0 { // the owner learns of the damage, and truncates further
			return err
		}
		g.mu.Lock()
		if g.allowed(upTo) < to { // pinned meanwhile
			g.mu.Unlock()
			continue
		}
		s.boundary, s.boundaryTerm, s.boundaryStored = to, term, true
		s.truncations++
		g.sizes.truncatePrefix(to)
		g.mu.Unlock()
		b.deleteEntries(g.id, from, to)
		b.setRecordLazily(recordKey(g.id, kindBoundary), numbers(to, term, s.replica))
		b.truncated = true
		g.db.wakeSweeper()
		return nil
	}
}

// sizeIndex knows how many bytes of a group's log lie after an index: exactly at
// some indexes, by interpolation between them. It is in memory only; after a
// restart one estimate covers the log that was found.
//
// Points are about 1/256 of the log apart, so their number grows with the logarithm of
// the log's size and a truncation point is never off by more than that share.
type sizeIndex struct {
	points []point // the first is the boundary, the last the end of the log
	// estimated: up to this index the points say how many bytes the database
	// takes, and entries between them may be of any size.
	estimated uint64
}

// point: the entries up to and with index took at bytes.
type point struct {
	index uint64
	at    int64
}

const (
	minPointDistance = 1 << 10
	pointShare       = 256
)

// reset is an empty log at a boundary.
func (l *sizeIndex) reset(boundary uint64) {
	l.points = append(l.points[:0], point{index: boundary}, point{index: boundary})
	l.estimated = 0
}

// restore is a log found at start.
func (l *sizeIndex) restore(boundary, last uint64, bytes int64) {
	l.reset(boundary)
	if last > boundary {
		l.points[1] = point{last, bytes}
		l.estimated = last
	}
}

func (l *sizeIndex) end() *point { return &l.points[len(l.points)-1] }

func (l *sizeIndex) bytes() int64 {
	if len(l.points) == 0 {
		return 0
	}
	return l.end().at - l.points[0].at
}

// add appends an entry. The end becomes a point that stays when it is far enough
// from the one before it.
func (l *sizeIndex) add(index uint64, size int) {
	end, before := *l.end(), l.points[len(l.points)-2]
	if end.at-before.at >= max(minPointDistance, l.bytes()/pointShare) {
		l.points = append(l.points, end)
	}
	*l.end() = point{index, end.at + int64(size)}
}

// at is the position of an index from the boundary to the end.
func (l *sizeIndex) at(index uint64) int64 {
	i, found := slices.BinarySearchFunc(l.points, index, func(p point, index uint64) int { return cmp.Compare(p.index, index) })
	switch {
	case found:
		return l.points[i].at
	case i == 0:
		return l.points[0].at
	case i == len(l.points):
		return l.end().at
	}
	p, q := l.points[i-1], l.points[i]
	share := float64(index-p.index) / float64(q.index-p.index)
	return p.at + int64(share*float64(q.at-p.at))
}

// after is how many bytes lie after an index.
func (l *sizeIndex) after(index uint64) int64 {
	if len(l.points) == 0 {
		return 0
	}
	return l.end().at - l.at(index)
}

// truncateSuffix makes last the log's end.
func (l *sizeIndex) truncateSuffix(last uint64) {
	end := point{last, l.at(last)}
	keep := len(l.points) - 1
	for keep > 1 && l.points[keep-1].index >= last {
		keep--
	}
	l.points = append(l.points[:keep], end)
	l.estimated = min(l.estimated, last)
}

// truncatePrefix makes boundary the log's beginning.
func (l *sizeIndex) truncatePrefix(boundary uint64) {
	begin := point{boundary, l.at(boundary)}
	i := 1
	for i < len(l.points)-1 && l.points[i].index <= boundary {
		i++
	}
	l.points = slices.Delete(l.points, 0, i-1)
	l.points[0] = begin
}

// truncationPoint is the highest index known to have at least keep bytes after it, or
// the boundary when there is none. Where only an estimate is known, it is one.
func (l *sizeIndex) truncationPoint(keep int64) uint64 {
	switch {
	case len(l.points) == 0:
		return 0
	case keep <= 0:
		return l.end().index
	}
	limit := l.end().at - keep
	i := len(l.points) - 1
	for i >= 0 && l.points[i].at > limit {
		i--
	}
	if i < 0 {
		return l.points[0].index
	}
	p := l.points[i]
	if i+1 < len(l.points) && l.points[i+1].index <= l.estimated {
		q := l.points[i+1]
		share := float64(limit-p.at) / float64(q.at-p.at)
		return min(p.index+uint64(share*float64(q.index-p.index)), q.index-1)
	}
	return p.index
}
