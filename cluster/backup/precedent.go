package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// precedent is what earlier backups say about the encryption of a cluster's next one.
type precedent struct {
	newest  *Manifest // the cluster's newest readable manifest, or nil
	other   *Manifest // the newest one of another cluster, if that is newer
	damaged error     // newer manifests that cannot be read
}

// findPrecedent usually reads one manifest. A wrong clock can hide the newest one behind names from the
// future or among older names, so it also reads the former, and the one that was stored last.
func findPrecedent(ctx context.Context, from Storage, cluster string, now time.Time) (p precedent, _ error) {
	listed, err := listOwn(ctx, from, manifestPrefix)
	if err != nil || len(listed) == 0 {
		return p, err
	}
	slices.Reverse(listed)
	storedLast := slices.MaxFunc(listed, func(a, b Object) int { return a.Modified.Compare(b.Modified) })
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
		if l.value != nil && l.value.ClusterID == cluster {
			first, enough = cmp.Or(first, l.value), enough || !l.value.Time.After(now)
		}
		if l.value != first {
			l.value.dropContents()
		}
	}
	slices.Reverse(candidates)
	redate(candidates, nil)
	for _, l := range slices.Backward(candidates) {
		switch m := l.value; {
		case l.damage != nil:
			p.damaged = errors.Join(p.damaged, l.damage)
		case m == first:
			p.newest = m
			return p, nil
		case m.ClusterID == cluster:
			p.newest, err = m.whole(ctx, from)
			return p, err
		case p.other == nil:
			p.other = m
		}
	}
	return p, nil
}

// timeline returns that of the cluster's newest backup.
func (p precedent) timeline() int { return cmp.Or(p.newest, &Manifest{}).Timeline }
