package scan

import (
	"bytes"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// A scan reads the row cache for all of its keys, but counts hits for only so many and adds only so many
// rows. A long scan would otherwise displace the rows of other reads. One that is repeated still fills the cache.
const maxRowHits, maxRowsAdded = 128, 128

// A prefetch ends after so many keys, or so many entries including those of other slots.
const prefetchKeys, prefetchEntries = 32, 512

// indexWalk walks the node's index and looks up the data of the keys in the indexed parts.
type indexWalk struct {
	spec  *Spec
	probe *probe
	at    NodeCursors
	open  bool // the index cursor is at the entry that was looked at last
	over  bool
	last  []byte // aliases the index cursor's key
	found Item   // without the key; its value is a copy, because a merge may share the data cursor

	prefetched uint64 // the lookup up to which keys were prefetched

	// For Scan.chooseWalk.
	slots            int    // of the whole scan
	foreign, lookups uint64 // entries of other slots, and of these
	misses           uint64 // the lookups that the row cache has not answered
	bytes            uint64 // of the keys and values found
}

func (w *indexWalk) done() bool  { return w.over }
func (w *indexWalk) key() []byte { return w.last }
func (w *indexWalk) held() int   { return cap(w.found.Value) }
func (w *indexWalk) narrowed()   { w.open = false }

func (w *indexWalk) item(i *Item, _ bool) error {
	*i = w.found
	return nil
}

// step looks at one entry.
func (w *indexWalk) step() (found bool, err error) {
	w.last = nil
	key, ok := w.nextKey()
	if !ok || !w.spec.span().has(key) {
		w.over = true
		return false, w.at.Index.Error()
	}
	w.probe.cost.Examined++
	w.last = key
	slot := shardmap.SlotOf(w.last)
	if !w.covers(slot) {
		w.foreign++
		return false, nil
	}
	// A listing with a separator skips most of the entries that follow.
	if w.at.Prefetch != nil && w.lookups >= w.prefetched && len(w.spec.Separator) == 0 && !w.prefetch() {
		return false, w.at.Index.Error()
	}
	return w.lookUp(slot)
}

func (w *indexWalk) covers(slot shardmap.Slot) bool {
	part := w.probe.parts.find(slot)
	return part != nil && part.Indexed
}

// prefetch has the data of the current entry and the next ones read. It reports whether the cursor is
// back at the current entry, which only a read error prevents.
func (w *indexWalk) prefetch() bool {
	current, key, ok := bytes.Clone(w.at.Index.Key()), w.last, true
	w.last = bytes.Clone(key)
	end := w.lookups + prefetchKeys
	if w.spec.Limit > w.lookups {
		end = min(end, w.spec.Limit)
	}
	var keys [][]byte
	for n := 0; ok && w.spec.span().has(key) && w.prefetched < end && n < prefetchEntries; n++ {
		if slot := shardmap.SlotOf(key); w.covers(slot) {
			w.prefetched++
			if !w.isCached(slot) {
				keys = append(keys, state.DataKey(nil, slot, w.at.Index.Key()))
			}
		}
		key, ok = w.nextKey()
	}
	w.at.Prefetch(keys)
	w.probe.cost.Seeks++
	return w.at.Index.SeekGE(current)
}

// isCached reports whether the row cache has the current entry.
func (w *indexWalk) isCached(slot shardmap.Slot) (known bool) {
	if w.at.Rows != nil {
		_, known = w.at.Rows.Get(slot, w.at.Index.Key(), nil, false, false)
	}
	return known
}

// nextKey moves to the next entry of the scan's database.
func (w *indexWalk) nextKey() (key []byte, ok bool) {
	if ok = w.move(); ok && w.probe.inGap(w.at.Index.Key()) {
		ok = w.seek(w.probe.beyondGap(w.spec.Reverse), nil)
	}
	if !ok {
		return nil, false
	}
	return w.probe.db.Load(w.at.Index.Key())
}

func (w *indexWalk) move() bool {
	switch {
	case w.open && w.spec.Reverse:
		return w.at.Index.Prev()
	case w.open:
		return w.at.Index.Next()
	}
	w.open = true
	switch db := w.probe.db; {
	case !w.spec.Reverse:
		return w.seek(db.Prefix(w.spec.From), w.spec.From)
	case len(w.spec.To) > 0:
		return w.seek(db.Prefix(w.spec.To), w.spec.To)
	default:
		return w.seek(db.End(), nil)
	}
}

// seek continues at the stored key that consists of prefix and key.
func (w *indexWalk) seek(prefix string, key []byte) bool {
	w.probe.cost.Seeks++
	w.probe.buf = append(append(w.probe.buf[:0], prefix...), key...)
	if w.spec.Reverse {
		return w.at.Index.SeekLT(w.probe.buf)
	}
	return w.at.Index.SeekGE(w.probe.buf)
}

// lookUp reads the key of the current entry. The index may name keys that no longer exist.
func (w *indexWalk) lookUp(slot shardmap.Slot) (found bool, err error) {
	w.lookups++
	w.probe.cost.Seeks++
	key := w.at.Index.Key()
	if w.at.Rows != nil {
		if v, known := w.at.Rows.Get(slot, key, w.found.Value[:0], w.spec.wantsValues(), w.lookups <= maxRowHits); known {
			if w.probe.keyExpired(slot, key, &v) { // R8
				return false, nil
			}
			w.keep(&v)
			return true, nil
		}
	}
	w.misses++
	w.probe.buf = state.DataKey(w.probe.buf[:0], slot, key)
	if !w.at.Data.Find(w.probe.buf) {
		return false, w.at.Data.Error()
	}
	raw, err := w.at.Data.ValueAndErr()
	if err != nil {
		return false, err
	}
	v, err := state.DecodeValue(raw)
	if err != nil || w.probe.expired(&v) {
		return false, err
	}
	if w.at.Rows != nil && w.misses <= maxRowsAdded {
		w.at.Rows.Add(slot, key, v)
	}
	w.keep(&v)
	return true, nil
}

func (w *indexWalk) keep(v *state.Value) {
	w.bytes += uint64(len(w.last) + len(v.Data))
	w.found.Version, w.found.Expires, w.found.Ephemeral = v.Version, v.Expires, v.Ephemeral
	w.found.Collection, w.found.Value = v.Collection, w.found.Value[:0]
	if w.spec.wantsValues() || v.Collection {
		w.found.Value = append(w.found.Value, v.Data...)
	}
}
