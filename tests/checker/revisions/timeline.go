package revisions

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// timeline finds the highest of the revisions that were added with a time before a given one.
type timeline []point

type point struct {
	at       time.Duration
	revision int64
}

func (t *timeline) add(at time.Duration, revision int64) { *t = append(*t, point{at, revision}) }

// seal comes between the last add and the first use.
func (t timeline) seal() {
	slices.SortFunc(t, func(a, b point) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(t); i++ {
		t[i].revision = max(t[i].revision, t[i-1].revision)
	}
}

func (t timeline) before(at time.Duration) int64 {
	n := sort.Search(len(t), func(i int) bool { return t[i].at >= at })
	if n == 0 {
		return 0
	}
	return t[n-1].revision
}
