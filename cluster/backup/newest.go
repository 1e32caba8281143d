package backup

import (
	"context"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// This file has the list of a recording's newest segments. A directory can only be read whole, so a standby
// would otherwise read the name of every retained segment at each poll. The list is only a hint (docs/design/backups.md).

const (
	NewestPrefix = "newest/"
	// NewestListed is the length of the list. A standby that is further behind reads the directory.
	NewestListed = 64
)

// NewestSince returns the segments of a cluster from last on, or nil if the list does not have that one.
func NewestSince(ctx context.Context, from locations.Storage, cluster, last string) []string {
	data, err := from.Get(ctx, NewestPrefix+cluster)
	if err != nil {
		return nil // reading the directory shows whether the location has a problem
	}
	ids := strings.Split(string(data), "\n")
	i := slices.Index(ids, last)
	invalid := func(id string) bool { return !OwnNames[locations.SegmentPrefix].MatchString(id + ManifestSuffix) }
	if i < 0 || !slices.IsSorted(ids) || slices.ContainsFunc(ids[i:], invalid) {
		return nil
	}
	return ids[i:]
}
