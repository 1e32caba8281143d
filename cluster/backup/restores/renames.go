package restores

import (
	"cmp"
	"math"
	"slices"
	"sort"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// The change of a renamed collection has no elements, but names its source. A restore therefore gives each
// record and change the name that it has in the end, before it selects any keys. The rest of the restore then
// sees a history without renames (BK3).

// A flush has no keys either. It ends the periods of its database and slot, so nothing before it survives.

// period is the versions of a key in [from, to). The records of the backup have the version 0.
type period struct {
	key      string
	from, to uint64
}

// lineage is the periods that lead to the current value of a key, in order. The last one is open.
type lineage struct {
	periods []period
	bytes   int
}

// continueAs returns the lineage after a rename to a key.
func (l lineage) continueAs(key string, version uint64) lineage {
	if n := len(l.periods); n > 0 {
		l.periods[n-1].to = version
	}
	return lineage{append(l.periods, period{key, version, math.MaxUint64}), l.bytes + len(key) + 2*IndexEntryBytes}
}

// renameTracker follows the renames in some slots. Like a changeIndex, it drops the upper half of them when it
// outgrows its limit.
type renameTracker struct {
	slots        shardmap.Arc
	lineages     map[string]lineage // of the keys that a rename has touched
	bytes, limit int
	flushed      flushes

	// The renames of one version take effect at once, since a transaction can swap two keys.
	version uint64
	pending []rename
}

type rename struct{ from, to string }

func newRenameTracker(slots shardmap.Arc, limit int) *renameTracker {
	return &renameTracker{slots: slots, lineages: make(map[string]lineage), flushed: make(flushes), limit: limit}
}

// cutRename returns the source of a change that is a rename, and the value of any change.
func cutRename(c *kvv1.Change) (source, value []byte) {
	if c.GetKind() != kvv1.ChangeKind_CHANGE_KIND_COLLECTION {
		return nil, c.GetValue()
	}
	return collection.CutRename(c.GetValue())
}

func (t *renameTracker) add(version uint64, c *kvv1.Change) {
	if c.GetKind() == kvv1.ChangeKind_CHANGE_KIND_FLUSH {
		t.applyPending()
		t.flushed[placeOf(c.GetKey())] = version
		return
	}
	source, _ := cutRename(c)
	if source == nil {
		return
	}
	if version != t.version {
		t.applyPending()
		t.version = version
	}
	if t.slots.Contains(shardmap.SlotOf(source)) {
		t.pending = append(t.pending, rename{string(source), string(c.GetKey())})
	}
}

func (t *renameTracker) applyPending() {
	moved := make([]lineage, len(t.pending))
	for i, r := range t.pending {
		moved[i] = t.lineageOf(r.from).continueAs(r.to, t.version)
		t.set(r.from, lineage{}.continueAs(r.from, t.version))
	}
	for i, r := range t.pending {
		t.set(r.to, moved[i])
	}
	t.pending = t.pending[:0]
	for t.bytes > t.limit && t.slots.Len() > 1 {
		t.halve()
	}
}

// lineageOf returns the periods of a key that no flush has ended.
func (t *renameTracker) lineageOf(key string) lineage {
	l, known := t.lineages[key]
	flushed := t.flushed.last([]byte(key))
	if !known || l.periods[len(l.periods)-1].from < flushed {
		return lineage{}.continueAs(key, flushed)
	}
	return l
}

func (t *renameTracker) set(key string, l lineage) {
	t.bytes += l.bytes - t.lineages[key].bytes
	t.lineages[key] = l
}

func (t *renameTracker) halve() {
	t.slots.To -= shardmap.Slot(t.slots.Len() / 2)
	for key, l := range t.lineages {
		if !t.slots.Contains(shardmap.SlotOf([]byte(key))) {
			delete(t.lineages, key)
			t.bytes -= l.bytes
		}
	}
}

// finish returns the result, and the slots that it covers.
func (t *renameTracker) finish() (finalNames, shardmap.Arc) {
	t.applyPending()
	names := make(map[string][]period, len(t.lineages))
	for final := range t.lineages {
		for _, p := range t.lineageOf(final).periods {
			names[p.key] = append(names[p.key], period{final, p.from, p.to})
		}
	}
	for _, periods := range names {
		slices.SortFunc(periods, func(a, b period) int { return cmp.Compare(a.from, b.from) })
	}
	return finalNames{names, t.flushed}, t.slots
}

// place is what a flush empties.
type place struct {
	db   database.Number
	slot shardmap.Slot
}

func placeOf(key []byte) place {
	db, _ := database.Split(key)
	return place{db, shardmap.SlotOf(key)}
}

// flushes has the version of the last flush of each place.
type flushes map[place]uint64

func (f flushes) last(key []byte) uint64 {
	if len(f) == 0 {
		return 0
	}
	return f[placeOf(key)]
}

// finalNames says what has become of each version of a key.
type finalNames struct {
	// periods has those of each key that a rename has touched, in order and under their final names.
	periods map[string][]period
	flushed flushes
}

// of returns the final name of a version of a key, or false if a rename or a flush has removed it.
func (n finalNames) of(key []byte, version uint64) (final []byte, survives bool) {
	periods, renamed := n.periods[string(key)]
	if !renamed {
		return key, version >= n.flushed.last(key)
	}
	p := periods[sort.Search(len(periods)-1, func(i int) bool { return version < periods[i].to })]
	return []byte(p.key), p.from <= version
}

// relabel returns a function that passes the surviving changes on to visit, under their final names,
// and the keys of the others to removed.
func (n finalNames) relabel(visit func(number int64, c *kvv1.Change), removed func(key []byte)) changeFunc {
	return func(number int64, version uint64, c *kvv1.Change) {
		final, survives := n.of(c.GetKey(), version)
		switch {
		case c.GetKind() == kvv1.ChangeKind_CHANGE_KIND_FLUSH:
		case !survives:
			removed(c.GetKey())
		default:
			_, c.Value = cutRename(c)
			c.Key = final
			visit(number, c)
		}
	}
}
