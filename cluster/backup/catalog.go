package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

const (
	// ListTries is how often objects are listed if some disappear before they are read.
	ListTries = 10
)

// Catalog describes the contents of a backup location and decides what is restorable.
type Catalog struct {
	From      locations.Storage
	Manifests []loaded[Manifest] // oldest first
	Segments  []loaded[Segment]  // oldest first
	packs     *inventory
	fates     map[string]Fate // by cluster; see ReadFates
}

// loaded is a listed object with either its contents or a *DamagedError.
type loaded[T any] struct {
	locations.Object
	Value  *T
	Damage error
}

// OpenCatalog reads all manifests and segments, and lists the packs.
func OpenCatalog(ctx context.Context, from locations.Storage) (*Catalog, error) {
	c := &Catalog{From: from}
	return c, c.Refresh(ctx)
}

// Refresh updates the catalog. Packs are listed last because they are written first: a concurrent
// backup must not appear to lack them.
func (c *Catalog) Refresh(ctx context.Context) (err error) {
	if err := c.load(ctx, c.From); err != nil {
		return err
	}
	c.packs, err = takeInventory(ctx, c.From)
	return err
}

// RefreshSince is refresh for the backups and segments from some time on, and their packs. The size of
// the catalog then does not depend on how many backups are retained.
func (c *Catalog) RefreshSince(ctx context.Context, since time.Time) error {
	if err := c.load(ctx, recent{c.From, since}); err != nil {
		return err
	}
	return c.listNamedPacks(ctx)
}

func (c *Catalog) load(ctx context.Context, from locations.Storage) (err error) {
	if c.Manifests, err = loadAll(ctx, from, locations.ManifestPrefix, Load, c.Manifests); err != nil {
		return err
	}
	if c.Segments, err = loadAll(ctx, from, locations.SegmentPrefix, LoadSegment, c.Segments); err != nil {
		return err
	}
	redate(c.Manifests, c.Segments)
	return nil
}

// listNamedPacks takes an inventory of the packs that the catalog's manifests and segments name.
func (c *Catalog) listNamedPacks(ctx context.Context) (err error) {
	distinct := make(map[string]Pack)
	add := func(packs []Pack) {
		for _, p := range packs {
			distinct[p.SHA256] = p
		}
	}
	for _, m := range c.Manifests {
		if m.Damage == nil {
			add(m.Value.Packs())
		}
	}
	for _, s := range c.Segments {
		if s.Damage == nil {
			add(s.Value.Packs)
		}
	}
	c.packs, err = InventoryOf(ctx, c.From, slices.Collect(maps.Values(distinct)))
	return err
}

// loadAll loads the objects under a prefix, except for those that are unchanged since an earlier
// call. If one disappears, it lists them again, because another may have replaced it.
func loadAll[T any](ctx context.Context, from locations.Storage, prefix string,
	load func(context.Context, locations.Storage, string) (*T, error), earlier []loaded[T],
) ([]loaded[T], error) {
	for try := 1; ; try++ {
		objects, err := ListOwn(ctx, from, prefix)
		if err != nil {
			return nil, err
		}
		all, err := loadEach(ctx, from, prefix, objects, load, earlier)
		if !errors.Is(err, fs.ErrNotExist) || try == ListTries {
			return all, err
		}
		earlier = slices.Concat(earlier, all)
	}
}

// readingSteps name the reads of each directory for Progress.
var readingSteps = map[string]string{locations.ManifestPrefix: "reading backups", locations.SegmentPrefix: "reading change segments"}

// loadEach is loadAll for one listing. After an error, it returns what it has read so far.
func loadEach[T any](ctx context.Context, from locations.Storage, prefix string, objects []locations.Object,
	load func(context.Context, locations.Storage, string) (*T, error), earlier []loaded[T],
) ([]loaded[T], error) {
	known := make(map[locations.Object]*T, len(earlier))
	for _, l := range earlier {
		known[l.Object] = cmp.Or(l.Value, known[l.Object])
	}
	all := make([]loaded[T], len(objects))
	var unread []*loaded[T]
	for i, o := range slices.Backward(objects) { // the newest segment is the first to be replaced
		all[i] = loaded[T]{Object: o, Value: known[o]}
		if all[i].Value == nil {
			unread = append(unread, &all[i])
		}
	}
	size := func(l *loaded[T]) int64 { return l.Bytes }
	return all, eachObject(ctx, readingSteps[prefix], unread, size, func(ctx context.Context, _ int, l *loaded[T]) (err error) {
		if l.Value, err = load(ctx, from, IDOf(l.Name)); locations.IsDamage(err) {
			l.Damage, err = err, nil
		}
		return err
	})
}

