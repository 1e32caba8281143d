package backup

import (
	"context"
	"errors"
	"io/fs"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has what a primary and its standby tell each other through the location (docs/design/standby.md).

// SiteInfo describes the cluster that has written a segment.
type SiteInfo struct {
	// Epoch is that of its role. The segment reaches a position from after the role took effect.
	Epoch uint64 `json:"epoch,omitempty"`
	// Final says that the cluster is demoted, so no acknowledged write follows the segment.
	Final bool `json:"final,omitempty"`
	// AccessVersion rises with each change of the users and roles. It is 0 if they are unknown.
	AccessVersion uint64            `json:"access_version,omitempty"`
	Settings      map[string]string `json:"settings,omitempty"`
	Every         time.Duration     `json:"every_ns"` // the interval between segments

	// Competes says that the cluster cancels a demotion only through an Arbiter.
	Competes bool `json:"competes,omitempty"`
	// Acknowledges says that the cluster answers the probes of standbys.
	Acknowledges bool `json:"acknowledges,omitempty"`
	// ListsNewest says that the recording adds each segment to its list of the newest ones.
	ListsNewest bool `json:"lists_newest,omitempty"`
	// Lease is the one that the cluster has stored.
	Lease Lease `json:"lease,omitzero"`
	// These are as in a Fate. Restore is the latest one.
	Restore   *RestorePeriod `json:"restore,omitempty"`
	Ended     bool           `json:"ended,omitempty"`
	Successor string         `json:"successor,omitempty"`
}

// SiteFunc returns the current description of a cluster, and its users and roles.
type SiteFunc func() (SiteInfo, *adminv1.AccessTable)

// CheckNotSource keeps a former standby from adding its backups to those of the cluster that it followed.
func CheckNotSource(ctx context.Context, location locations.Storage, source string) error {
	if source == "" {
		return nil
	}
	earlier, err := FindPrecedent(ctx, location, source, Latest)
	if earlier.Newest != nil {
		return kverr.New(kverr.Conflict, "the location has the backups of cluster %s, which this cluster has followed: choose a new location", source)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
