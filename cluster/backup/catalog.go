package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"
)

const (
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
	if err := c.load(ctx, c.from); err != nil {
		return err
	}
	c.packs, err = takeInventory(ctx, c.from)
	return err
}

// refreshSince is refresh for the backups and segments from some time on, and their packs. The size of
// the catalog then does not depend on how many backups are retained.
func (c *Catalog) refreshSince(ctx context.Context, since time.Time) error {
	if err := c.load(ctx, recent{c.from, since}); err != nil {
		return err
	}
	return c.listNamedPacks(ctx)
}

func (c *Catalog) load(ctx context.Context, from Storage) (err error) {
	if c.manifests, err = loadAll(ctx, from, manifestPrefix, Load, c.manifests); err != nil {
		return err
	}
	if c.segments, err = loadAll(ctx, from, segmentPrefix, loadSegment, c.segments); err != nil {
		return err
	}
	redate(c.manifests, c.segments)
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
	for _, m := range c.manifests {
		if m.damage == nil {
			add(m.value.packs())
		}
	}
	for _, s := range c.segments {
		if s.damage == nil {
			add(s.value.Packs)
		}
	}
	c.packs, err = inventoryOf(ctx, c.from, slices.Collect(maps.Values(distinct)))
	return err
}

// loadAll loads the objects under a prefix, except for those that are unchanged since an earlier
// call. If one disappears, it lists them again, because another may have replaced it.
func loadAll[T any](ctx context.Context, from Storage, prefix string,
	load func(context.Context, Storage, string) (*T, error), earlier []loaded[T],
) ([]loaded[T], error) {
	for try := 1; ; try++ {
		objects, err := listOwn(ctx, from, prefix)
		if err != nil {
			return nil, err
		}
		all, err := loadEach(ctx, from, prefix, objects, load, earlier)
		if !errors.Is(err, fs.ErrNotExist) || try == listTries {
			return all, err
		}
		earlier = slices.Concat(earlier, all)
	}
}

// readingSteps name the reads of each directory for Progress.
var readingSteps = map[string]string{manifestPrefix: "reading backups", segmentPrefix: "reading change segments"}

// loadEach is loadAll for one listing. After an error, it returns what it has read so far.
func loadEach[T any](ctx context.Context, from Storage, prefix string, objects []Object,
	load func(context.Context, Storage, string) (*T, error), earlier []loaded[T],
) ([]loaded[T], error) {
	known := make(map[Object]*T, len(earlier))
	for _, l := range earlier {
		known[l.Object] = cmp.Or(l.value, known[l.Object])
	}
	all := make([]loaded[T], len(objects))
	var unread []*loaded[T]
	for i, o := range slices.Backward(objects) { // the newest segment is the first to be replaced
		all[i] = loaded[T]{Object: o, value: known[o]}
		if all[i].value == nil {
			unread = append(unread, &all[i])
		}
	}
	size := func(l *loaded[T]) int64 { return l.Bytes }
	return all, eachObject(ctx, readingSteps[prefix], unread, size, func(ctx context.Context, _ int, l *loaded[T]) (err error) {
		if l.value, err = load(ctx, from, idOf(l.Name)); isDamage(err) {
			l.damage, err = err, nil
		}
		return err
	})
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
		if s.damage == nil && s.value.ClusterID == cluster {
			h.segments = append(h.segments, s.value)
		}
	}
	var later error
	for _, s := range slices.Backward(c.segments) {
		if s.damage == nil {
			continue
		}
		if at := written(idOf(s.Name)); !at.IsZero() { // an impossible date follows no backup
			later = joinDamage(s.damage, later)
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
			made[cluster] = c.history(cluster).survey()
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
	entries, surveyOf := make([]Entry, len(c.manifests)), c.surveys()
	for i, l := range c.manifests {
		entries[i] = Entry{ID: idOf(l.Name), Problem: l.damage}
		if m := l.value; l.damage == nil {
			entries[i] = surveyOf(m.ClusterID).entry(m, c.fates[m.ClusterID])
		}
	}
	return entries
}

// Entry returns the state of a backup. It costs about as much as Entries.
func (c *Catalog) Entry(m *Manifest) Entry {
	h := c.history(m.ClusterID)
	if i := slices.IndexFunc(h.backups, func(own *Manifest) bool { return own.ID == m.ID }); i >= 0 {
		m = h.backups[i] // its time is corrected
	}
	return h.survey().entry(m, c.fates[m.ClusterID])
}

// Newest returns the state of each cluster's newest backup, and of the newest backup of all if its
// manifest is unreadable.
func (c *Catalog) Newest() (newest []Entry) {
	for _, cluster := range c.clusters() {
		h := c.history(cluster)
		newest = append(newest, h.survey().entry(h.backups[0], c.fates[cluster]))
	}
	if n := len(c.manifests); n > 0 && c.manifests[n-1].damage != nil {
		newest = append(newest, Entry{ID: idOf(c.manifests[n-1].Name), Problem: c.manifests[n-1].damage})
	}
	return newest
}

// CheckLatest returns why an entry of Newest cannot be restored with all changes that were recorded after it.
// That is either damage or a *GapError.
func (c *Catalog) CheckLatest(e Entry) error {
	if damage := joinDamage(e.Problem, e.ChangesProblem); damage != nil {
		return damage
	}
	h := c.history(e.Manifest.ClusterID)
	if q := h.after(e.Manifest, Latest); !h.complete(q) {
		return &GapError{At: Latest, Before: q.until}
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
			w.from(m)
			for _, p := range append(m.packs(), packsOf(w.steps)...) {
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