// Empty reports whether the location holds nothing that kvctl wrote.
func (c *Catalog) Empty() bool { return len(c.Manifests)+len(c.Segments)+len(c.packs.listed) == 0 }

// Clusters returns the ids of the clusters that have backups.
func (c *Catalog) Clusters() []string {
	ids := make(map[string]bool)
	for _, m := range c.Manifests {
		if m.Damage == nil {
			ids[m.Value.ClusterID] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// History returns the part of the catalog that belongs to a cluster.
func (c *Catalog) History(cluster string) *History {
	h := &History{Packs: c.packs}
	for _, m := range slices.Backward(c.Manifests) {
		if m.Damage == nil && m.Value.ClusterID == cluster {
			h.Backups = append(h.Backups, m.Value)
		}
	}
	for _, s := range c.Segments {
		if s.Damage == nil && s.Value.ClusterID == cluster {
			h.Segments = append(h.Segments, s.Value)
		}
	}
	var later error
	for _, s := range slices.Backward(c.Segments) {
		if s.Damage == nil {
			continue
		}
		if at := WrittenAt(IDOf(s.Name)); !at.IsZero() { // an impossible date follows no backup
			later = joinDamage(s.Damage, later)
			h.damaged = append(h.damaged, damagedSegment{at, later})
		}
	}
	slices.Reverse(h.damaged)
	return h
}

// surveys returns a function that makes one survey for each cluster that it is asked about.
func (c *Catalog) surveys() func(cluster string) *survey {
	made := make(map[string]*survey)
	return func(cluster string) *survey {
		if made[cluster] == nil {
			made[cluster] = c.History(cluster).Survey()
		}
		return made[cluster]
	}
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
	entries, surveyOf := make([]Entry, len(c.Manifests)), c.surveys()
	for i, l := range c.Manifests {
		entries[i] = Entry{ID: IDOf(l.Name), Problem: l.Damage}
		if m := l.Value; l.Damage == nil {
			entries[i] = surveyOf(m.ClusterID).entry(m, c.fates[m.ClusterID])
		}
	}
	return entries
}

// Entry returns the state of a backup. It costs about as much as Entries.
func (c *Catalog) Entry(m *Manifest) Entry {
	h := c.History(m.ClusterID)
	if i := slices.IndexFunc(h.Backups, func(own *Manifest) bool { return own.ID == m.ID }); i >= 0 {
		m = h.Backups[i] // its time is corrected
	}
	return h.Survey().entry(m, c.fates[m.ClusterID])
}

// Newest returns the state of each cluster's newest backup, and of the newest backup of all if its
// manifest is unreadable.
func (c *Catalog) Newest() (newest []Entry) {
	for _, cluster := range c.Clusters() {
		h := c.History(cluster)
		newest = append(newest, h.Survey().entry(h.Backups[0], c.fates[cluster]))
	}
	if n := len(c.Manifests); n > 0 && c.Manifests[n-1].Damage != nil {
		newest = append(newest, Entry{ID: IDOf(c.Manifests[n-1].Name), Problem: c.Manifests[n-1].Damage})
	}
	return newest
}

// CheckLatest returns why an entry of Newest cannot be restored with all changes that were recorded after it.
// That is either damage or a *GapError.
func (c *Catalog) CheckLatest(e Entry) error {
	if damage := joinDamage(e.Problem, e.ChangesProblem); damage != nil {
		return damage
	}
	h := c.History(e.Manifest.ClusterID)
	if q := h.After(e.Manifest, Latest); !h.complete(q) {
		return &GapError{At: Latest, Before: q.Until}
	}
	return nil
}

// Packs returns the distinct packs of some backups and of the changes recorded after them.
func (c *Catalog) Packs(of []Entry) []Pack {
	distinct, surveyOf := make(map[string]Pack), c.surveys()
	for _, e := range of {
		if m := e.Manifest; m != nil {
			w := surveyOf(m.ClusterID).recorded
			w.steps = nil // those that it shares with an earlier chain are there already
			w.From(m)
			for _, p := range append(m.Packs(), PacksOf(w.steps)...) {
				distinct[p.SHA256] = p
			}
		}
	}
	return slices.Collect(maps.Values(distinct))
}

// Read compares packs with their checksums. Later calls of Entry and Entries report the corrupt ones.
func (c *Catalog) Read(ctx context.Context, packs []Pack, progress func(int)) error {
	if err := c.packs.compare(ctx, c.From, packs, progress); err != nil {
		return err
	}
	return c.packs.inspect(ctx, c.From, packs, true, progress)
}

// Inspect lists the slot directories that some packs lead to. Until then, Entry and Entries assess a
// backup of indexedFormat by its indexes alone.
func (c *Catalog) Inspect(ctx context.Context, packs []Pack) error {
	return c.packs.inspect(ctx, c.From, packs, false, nil)
}
