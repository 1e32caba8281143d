package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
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
func Prune(ctx context.Context, in Storage, keep Keep, dry bool) (*Pruned, error) {
	return PruneAt(ctx, in, keep, dry, time.Now())
}

// PruneAt is Prune on a machine whose clock shows now. That clock alone makes nothing old (BS9).
func PruneAt(ctx context.Context, in Storage, keep Keep, dry bool, now time.Time) (*Pruned, error) {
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
	for _, m := range c.manifests {
		sweep.known = append(sweep.known, idOf(m.Name))
	}
	// Packs go last, so that nothing refers to a removed one after an interruption or a failed delete.
	plan.Backups = slices.DeleteFunc(plan.Backups, func(m *Manifest) bool { return !sweep.removeBackup(ctx, m) })
	plan.Segments = removeEach(ctx, sweep.step("removing change segments"), plan.Segments, sweep.removeSegment)
	var indexes map[uint32][]Pack
	if plan.usesSlots {
		indexes = indexesBySlot(c.indexesExcept(plan.Backups))
	}
	orphans := plan.orphans(c)
	if !dry && !keep.FreeNow && (len(orphans) > 0 || plan.usesSlots) {
		sweep.now = minTime(now, c.storeTime(ctx, began).Add(storeApart))
	}
	plan.Packs, err = sweep.removePacks(ctx, orphans, indexes)
	plan.Space = sweep.space
	return plan, errors.Join(sweep.err(), err)
}

// storeTime returns a time that the store's clock had reached when the catalog was read, which was after
// began. Without the permission or the space to write, that is the time of its newest backup or segment.
func (c *Catalog) storeTime(ctx context.Context, began time.Time) (reached time.Time) {
	const name = stampPrefix + "prune"
	if c.from.Put(ctx, name, nil) == nil {
		stamps, _ := c.from.List(ctx, stampPrefix) // after an error, packs only stay longer
		_ = c.from.Delete(ctx, name)               // the next call replaces it
		if i := slices.IndexFunc(stamps, func(o Object) bool { return o.Name == name }); i >= 0 {
			return stamps[i].Modified.Add(-time.Since(began))
		}
	}
	for _, m := range c.manifests {
		reached = maxTime(reached, m.Modified)
	}
	for _, s := range c.segments {
		reached = maxTime(reached, s.Modified)
	}
	return reached
}

// newestTime returns the latest time that any cluster has recorded, so that the backups of one that has
// been replaced still age.
func (c *Catalog) newestTime() (newest time.Time) {
	for _, cluster := range c.clusters() {
		h := c.history(cluster)
		newest = maxTime(newest, maxTime(h.backups[0].Time, cmp.Or(h.lastSegment(), &Segment{}).Until))
	}
	return newest
}

