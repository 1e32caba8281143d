package database

import "slices"

// Range is the keys in [From, To). An empty To is no bound.
type Range struct{ From, To string }

// Gap has the stored keys of databases 1 to 15, and of Namespaces. Those of database 0 lie on both sides of it.
var Gap = Range{From: PrefixEnd(prefixes[0]), To: PrefixEnd(Marker)}

// InGap reports whether a stored key is in Gap.
func InGap(stored []byte) bool { return Marked(stored) && string(stored) >= Gap.From }

// PrefixEnd returns the first key after all that begin with a prefix, or the zero value if there is none.
func PrefixEnd[K string | []byte](prefix K) (end K) {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			kept := slices.Clip([]byte(prefix[:i])) // so that append copies it
			return K(append(kept, prefix[i]+1))
		}
	}
	return end
}

// End returns the upper bound of the database's stored keys, which is empty if there is none.
func (n Number) End() string {
	if n == 0 || n == All {
		return ""
	}
	return PrefixEnd(prefixes[n])
}

// Bound returns the stored form of a lower bound. Unlike a key, that may be empty.
func (n Number) Bound(from []byte) []byte { return append([]byte(n.Prefix(from)), from...) }

// StoreRange returns the one or two ranges that have exactly the stored keys of r.
func (n Number) StoreRange(r Range) []Range {
	from, to := n.Prefix([]byte(r.From))+r.From, n.Prefix([]byte(r.To))+r.To
	if r.To == "" {
		to = n.End()
	}
	switch {
	case n != 0 || from >= Gap.To || to != "" && to < Gap.From:
		return []Range{{from, to}}
	case to == Gap.To:
		return []Range{{from, Gap.From}}
	}
	return []Range{{from, Gap.From}, {Gap.To, to}}
}

// LoadRange returns the keys of a range from StoreRange, or of a part of one.
func (n Number) LoadRange(stored Range) Range {
	switch {
	case n == All:
		return stored
	case stored.To == n.End():
		stored.To = ""
	case stored.To == Gap.From:
		stored.To = Gap.To
	}
	return Range{Key(stored.From), Key(stored.To)}
}
