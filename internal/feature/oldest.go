package feature

import (
	"errors"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// ErrClusterTooOld is the cause of an error about a cluster below shardmap.OldestLevel.
var ErrClusterTooOld = errors.New("the cluster is too old")

// WaysForward says what to do about a cluster that is too old. It names the release whose cluster
// version is shardmap.OldestLevel.
const WaysForward = "stop all nodes and start them with the new release, or upgrade to 0.9.0 and finish the upgrade there"

// RequireOldest keeps a client from using a cluster below shardmap.OldestLevel, whose nodes would
// silently ignore parts of its requests. The kind is Unavailable, so that callers retry: a node that is
// migrating shows the old version for a moment.
func RequireOldest(level int) error {
	if level >= shardmap.OldestLevel {
		return nil
	}
	return kverr.New(kverr.Unavailable, "%w: it has cluster version %d, and this program needs %d; %s",
		ErrClusterTooOld, max(level, shardmap.FirstLevel), shardmap.OldestLevel, WaysForward)
}