// planPrune decides which backups and segments to remove. now must be from before the location was read.
func planPrune(ctx context.Context, c *Catalog, keep Keep, now time.Time) (*Pruned, error) {
	if len(c.manifests) == 0 {
		return nil, ErrNone
	}
	for _, m := range c.manifests {
		if m.damage != nil { // the packs that it needs are unknown
			return nil, m.damage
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
	now = minTime(now, c.newestTime())
	for _, cluster := range c.clusters() {
		h := c.history(cluster)
		gone, err := checkedSurplus(ctx, c, h, keep, now)
		if err != nil {
			return nil, err
		}
		left := h.without(gone)
		plan.Backups = append(plan.Backups, gone...)
		plan.Segments = append(plan.Segments, except(h.segments, left.segments)...)
		before, after := h.survey(), left.survey()
		plan.Lost[cluster] = subtract(before.intervals(), after.intervals())
		for _, m := range except(left.backups, after.restorable) {
			plan.Unrestorable = append(plan.Unrestorable, before.entry(m, c.fates[cluster]))
		}
	}
	if len(plan.Unrestorable) == len(c.manifests) {
		return nil, fmt.Errorf("no backup is restorable: %w", plan.Unrestorable[0].Problem)
	}
	slices.SortStableFunc(plan.Backups, func(a, b *Manifest) int { return b.Time.Compare(a.Time) })
	return plan, nil
}

// indexesExcept returns the indexes of all backups but some. No manifest may be damaged.
func (c *Catalog) indexesExcept(some []*Manifest) (indexes []Pack) {
	excluded := setOf(some)
	for _, m := range c.manifests {
		if m.value.indexed() && !excluded[m.value] {
			indexes = append(indexes, m.value.packs()...)
		}
	}
	return indexes
}

// checkedSurplus returns the backups to remove. A listing does not reveal corruption, so it first
// reads the newest restorable backup, which replaces them. It skips the packs that they all share:
// if one of those is corrupt, keeping them would not help.
func checkedSurplus(ctx context.Context, c *Catalog, h *history, keep Keep, now time.Time) ([]*Manifest, error) {
	for {
		restorable := h.restorable()
		gone := keep.surplus(h.backups, restorable, now)
		if len(gone) == 0 || keep.NoRead {
			return gone, nil
		}
		shared := make(map[string]int)
		for _, m := range gone {
			for _, p := range m.packs() {
				shared[p.SHA256]++
			}
		}
		packs := slices.DeleteFunc(restorable[0].packs(), func(p Pack) bool { return shared[p.SHA256] == len(gone) })
		if err := c.Read(ctx, packs, func(int) {}); err != nil || h.problem(restorable[0]) == nil {
			return gone, err
		}
	}
}

// without returns the history that remains when some backups are removed. Each remaining backup
// keeps the segments up to the next restorable one.
func (h *history) without(gone []*Manifest) *history {
	restorable := setOf(h.restorable())
	if len(restorable) == 0 {
		return h
	}
	left := &history{backups: except(h.backups, gone), packs: h.packs}
	kept := setOf(left.backups)
	needed := &neededSegments{segments: map[*Segment]bool{h.lastSegment(): true}, stretches: make(map[*stretch]bool)}
	var next *Manifest
	var toNext *walker
	for _, m := range h.backups {
		if kept[m] && len(h.segments) > 0 {
			n := need{m: m, at: m.position()}
			if next != nil {
				// While a recording catches up, some shards pass the next backup long before the others reach it.
				n.next, n.last = next.position(), toNext.from(m).last
			}
			needed.add(h.stretches(), n)
		}
		if restorable[m] {
			next, toNext = m, h.walker(m.Time, h.usable)
		}
	}
	left.segments = slices.DeleteFunc(slices.Clone(h.segments), func(s *Segment) bool { return !needed.segments[s] })
	return left
}

// need describes the segments that lead from a backup to the next restorable one.
type need struct {
	m    *Manifest
	at   position // of m
	next position // nil if there is no such backup
	last string   // the segment with which the chain of m reaches its time
}

func (n need) includes(s *Segment) bool {
	return !s.before(n.m) && (n.next == nil || s.ID <= n.last || positionOf(s.From).within(n.next))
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
func (p *Pruned) orphans(c *Catalog) map[string]Object {
	orphans, backups, segments := maps.Clone(c.packs.listed), setOf(p.Backups), setOf(p.Segments)
	keep := func(packs []Pack) {
		for _, pack := range packs {
			delete(orphans, pack.name())
		}
	}
	for _, m := range c.manifests {
		if !backups[m.value] {
			keep(m.value.packs())
		}
	}
	var unreadable []Object
	for _, s := range c.segments {
		if s.damage != nil {
			unreadable = append(unreadable, s.Object)
		} else if !segments[s.value] {
			keep(s.value.Packs)
		}
	}
	sparePacksOf(unreadable, orphans)
	return orphans
}

// sparePacksOf takes the packs that some unreadable segments may refer to out of orphans.
func sparePacksOf(unreadable []Object, orphans map[string]Object) {
	var times []time.Time
	for _, segment := range unreadable {
		times = append(times, written(idOf(segment.Name)), segment.Modified)
	}
	slices.SortFunc(times, time.Time.Compare)
	maps.DeleteFunc(orphans, func(_ string, pack Object) bool {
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

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, v := range list {
		set[v] = true
	}
	return set
}

// except returns the elements of all that are not in some.
func except[T comparable](all, some []T) []T {
	set := setOf(some)
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return set[v] })
}
