package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Precedent is what earlier backups say about the encryption of a cluster's next one.
type Precedent struct {
	Newest  *Manifest // the cluster's newest readable manifest, or nil
	Other   *Manifest // the newest one of another cluster, if that is newer
	Damaged error     // newer manifests that cannot be read
}

// FindPrecedent usually reads one manifest. A wrong clock can hide the newest one behind names from the
// future or among older names, so it also reads the former, and the one that was stored last.
func FindPrecedent(ctx context.Context, from locations.Storage, cluster string, now time.Time) (p Precedent, _ error) {
	listed, err := ListOwn(ctx, from, locations.ManifestPrefix)
	if err != nil || len(listed) == 0 {
		return p, err
	}
	slices.Reverse(listed)
	storedLast := slices.MaxFunc(listed, func(a, b locations.Object) int { return a.Modified.Compare(b.Modified) })
	var candidates []loaded[Manifest]
	var first *Manifest // the only one that keeps its contents
	enough := false
	for _, o := range listed {
		if enough && o.Name != storedLast.Name {
			continue
		}
		l, found, err := loadListed(ctx, from, o)
		if err != nil {
			return p, err
		}
		if !found {
			continue
		}
		candidates = append(candidates, l)
		if l.Value != nil && l.Value.ClusterID == cluster {
			first, enough = cmp.Or(first, l.Value), enough || !l.Value.Time.After(now)
		}
		if l.Value != first {
			l.Value.dropContents()
		}
	}
	slices.Reverse(candidates)
	redate(candidates, nil)
	for _, l := range slices.Backward(candidates) {
		switch m := l.Value; {
		case l.Damage != nil:
			p.Damaged = errors.Join(p.Damaged, l.Damage)
		case m == first:
			p.Newest = m
			return p, nil
		case m.ClusterID == cluster:
			p.Newest, err = m.whole(ctx, from)
			return p, err
		case p.Other == nil:
			p.Other = m
		}
	}
	return p, nil
}

// Timeline returns that of the cluster's newest backup.
func (p Precedent) Timeline() int { return cmp.Or(p.Newest, &Manifest{}).Timeline }
