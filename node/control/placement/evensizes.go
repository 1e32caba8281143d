package placement

import (
	"cmp"
	"slices"
)

// EvenBySize reports whether the shards are fine enough for some nodes to lead about equal shares of
// the data, whatever their load is.
func EvenBySize(shards []Sized, nodes int) bool {
	largestFirst := slices.SortedFunc(slices.Values(shards), func(a, b Sized) int { return cmp.Compare(b.Share, a.Share) })
	leads := make([]float64, nodes)
	for _, s := range largestFirst {
		leads[slices.Index(leads, slices.Min(leads))] += s.Share
	}
	return slices.Max(leads) <= toleratedLeader/float64(nodes)
}
