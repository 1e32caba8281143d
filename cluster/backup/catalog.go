package backup

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// How many objects are read concurrently. Manifests can be large, while segments are many.
	manifestsAtOnce = 2
	segmentsAtOnce  = 32
	// listTries is how often objects are listed if some disappear before they are read.
	listTries = 10
)

// Catalog describes the contents of a backup location and decides what is restorable.
type Catalog struct {
	from      Storage
	manifests []loaded[Manifest] // oldest first
	segments  []loaded[Segment]  // oldest first
	packs     *inventory
	fates     map[string]Fate // by cluster; see ReadFates
}

// loaded is a listed object with either its contents or a *DamagedError.
type loaded[T any] struct {
	Object
	value  *T
	damage error
}

// OpenCatalog reads all manifests and segments, and lists the packs.
func OpenCatalog(ctx context.Context, from Storage) (*Catalog, error) {
	c := &Catalog{from: from}
	return c, c.refresh(ctx)
}

// refresh updates the catalog. Packs are listed last because they are written first: a concurrent
// backup must not appear to lack them.
func (c *Catalog) refresh(ctx context.Context) (err error) {
	if c.manifests, err = loadAll(ctx, c.from, manifestPrefix, manifestsAtOnce, Load, c.manifests); err != nil {
		return err
	}
	if c.segments, err = loadAll(ctx, c.from, segmentPrefix, segmentsAtOnce, loadSegment, c.segments); err != nil {
		return err
	}
	redate(c.manifests, c.segments)
	c.packs, err = takeInventory(ctx, c.from)
	return err
}

// loadAll loads the objects under a prefix, except for those that are unchanged since an earlier
// call. If one disappears, it lists them again, because another may have replaced it.
func loadAll[T any](ctx context.Context, from Storage, prefix string, atOnce int,
	load func(context.Context, Storage, string) (*T, error), earlier []loaded[T],
) ([]loaded[T], error) {
	known := make(map[Object]*T, len(earlier))
	for _, l := range earlier {
		known[l.Object] = l.value
	}
	for try := 1; ; try++ {
		objects, err := listOwn(ctx, from, prefix)
		if err != nil {
			return nil, err
		}
		all := make([]loaded[T], len(objects))
		loading, ctx := errgroup.WithContext(ctx)
		loading.SetLimit(atOnce)
		for i, o := range slices.Backward(objects) { // the newest segment is the first to be replaced
			if all[i] = (loaded[T]{Object: o, value: known[o]}); all[i].value != nil {
				continue
			}
			loading.Go(func() (err error) {
				if all[i].value, err = load(ctx, from, idOf(o.Name)); isDamage(err) {
					all[i].damage, err = err, nil
				}
				return err
			})
		}
		if err := loading.Wait(); !errors.Is(err, fs.ErrNotExist) || try == listTries {
			return all, err
		}
	}
}

// Empty reports whether the location holds nothing that kvctl wrote.
func (c *Catalog) Empty() bool { return len(c.manifests)+len(c.segments)+len(c.packs.listed) == 0 }

// clusters returns the ids of the clusters that have backups.
func (c *Catalog) clusters() []string {
	ids := make(map[string]bool)
	for _, m := range c.manifests {
		if m.damage == nil {
			ids[m.value.ClusterID] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// history returns the part of the catalog that belongs to a cluster.
func (c *Catalog) history(cluster string) *history {
	h := &history{packs: c.packs}
	for _, m := range slices.Backward(c.manifests) {
		if m.damage == nil && m.value.ClusterID == cluster {
			h.backups = append(h.backups, m.value)
		}
	}
	for _, s := range c.segments {
		if s.damage != nil {
			h.damaged = append(h.damaged, damagedSegment{written(idOf(s.Name)), s.damage})
		} else if s.value.ClusterID == cluster {
			h.segments = append(h.segments, s.value)
		}
	}
	return h
}

// Entry is the state of one backup.
type Entry struct {
	ID       string
	Manifest *Manifest // nil if it cannot be read
	// Problem says why the backup is not restorable. It is nil if it is.
	Problem error
	// Until is set if every time from Manifest.Time to Until is restorable.
	Until time.Time
	// ChangesProblem reports damage to the changes that were recorded after the backup.
	ChangesProblem error
	// Gap is set if the recording has skipped times before the next restorable backup. Its ends are
	// restorable, and To is zero if no such backup exists.
	Gap Interval
	// Successor is as in a Fate.
	Successor string
}

// Entries returns all backups, oldest first.
func (c *Catalog) Entries() []Entry {
	entries := make([]Entry, len(c.manifests))
	for i, l := range c.manifests {
		if entries[i] = (Entry{ID: idOf(l.Name), Problem: l.damage}); l.damage == nil {
			entries[i] = c.Entry(l.value)
		}
	}
	return entries
}

// Entry returns the state of a backup.
func (c *Catalog) Entry(m *Manifest) Entry {
	h := c.history(m.ClusterID)
	if i := slices.IndexFunc(h.backups, func(own *Manifest) bool { return own.ID == m.ID }); i >= 0 {
		m = h.backups[i] // its time is corrected
	}
	fate := c.fates[m.ClusterID]
	e := Entry{ID: m.ID, Manifest: m, Problem: h.problem(m), ChangesProblem: h.damage(m), Successor: fate.Successor}
	if e.Problem != nil {
		return e
	}
	q := h.after(m, time.Time{})
	if until := fate.Limit(q.until); until.After(m.Time) {
		e.Until = until
	}
	e.Gap = h.gapAfter(m, q)
	return e
}

// Packs returns the distinct packs of some backups and of the changes recorded after them.
func (c *Catalog) Packs(of []Entry) []Pack {
	distinct := make(map[string]Pack)
	for _, e := range of {
		if m := e.Manifest; m != nil {
			for _, p := range append(m.packs(), packsOf(c.history(m.ClusterID).recorded(m).steps)...) {
				distinct[p.SHA256] = p
			}
		}
	}
	return slices.Collect(maps.Values(distinct))
}

// Read compares packs with their checksums. Later calls of Entry and Entries report the corrupt ones.
func (c *Catalog) Read(ctx context.Context, packs []Pack, progress func(int)) error {
	if err := c.packs.compare(ctx, c.from, packs, progress); err != nil {
		return err
	}
	return c.packs.inspect(ctx, c.from, packs, true, progress)
}

// Inspect lists the slot directories that some packs lead to. Until then, Entry and Entries assess a
// backup of indexedFormat by its indexes alone.
func (c *Catalog) Inspect(ctx context.Context, packs []Pack) error {
	return c.packs.inspect(ctx, c.from, packs, false, nil)
}
