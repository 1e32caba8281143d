package client

import (
	"slices"
	"sort"

	"github.com/ringfort/ringfort/shardmap"
)

// position is how far a watch has come. Every notification carries an immutable Token, and
// copying the version of every shard for each would cost more than delivering it. So the
// tokens share a base and a log of raises, of which each sees the part that was there when it
// was made. A log as long as the base is folded into a new base, which makes the cost per
// notification constant.
type position struct {
	ranges []versionRange // immutable
	raises []versionRange // only appended to, and never beyond its capacity
}

// minRaises is the room of the shortest log.
const minRaises = 16

// raise notes that every change of the arc up to the version has been delivered.
func (p *position) raise(arc shardmap.Arc, version uint64) {
	if len(p.raises) == cap(p.raises) {
		p.ranges = withRaises(p.ranges, p.raises)
		p.raises = make([]versionRange, 0, max(len(p.ranges), minRaises))
	}
	p.raises = append(p.raises, versionRange{arc.From, arc.To, version})
}

func (p *position) token(cluster string) Token {
	return Token{cluster: cluster, exact: true, ranges: p.ranges, raises: p.raises}
}

// withRaises returns a copy of the ranges with all raises applied.
func withRaises(ranges, raises []versionRange) []versionRange {
	out := slices.Clone(ranges)
	for _, r := range raises {
		i := sort.Search(len(out), func(i int) bool { return out[i].to > r.from })
		switch {
		case i == len(out) || out[i].from >= r.to:
			out = slices.Insert(out, i, r)
		case out[i].from == r.from && out[i].to == r.to:
			out[i].version = max(out[i].version, r.version)
		default: // after a split or a merge
			out = raised(out, shardmap.Arc{From: r.from, To: r.to}, r.version)
		}
	}
	return out
}
