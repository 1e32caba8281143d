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

// Span is a version of the slots [from, to).
type Span struct {
	From, To uint32
	Version  uint64
}

// Position says of every slot up to which version somebody has its changes. Spans are in order.
type Position []Span

func PositionOf(t client.Token) (p Position) {
	for arc, version := range t.Versions() {
		p = append(p, Span{uint32(arc.From), uint32(arc.To), version})
	}
	return p
}

// Position is what a backup has.
func (m *Manifest) Position() (p Position) {
	for _, r := range m.Ranges {
		p = append(p, Span{r.From, r.To, r.Version})
	}
	return p
}

// At is the version of a slot, 0 where there is none.
func (p Position) At(slot uint32) uint64 {
	i, _ := slices.BinarySearchFunc(p, slot, func(s Span, slot uint32) int {
		switch {
		case s.To <= slot:
			return -1
		case s.From > slot:
			return 1
		}
		return 0
	})
	if i < len(p) && p[i].From <= slot {
		return p[i].Version
	}
	return 0
}

// beside divides the slots so that p and q have one version each in every part. It yields each part with
// the version of p, and the version of q.
func (p Position) beside(q Position) iter.Seq2[Span, uint64] {
	return func(yield func(Span, uint64) bool) {
		p, q := p, q
		for from := min(p.start(), q.start()); len(p)+len(q) > 0; {
			own, other := p.first(from), q.first(from)
			own.To = min(own.To, other.To)
			if !yield(own, other.Version) {
				return
			}
			from = own.To
			p, q = p.rest(from), q.rest(from)
		}
	}
}

func (p Position) start() uint32 {
	if len(p) == 0 {
		return math.MaxUint32
	}
	return p[0].From
}

// first returns the slots with one version that begin at a slot. No span may end before that slot.
func (p Position) first(from uint32) Span {
	if len(p) == 0 || p[0].From > from {
		return Span{from, p.start(), 0}
	}
	return Span{from, p[0].To, p[0].Version}
}

// rest drops the first span if it ends before a slot.
func (p Position) rest(from uint32) Position {
	if len(p) > 0 && p[0].To <= from {
		return p[1:]
	}
	return p
}

// combine chooses a version for each part of beside.
func (p Position) combine(q Position, choose func(own, other uint64) uint64) Position {
	parts := slices.Grow(Position(nil), max(len(p), len(q)))
	for part, other := range p.beside(q) {
		part.Version = choose(part.Version, other)
		parts = append(parts, part)
	}
	return parts
}

// Common returns the parts of beside, without versions.
func (p Position) Common(q Position) []Span {
	return p.combine(q, func(_, _ uint64) uint64 { return 0 })
}

// Within reports whether q is at least as far as p everywhere.
func (p Position) Within(q Position) bool {
	for part, other := range p.beside(q) {
		if part.Version > other {
			return false
		}
	}
	return true
}

// Newest returns the highest version of any slot.
func (p Position) Newest() (version uint64) {
	for _, s := range p {
		version = max(version, s.Version)
	}
	return version
}

// With is the farther one of two, slot by slot.
func (p Position) With(q Position) Position {
	return p.combine(q, func(own, other uint64) uint64 { return max(own, other) })
}

// UpTo is the nearer one of two, slot by slot.
func (p Position) UpTo(q Position) Position {
	return p.combine(q, func(own, other uint64) uint64 { return min(own, other) })
}

// Compare is a total order in which p comes before every position that it is within.
func (p Position) Compare(q Position) int {
	order := cmp.Compare(p.Newest(), q.Newest())
	if order == 0 {
		for _, s := range p.Common(q) {
			order = cmp.Or(order, cmp.Compare(p.At(s.From), q.At(s.From)))
		}
	}
	return order
}

// lacksBy returns the time of the oldest version of q that p has not reached, or Latest. It skips those
// that p has in other slots, because a merge spreads a version long after its write.
func (p Position) lacksBy(q Position) time.Time {
	oldest := Latest
	for _, s := range p.Common(q) {
		version := q.At(s.From)
		if version > p.At(s.From) && VersionTime(version).Before(oldest) && !slices.ContainsFunc(p, func(s Span) bool { return s.Version == version }) {
			oldest = VersionTime(version)
		}
	}
	return oldest
}

// Compact joins neighboring spans with the same version, in place.
func (p Position) Compact() Position {
	joined := p[:0]
	for _, s := range p {
		if n := len(joined); n > 0 && joined[n-1].To == s.From && joined[n-1].Version == s.Version {
			joined[n-1].To = s.To
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// MarshalText implements encoding.TextMarshaler.
func (s Span) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%d %d %d", s.From, s.To, s.Version), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Span) UnmarshalText(text []byte) error {
	_, err := fmt.Sscan(string(text), &s.From, &s.To, &s.Version)
	return err
}
