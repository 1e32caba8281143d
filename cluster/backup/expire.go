package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Expire removes the backups and changes of a cluster's schedule that are not needed to restore any
// time in the last keep, and then the unreferenced packs. It returns the number of removed backups.
//
// Unlike Prune, it has only a few manifests in memory at a time, so a node can run it. It removes a
// backup only after it has checked a later one (BS3), and never one that kvctl or another cluster
// has made (BS4). If the schedule is continuous, the segment that it would resume from stays (BS7).
func Expire(ctx context.Context, in locations.Storage, cluster string, keep time.Duration, now time.Time, continuous bool) (removed int, err error) {
	manifests, err := ListOwn(ctx, in, locations.ManifestPrefix)
	if err != nil || len(manifests) == 0 {
		return 0, err
	}
	stamps, err := in.List(ctx, stampPrefix)
	if err != nil {
		return 0, err
	}
	// Both clocks must agree that something is old, so one that is ahead removes nothing early.
	newest := slices.MaxFunc(append(stamps, manifests...), func(a, b locations.Object) int { return a.Modified.Compare(b.Modified) })
	if stored := newest.Modified; stored.Before(now) {
		now = stored
	}
	e := &expiry{in: in, cluster: cluster, sweeper: newSweeper(in, now), read: make(map[string]bool)}
	if e.packs, err = takeInventory(ctx, in); err != nil {
		return 0, err
	}
	if continuous {
		if e.last, err = FindLastSegment(ctx, in, cluster); err != nil {
			return 0, err
		}
	}
	old, err := outlines(ctx, in, manifests)
	if err != nil {
		return 0, err
	}
	old = slices.DeleteFunc(old, func(l loaded[Manifest]) bool {
		return now.Sub(dateOf(l)) <= keep || l.Value != nil && l.Value.age(now) <= keep
	})
	removed, err = e.removeBackups(ctx, old)
	if err == nil {
		err = e.sweep(ctx)
	}
	return removed, errors.Join(e.sweeper.err(), err)
}

const stampPrefix = "clock/"

// StampTime writes an empty object that tells Expire the store's time. Otherwise only a new manifest
// does, so nothing would expire in a location that is too full for a backup.
func StampTime(ctx context.Context, in locations.Storage) error {
	return in.Put(ctx, stampPrefix+"stamp", nil)
}

// ListedBefore returns the manifests or segments of a sorted listing that are from before t.
func ListedBefore(objects []locations.Object, prefix string, t time.Time) []locations.Object {
	first := nameBefore(prefix, t)
	if i := slices.IndexFunc(objects, func(o locations.Object) bool { return o.Name >= first }); i >= 0 {
		return objects[:i]
	}
	return objects
}

// expiry is an Expire in progress.
type expiry struct {
	in      locations.Storage
	cluster string
	sweeper *sweeper
	packs   *inventory
	// base is the newest restorable backup from before the retention period. It stays, because the
	// first times of the period are restored from it.
	base *Manifest
	read map[string]bool // its packs that were compared with their checksums
	last *Segment        // stays with its successors, unless it is nil
}

// removeBackups finds the base among the old backups, and removes those before it.
func (e *expiry) removeBackups(ctx context.Context, old []loaded[Manifest]) (removed int, _ error) {
	for _, l := range slices.Backward(old) {
		if l.Damage != nil {
			return removed, l.Damage
		}
		m, err := l.Value.whole(ctx, e.in)
		switch {
		case err != nil:
		case m.ClusterID != e.cluster || !m.Scheduled:
		case e.base == nil:
			if err = e.packs.inspect(ctx, e.in, m.Packs(), false, nil); e.packs.Check(m.Packs()...) == nil {
				e.base = m
			}
		default:
			if err = e.checkReplacement(ctx, m); err != nil {
				return removed, err
			}
			gone := e.sweeper.removeBackup(ctx, m)
			if gone {
				removed++
			}
		}
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// checkReplacement reads the packs of the base that m lacks, since a listing does not reveal
// corruption. If a shared pack is corrupt, keeping m would not help.
func (e *expiry) checkReplacement(ctx context.Context, m *Manifest) error {
	packs := slices.DeleteFunc(Except(e.base.Packs(), m.Packs()), func(p Pack) bool { return e.read[p.SHA256] })
	for _, p := range packs {
		e.read[p.SHA256] = true
	}
	if err := (&Catalog{From: e.in, packs: e.packs}).Read(ctx, packs, func(int) {}); err != nil {
		return err
	}
	if err := e.packs.Check(packs...); err != nil {
		return fmt.Errorf("backup %s cannot replace older ones: %w", e.base.ID, err)
	}
	return nil
}

// sweep removes the changes before the base, and the packs that nothing refers to. It fails if a
// manifest is unreadable or disappears, because a backup may then need packs that seem unreferenced.
func (e *expiry) sweep(ctx context.Context) error {
	orphans, distinct := e.packs.listed, make(map[Pack]bool)
	manifests, err := ListOwn(ctx, e.in, locations.ManifestPrefix)
	if err != nil {
		return err
	}
	for _, o := range manifests {
		e.sweeper.known = append(e.sweeper.known, IDOf(o.Name))
	}
	var mu sync.Mutex
	err = eachObject(ctx, "", manifests, sizeOfObject, func(ctx context.Context, _ int, o locations.Object) error {
		m, err := Load(ctx, e.in, IDOf(o.Name))
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, p := range m.Packs() {
			delete(orphans, p.Name())
			if p.IsIndex() {
				distinct[p] = true
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	indexes := IndexesBySlot(slices.Collect(maps.Keys(distinct)))
	if err := e.sweepSegments(ctx, orphans); err != nil {
		return err
	}
	markers, err := e.in.List(ctx, markerPrefix)
	if err != nil {
		return err
	}
	if len(markers)+len(indexes) == 0 {
		indexes = nil
	}
	_, err = e.sweeper.removePacks(ctx, orphans, indexes)
	return err
}

// sweepSegments removes the expired segments, and takes the packs of all others out of orphans.
func (e *expiry) sweepSegments(ctx context.Context, orphans map[string]locations.Object) error {
	segments, err := ListOwn(ctx, e.in, locations.SegmentPrefix)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var unreadable []locations.Object
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(locations.ObjectsAtOnce)
	for _, o := range segments {
		all.Go(func() error {
			s, err := LoadSegment(ctx, e.in, IDOf(o.Name))
			if err == nil {
				s.redate(o.Modified, Latest)
			}
			switch {
			case errors.Is(err, fs.ErrNotExist): // Follow replaces segments that have no packs
				return nil
			case locations.IsDamage(err):
				mu.Lock()
				defer mu.Unlock()
				unreadable = append(unreadable, o)
				return nil
			case err != nil:
				return err
			case e.last != nil && s.ID >= e.last.ID:
			case s.Scheduled && s.ClusterID == e.cluster && e.base != nil && s.Before(e.base):
				gone := e.sweeper.removeSegment(ctx, s)
				if gone {
					return nil
				}
			}
			mu.Lock()
			defer mu.Unlock()
			for _, p := range s.Packs {
				delete(orphans, p.Name())
			}
			return nil
		})
	}
	err = all.Wait()
	sparePacksOf(unreadable, orphans)
	return err
}
