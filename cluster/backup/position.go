package backup

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
)

// span is a version of the slots [from, to).
type span struct {
	from, to uint32
	version  uint64
}

// position says of every slot up to which version somebody has its changes. Spans are in order.
type position []span

func positionOf(t client.Token) (p position) {
	for arc, version := range t.Versions() {
		p = append(p, span{uint32(arc.From), uint32(arc.To), version})
	}
	return p
}

// position is what a backup has.
func (m *Manifest) position() (p position) {
	for _, r := range m.Ranges {
		p = append(p, span{r.From, r.To, r.Version})
	}
	return p
}

// at is the version of a slot, 0 where there is none.
func (p position) at(slot uint32) uint64 {
	i, _ := slices.BinarySearchFunc(p, slot, func(s span, slot uint32) int {
		switch {
		case s.to <= slot:
			return -1
		case s.from > slot:
			return 1
		}
		return 0
	})
	if i < len(p) && p[i].from <= slot {
		return p[i].version
	}
	return 0
}

// beside divides the slots so that p and q have one version each in every part. It yields each part with
// the version of p, and the version of q.
func (p position) beside(q position) iter.Seq2[span, uint64] {
	return func(yield func(span, uint64) bool) {
		p, q := p, q
		for from := min(p.start(), q.start()); len(p)+len(q) > 0; {
			own, other := p.first(from), q.first(from)
			own.to = min(own.to, other.to)
			if !yield(own, other.version) {
				return
			}
			from = own.to
			p, q = p.rest(from), q.rest(from)
		}
	}
}

func (p position) start() uint32 {
	if len(p) == 0 {
		return math.MaxUint32
	}
	return p[0].from
}

// first returns the slots with one version that begin at a slot. No span may end before that slot.
func (p position) first(from uint32) span {
	if len(p) == 0 || p[0].from > from {
		return span{from, p.start(), 0}
	}
	return span{from, p[0].to, p[0].version}
}

// rest drops the first span if it ends before a slot.
func (p position) rest(from uint32) position {
	if len(p) > 0 && p[0].to <= from {
		return p[1:]
	}
	return p
}

// combine chooses a version for each part of beside.
func (p position) combine(q position, choose func(own, other uint64) uint64) position {
	parts := slices.Grow(position(nil), max(len(p), len(q)))
	for part, other := range p.beside(q) {
		part.version = choose(part.version, other)
		parts = append(parts, part)
	}
	return parts
}

// common returns the parts of beside, without versions.
func (p position) common(q position) []span {
	return p.combine(q, func(_, _ uint64) uint64 { return 0 })
}

// within reports whether q is at least as far as p everywhere.
func (p position) within(q position) bool {
	for part, other := range p.beside(q) {
		if part.version > other {
			return false
		}
	}
	return true
}

// newest returns the highest version of any slot.
func (p position) newest() (version uint64) {
	for _, s := range p {
		version = max(version, s.version)
	}
	return version
}

// with is the farther one of two, slot by slot.
func (p position) with(q position) position {
	return p.combine(q, func(own, other uint64) uint64 { return max(own, other) })
}

// upTo is the nearer one of two, slot by slot.
func (p position) upTo(q position) position {
	return p.combine(q, func(own, other uint64) uint64 { return min(own, other) })
}

// compare is a total order in which p comes before every position that it is within.
func (p position) compare(q position) int {
	order := cmp.Compare(p.newest(), q.newest())
	if order == 0 {
		for _, s := range p.common(q) {
			order = cmp.Or(order, cmp.Compare(p.at(s.from), q.at(s.from)))
		}
	}
	return order
}

// lacksBy returns the time of the oldest version of q that p has not reached, or Latest. It skips those
// that p has in other slots, because a merge spreads a version long after its write.
func (p position) lacksBy(q position) time.Time {
	oldest := Latest
	for _, s := range p.common(q) {
		version := q.at(s.from)
		if version > p.at(s.from) && timeOf(version).Before(oldest) && !slices.ContainsFunc(p, func(s span) bool { return s.version == version }) {
			oldest = timeOf(version)
		}
	}
	return oldest
}

// compact joins neighboring spans with the same version, in place.
func (p position) compact() position {
	joined := p[:0]
	for _, s := range p {
		if n := len(joined); n > 0 && joined[n-1].to == s.from && joined[n-1].version == s.version {
			joined[n-1].to = s.to
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// MarshalText implements encoding.TextMarshaler.
func (s span) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%d %d %d", s.from, s.to, s.version), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *span) UnmarshalText(text []byte) error {
	_, err := fmt.Sscan(string(text), &s.from, &s.to, &s.version)
	return err
}
