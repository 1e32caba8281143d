package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Pruned is what Prune removed, or would remove.
type Pruned struct {
	Backups  []*Manifest // newest first
	Segments []*Segment
	Packs    []string // object names, except those in slot directories, which can be too many
	Space
	// Lost has, by cluster, the ranges of time that were restorable and no longer are.
	Lost map[string][]Interval
	// Unrestorable are the remaining backups that cannot be restored.
	Unrestorable []Entry

	usesSlots bool // the location may have slot directories
}

// Prune removes the backups that keep does not select, their changes, and unreferenced packs. With
// dry it only reports them. It removes nothing from a location without a restorable backup; if
// there is no backup at all, the error is ErrNone. If some deletes fail, it returns both a result and an error.
func Prune(ctx context.Context, in locations.Storage, keep Keep, dry bool) (*Pruned, error) {
	return PruneAt(ctx, in, keep, dry, time.Now())
}

// PruneAt is Prune on a machine whose clock shows now. That clock alone makes nothing old (BS9).
func PruneAt(ctx context.Context, in locations.Storage, keep Keep, dry bool, now time.Time) (*Pruned, error) {
	sweep, began := newSweeper(in, now), time.Now()
	sweep.dry, sweep.freeNow = dry, keep.FreeNow
	var plan *Pruned
	c, err := OpenCatalog(ctx, in)
	if err == nil {
		plan, err = planPrune(ctx, c, keep, sweep.now)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was removed: %w", err)
	}
	for _, m := range c.Manifests {
		sweep.known = append(sweep.known, IDOf(m.Name))
	}
	// Packs go last, so that nothing refers to a removed one after an interruption or a failed delete.
	plan.Backups = slices.DeleteFunc(plan.Backups, func(m *Manifest) bool { return !sweep.removeBackup(ctx, m) })
	plan.Segments = removeEach(ctx, sweep.step("removing change segments"), plan.Segments, sweep.removeSegment)
	var indexes map[uint32][]Pack
	if plan.usesSlots {
		indexes = IndexesBySlot(c.indexesExcept(plan.Backups))
	}
	orphans := plan.orphans(c)
	if !dry && !keep.FreeNow && (len(orphans) > 0 || plan.usesSlots) {
		sweep.now = MinTime(now, c.storeTime(ctx, began).Add(storeApart))
	}
	plan.Packs, err = sweep.removePacks(ctx, orphans, indexes)
	plan.Space = sweep.space
	return plan, errors.Join(sweep.err(), err)
}

// storeTime returns a time that the store's clock had reached when the catalog was read, which was after
// began. Without the permission or the space to write, that is the time of its newest backup or segment.
func (c *Catalog) storeTime(ctx context.Context, began time.Time) (reached time.Time) {
	const name = stampPrefix + "prune"
	if c.From.Put(ctx, name, nil) == nil {
		stamps, _ := c.From.List(ctx, stampPrefix) // after an error, packs only stay longer
		_ = c.From.Delete(ctx, name)               // the next call replaces it
		if i := slices.IndexFunc(stamps, func(o locations.Object) bool { return o.Name == name }); i >= 0 {
			return stamps[i].Modified.Add(-time.Since(began))
		}
	}
	for _, m := range c.Manifests {
		reached = MaxTime(reached, m.Modified)
	}
	for _, s := range c.Segments {
		reached = MaxTime(reached, s.Modified)
	}
	return reached
}

// newestTime returns the latest time that any cluster has recorded, so that the backups of one that has
// been replaced still age.
func (c *Catalog) newestTime() (newest time.Time) {
	for _, cluster := range c.Clusters() {
		h := c.History(cluster)
		newest = MaxTime(newest, MaxTime(h.Backups[0].Time, cmp.Or(h.LastSegment(), &Segment{}).Until))
	}
	return newest
}

