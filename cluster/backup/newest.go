package backup

import (
	"context"
	"slices"
	"strings"
)

// This file has the list of a recording's newest segments. A directory can only be read whole, so a standby
// would otherwise read the name of every retained segment at each poll. The list is only a hint (ADR 0122).

const (
	newestPrefix = "newest/"
	// newestListed is the length of the list. A standby that is further behind reads the directory.
	newestListed = 64
	// newestFrom is the number of segments from which a directory is worth the extra write.
	newestFrom = 1000
)

// newestSegments is the list that a follower writes.
type newestSegments struct {
	inLocation int      // how many segments there are at most, apart from those of other writers
	ids        []string // consecutive ones of this follower, also those that were replaced
}

// listsNewest reports whether the follower keeps the list.
func (f *follower) listsNewest() bool {
	return f.o.Site != nil && f.o.InDirectory && f.newest.inLocation >= newestFrom
}

// addToNewest follows the write of a segment.
func (f *follower) addToNewest(ctx context.Context, s *Segment, replaces bool) {
	n := &f.newest
	if s.Site != nil && s.Site.ListsNewest {
		n.ids = append(n.ids[max(0, len(n.ids)+1-newestListed):], s.ID)
		_ = f.to.Put(ctx, newestPrefix+f.o.ClusterID, []byte(strings.Join(n.ids, "\n"))) // a standby also reads the directory
	} else {
		n.ids = nil
	}
	if !replaces {
		n.inLocation++
	}
}

// newestSince returns the segments from a cursor's last one on, or nil if the list does not have that one.
func newestSince(ctx context.Context, from Storage, c *Cursor) []string {
	data, err := from.Get(ctx, newestPrefix+c.Cluster)
	if err != nil {
		return nil // reading the directory shows whether the location has a problem
	}
	ids := strings.Split(string(data), "\n")
	i := slices.Index(ids, c.Last)
	invalid := func(id string) bool { return !ownNames[segmentPrefix].MatchString(id + manifestSuffix) }
	if i < 0 || !slices.IsSorted(ids) || slices.ContainsFunc(ids[i:], invalid) {
		return nil
	}
	return ids[i:]
}
