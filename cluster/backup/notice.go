package backup

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// This file has the notice of a promotion. Restores, clusters of version 6 and locations without
// conditional writes go by it.

const noticePrefix = "replaced-"

// NoticeName returns the name of the object which says that a cluster has been replaced.
func NoticeName(cluster string) string { return noticePrefix + cluster }

type notice struct {
	Successor string    `json:"successor"`
	Time      time.Time `json:"time,omitzero"` // release 0.6.0 does not write it
}

// Announce tells a cluster, through its location, that another one has replaced it at some time.
func Announce(ctx context.Context, location locations.Storage, cluster, successor string, at time.Time) error {
	if err := RequireBackups(ctx, location); err != nil {
		return err
	}
	data, err := json.Marshal(notice{successor, at.UTC()})
	if err != nil {
		return err
	}
	return location.Put(ctx, NoticeName(cluster), data)
}

func readNotice(ctx context.Context, location locations.Storage, cluster string) (n notice, _ error) {
	data, err := location.Get(ctx, NoticeName(cluster))
	if err == nil && (json.Unmarshal(data, &n) != nil || !isClusterID(n.Successor)) {
		return notice{}, &locations.DamagedError{Object: NoticeName(cluster), What: "does not name a cluster"}
	}
	return n, err
}

func isClusterID(id string) bool { return id != "" && len(id) <= 64 }

// RequireBackups keeps an empty mount point, which no other site sees, from passing for the location.
func RequireBackups(ctx context.Context, location locations.Storage) error {
	ids, err := IDs(ctx, location)
	if err == nil && len(ids) == 0 {
		return ErrNone
	}
	return err
}
