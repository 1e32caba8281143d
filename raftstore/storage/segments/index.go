package segments

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"sort"
)

// slot is where a change is in its segment. A seal stores it as two 32-bit numbers.
type slot struct{ offset, length uint32 }

const slotBytes = 8

// extent is a run of consecutive entries of one group in one segment.
type extent struct {
	first, end uint64
	segment    uint64
	bytes      uint64 // that its entries take; an estimate once some have been deleted

	slots []slot // until the segment is sealed
	table uint64 // afterwards: the offset of the first entry's slot in the seal
}

func (e *extent) count() uint64 { return e.end - e.first }

// part returns the entries from first to end, which must lie within e.
func (e *extent) part(first, end uint64) extent {
	p := extent{first: first, end: end, segment: e.segment}
	p.bytes = e.bytes * p.count() / e.count()
	if e.slots != nil {
		p.slots = slices.Clip(e.slots[first-e.first : end-e.first])
	} else {
		p.table = e.table + (first-e.first)*slotBytes
	}
	return p
}

// change describes a sealed extent for a checkpoint.
func (e *extent) change(group uint64) Change {
	body := binary.AppendUvarint(nil, e.segment)
	body = binary.AppendUvarint(body, e.table)
	body = binary.AppendUvarint(body, e.bytes)
	return Change{Kind: placeExtent, Group: group, Index: e.first, End: e.end, Body: body}
}

// index is what the changes so far amount to. Writes and the replay at a start both build it with
// apply, so that they cannot disagree.
type index struct {
	records map[string][]byte
	groups  map[uint64][]extent // in the order of their entries, and never empty
}

func newIndex() index {
	return index{records: make(map[string][]byte), groups: make(map[uint64][]extent)}
}

// apply adds a change that is stored at a slot of a segment. It returns false if it does not
// understand the change.
func (x *index) apply(c *Change, segment uint64, at slot) bool {
	switch c.Kind {
	case PutEntry:
		x.put(c.Group, c.Index, segment, at)
	case DeleteEntries:
		x.delete(c.Group, c.Index, c.End)
	case SetRecord:
		x.records[string(c.Head)] = bytes.Clone(c.Body)
	case DeleteRecord:
		delete(x.records, string(c.Head))
	case placeExtent:
		e := extent{first: c.Index, end: c.End}
		if _, ok := cutNumbers(c.Body, &e.segment, &e.table, &e.bytes); !ok || e.first >= e.end {
			return false
		}
		x.groups[c.Group] = append(x.groups[c.Group], e)
	default:
		return false
	}
	return true
}

// search returns the position of the first extent that ends after an index.
func search(extents []extent, index uint64) int {
	return sort.Search(len(extents), func(i int) bool { return extents[i].end > index })
}

// find returns the extent that has an entry, or nil. It is valid until the index changes.
func (x *index) find(group, index uint64) *extent {
	extents := x.groups[group]
	if i := search(extents, index); i < len(extents) && extents[i].first <= index {
		return &extents[i]
	}
	return nil
}

func (x *index) put(group, index, segment uint64, at slot) {
	x.delete(group, index, index+1)
	extents := x.groups[group]
	i := search(extents, index)
	if i == 0 || extents[i-1].end != index || extents[i-1].segment != segment {
		extents = slices.Insert(extents, i, extent{first: index, end: index, segment: segment})
		x.groups[group] = extents
		i++
	}
	e := &extents[i-1]
	e.end++
	e.bytes += uint64(at.length) + slotBytes
	e.slots = append(e.slots, at)
}

func (x *index) delete(group, first, end uint64) {
	extents := x.groups[group]
	from := search(extents, first)
	to := from
	for to < len(extents) && extents[to].first < end {
		to++
	}
	if from == to || first >= end {
		return
	}
	var kept []extent
	if e := &extents[from]; e.first < first {
		kept = append(kept, e.part(e.first, first))
	}
	if e := &extents[to-1]; e.end > end {
		kept = append(kept, e.part(end, e.end))
	}
	x.groups[group] = slices.Replace(extents, from, to, kept...)
	if len(x.groups[group]) == 0 {
		delete(x.groups, group)
	}
}

// extents yields all extents with their groups, in order.
func (x *index) extents() iter.Seq2[uint64, *extent] {
	return func(yield func(uint64, *extent) bool) {
		for _, group := range slices.Sorted(maps.Keys(x.groups)) {
			for i := range x.groups[group] {
				if !yield(group, &x.groups[group][i]) {
					return
				}
			}
		}
	}
}

// liveBytes returns how many bytes of entries each segment has. It omits the segments without entries.
func (x *index) liveBytes() map[uint64]int64 {
	live := make(map[uint64]int64)
	for _, e := range x.extents() {
		live[e.segment] += int64(e.bytes)
	}
	return live
}

// checkpoint returns the changes that rebuild the index. All extents must be sealed.
func (x *index) checkpoint() []Change {
	var changes []Change
	for _, key := range slices.Sorted(maps.Keys(x.records)) {
		changes = append(changes, Change{Kind: SetRecord, Head: []byte(key), Body: x.records[key]})
	}
	for group, e := range x.extents() {
		changes = append(changes, e.change(group))
	}
	return changes
}