// planPrune decides which backups and segments to remove. now must be from before the location was read.
func planPrune(ctx context.Context, c *Catalog, keep Keep, now time.Time) (*Pruned, error) {
	if len(c.Manifests) == 0 {
		return nil, ErrNone
	}
	for _, m := range c.Manifests {
		if m.Damage != nil { // the packs that it needs are unknown
			return nil, m.Damage
		}
	}
	slots, err := c.usesSlots(ctx)
	if err == nil {
		err = c.Inspect(ctx, c.indexesExcept(nil))
	}
	if err != nil {
		return nil, err
	}
	plan := &Pruned{Lost: make(map[string][]Interval), usesSlots: slots}
	now = MinTime(now, c.newestTime())
	for _, cluster := range c.Clusters() {
		h := c.History(cluster)
		gone, err := checkedSurplus(ctx, c, h, keep, now)
		if err != nil {
			return nil, err
		}
		left := h.Without(gone)
		plan.Backups = append(plan.Backups, gone...)
		plan.Segments = append(plan.Segments, Except(h.Segments, left.Segments)...)
		before, after := h.Survey(), left.Survey()
		plan.Lost[cluster] = subtract(before.intervals(), after.intervals())
		for _, m := range Except(left.Backups, after.Restorable) {
			plan.Unrestorable = append(plan.Unrestorable, before.entry(m, c.fates[cluster]))
		}
	}
	if len(plan.Unrestorable) == len(c.Manifests) {
		return nil, fmt.Errorf("no backup is restorable: %w", plan.Unrestorable[0].Problem)
	}
	slices.SortStableFunc(plan.Backups, func(a, b *Manifest) int { return b.Time.Compare(a.Time) })
	return plan, nil
}

// indexesExcept returns the indexes of all backups but some. No manifest may be damaged.
func (c *Catalog) indexesExcept(some []*Manifest) (indexes []Pack) {
	excluded := SetOf(some)
	for _, m := range c.Manifests {
		if m.Value.Indexed() && !excluded[m.Value] {
			indexes = append(indexes, m.Value.Packs()...)
		}
	}
	return indexes
}

// checkedSurplus returns the backups to remove. A listing does not reveal corruption, so it first
// reads the newest restorable backup, which replaces them. It skips the packs that they all share:
// if one of those is corrupt, keeping them would not help.
func checkedSurplus(ctx context.Context, c *Catalog, h *History, keep Keep, now time.Time) ([]*Manifest, error) {
	for {
		restorable := h.Restorable()
		gone := keep.Surplus(h.Backups, restorable, now)
		if len(gone) == 0 || keep.NoRead {
			return gone, nil
		}
		shared := make(map[string]int)
		for _, m := range gone {
			for _, p := range m.Packs() {
				shared[p.SHA256]++
			}
		}
		packs := slices.DeleteFunc(restorable[0].Packs(), func(p Pack) bool { return shared[p.SHA256] == len(gone) })
		if err := c.Read(ctx, packs, func(int) {}); err != nil || h.Problem(restorable[0]) == nil {
			return gone, err
		}
	}
}

// Without returns the history that remains when some backups are removed. Each remaining backup
// keeps the segments up to the next restorable one.
func (h *History) Without(gone []*Manifest) *History {
	restorable := SetOf(h.Restorable())
	if len(restorable) == 0 {
		return h
	}
	left := &History{Backups: Except(h.Backups, gone), Packs: h.Packs}
	kept := SetOf(left.Backups)
	needed := &neededSegments{segments: map[*Segment]bool{h.LastSegment(): true}, stretches: make(map[*stretch]bool)}
	var next *Manifest
	var toNext *walker
	for _, m := range h.Backups {
		if kept[m] && len(h.Segments) > 0 {
			n := need{m: m, at: m.Position()}
			if next != nil {
				// While a recording catches up, some shards pass the next backup long before the others reach it.
				n.next, n.last = next.Position(), toNext.From(m).Last
			}
			needed.add(h.stretches(), n)
		}
		if restorable[m] {
			next, toNext = m, h.Walker(m.Time, h.Usable)
		}
	}
	left.Segments = slices.DeleteFunc(slices.Clone(h.Segments), func(s *Segment) bool { return !needed.segments[s] })
	return left
}

// need describes the segments that lead from a backup to the next restorable one.
type need struct {
	m    *Manifest
	at   Position // of m
	next Position // nil if there is no such backup
	last string   // the segment with which the chain of m reaches its time
}

func (n need) includes(s *Segment) bool {
	return !s.Before(n.m) && (n.next == nil || s.ID <= n.last || PositionOf(s.From).Within(n.next))
}

// excludes reports true only if no segment of a stretch is included.
func (n need) excludes(x *stretch) bool {
	return x.before(n.m, n.at) || n.next != nil && x.segments[0].ID > n.last && x.beyond(n.next)
}

// neededSegments is the union of some needs.
type neededSegments struct {
	segments  map[*Segment]bool
	stretches map[*stretch]bool // all of their segments are needed
}

func (u *neededSegments) add(x *stretch, n need) {
	if u.stretches[x] || n.excludes(x) {
		return
	}
	if x.halves != nil {
		u.add(x.halves[0], n)
		u.add(x.halves[1], n)
		u.stretches[x] = u.stretches[x.halves[0]] && u.stretches[x.halves[1]]
		return
	}
	whole := true
	for _, s := range x.segments {
		u.segments[s] = u.segments[s] || n.includes(s)
		whole = whole && u.segments[s]
	}
	u.stretches[x] = whole
}

// orphans returns the packs that nothing refers to any more. It omits those written within an hour of an
// unreadable segment, which may belong to it.
func (p *Pruned) orphans(c *Catalog) map[string]locations.Object {
	orphans, backups, segments := maps.Clone(c.packs.listed), SetOf(p.Backups), SetOf(p.Segments)
	keep := func(packs []Pack) {
		for _, pack := range packs {
			delete(orphans, pack.Name())
		}
	}
	for _, m := range c.Manifests {
		if !backups[m.Value] {
			keep(m.Value.Packs())
		}
	}
	var unreadable []locations.Object
	for _, s := range c.Segments {
		if s.Damage != nil {
			unreadable = append(unreadable, s.Object)
		} else if !segments[s.Value] {
			keep(s.Value.Packs)
		}
	}
	sparePacksOf(unreadable, orphans)
	return orphans
}

// sparePacksOf takes the packs that some unreadable segments may refer to out of orphans.
func sparePacksOf(unreadable []locations.Object, orphans map[string]locations.Object) {
	var times []time.Time
	for _, segment := range unreadable {
		times = append(times, WrittenAt(IDOf(segment.Name)), segment.Modified)
	}
	slices.SortFunc(times, time.Time.Compare)
	maps.DeleteFunc(orphans, func(_ string, pack locations.Object) bool {
		i, _ := slices.BinarySearchFunc(times, pack.Modified, time.Time.Compare)
		nearest := times[max(0, i-1):min(i+1, len(times))]
		return slices.ContainsFunc(nearest, func(t time.Time) bool { return t.Sub(pack.Modified).Abs() < time.Hour })
	})
}

// subtract returns the parts of all that left does not cover. Both are in order, and each interval
// of left lies within one of all.
func subtract(all, left []Interval) (lost []Interval) {
	for _, in := range all {
		for ; len(left) > 0 && !left[0].From.After(in.To); left = left[1:] {
			lost = append(lost, Interval{in.From, left[0].From})
			in.From = left[0].To
		}
		lost = append(lost, in)
	}
	return slices.DeleteFunc(lost, func(in Interval) bool { return !in.From.Before(in.To) })
}

func SetOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, v := range list {
		set[v] = true
	}
	return set
}

// Except returns the elements of all that are not in some.
func Except[T comparable](all, some []T) []T {
	set := SetOf(some)
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return set[v] })
}
