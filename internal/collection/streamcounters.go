package collection

import (
	"encoding/binary"
	"math"
	"slices"
)

// streamCounters is the section of a stream's head that consumer groups and XINFO need. A stream without
// the section is one from which nothing has been removed.
type streamCounters struct {
	removed    int64    // entries, so that XADD has nothing to count
	maxDeleted StreamID // by XDEL
	groups     int64
	lastSerial int64 // of a consumer
	abandoned  int64 // pending lists of deleted consumers that are still stored
}

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

func (id StreamID) appendTo(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, id.Millis), id.Sequence)
}

func (d *decoder) number() int64 { return int64(d.uvarint(math.MaxUint64)) }

func (d *decoder) streamID() StreamID {
	return StreamID{d.uvarint(math.MaxUint64), d.uvarint(math.MaxUint64)}
}

// requireDecoded fails the command unless a stored value was well-formed.
func (r *run) requireDecoded(d *decoder) {
	if !d.done() {
		r.fail(ErrInconsistent)
	}
}

// saturatingSum adds counters, which clients can set to any value that is not negative.
func saturatingSum(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

func (h *Head) counters() (c streamCounters, valid bool) {
	d := decoder{rest: []byte(h.sections[sectionGroups])}
	if d.more() {
		c = streamCounters{maxDeleted: d.streamID(), removed: d.number(), groups: d.number(), lastSerial: d.number(), abandoned: d.number()}
	}
	return c, d.done()
}

func (r *run) counters() streamCounters {
	c, valid := r.head.counters()
	if !valid {
		r.fail(ErrInconsistent)
	}
	return c
}

func (r *run) updateCounters(update func(*streamCounters)) {
	c := r.counters()
	update(&c)
	r.head.sections[sectionGroups] = string(appendNumbers(c.maxDeleted.appendTo(nil), c.removed, c.groups, c.lastSerial, c.abandoned))
}

func (r *run) setRemovals(removed int64, maxDeleted StreamID) {
	if r.note(Metadata{Kind: MetaRemovals, Count: removed, ID: maxDeleted}.Element()) {
		r.updateCounters(func(c *streamCounters) { c.removed, c.maxDeleted = removed, maxDeleted })
	}
}

// countRemovals follows a trim, or an XDEL with the highest ID that it has deleted.
func (r *run) countRemovals(n int64, deleted StreamID) {
	if n > 0 && r.rules >= Rules5 {
		c := r.counters()
		r.setRemovals(saturatingSum(c.removed, n), later(c.maxDeleted, deleted))
	}
}

func later(a, b StreamID) StreamID {
	if a.After(b) {
		return a
	}
	return b
}

func (r *run) firstID() StreamID {
	if r.head.Count == 0 {
		return StreamID{}
	}
	return StreamIDOf([]byte(r.head.low))
}

// entriesAfter returns the span of the entries with higher IDs.
func (r *run) entriesAfter(id StreamID) span {
	if !r.head.LastID().After(id) {
		return span{}
	}
	s, _ := r.narrow(span{id.next().key(), allElements.to})
	return s
}

func (r *run) hasEntryAfter(id StreamID) bool {
	return len(r.collect(r.entriesAfter(id), false, 0, 1, r.keepName)) > 0
}

func (r *run) setLastID(id StreamID) {
	if r.note(Metadata{Kind: MetaLastID, ID: id}.Element()) {
		r.head.high = string(id.Name())
	}
}

func xsetid(r *run, args [][]byte) Reply {
	id, added := r.streamID(args[0], 0), int64(UnknownCount)
	var maxDeleted StreamID
	for option := range slices.Chunk(args[1:], 2) {
		switch {
		case len(option) == 2 && is(option[0], "entriesadded"):
			added = r.integer(option[1])
			r.require(added >= 0, "ERR entries_added must be positive")
		case len(option) == 2 && is(option[0], "maxdeletedid"):
			maxDeleted = r.streamID(option[1], 0)
			r.require(!maxDeleted.After(id), "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
		default:
			r.fail(errSyntax)
		}
	}
	r.require(r.exists(), errNoStream)
	r.require(!r.hasEntryAfter(id), "ERR The ID specified in XSETID is smaller than the target stream top item")
	c := r.counters()
	if added != UnknownCount {
		c.removed = added - r.head.Count
		r.require(c.removed >= 0, "ERR The entries_added specified in XSETID is smaller than the target stream length")
	}
	if maxDeleted != (StreamID{}) {
		c.maxDeleted = maxDeleted
	}
	r.setLastID(id)
	r.setRemovals(c.removed, c.maxDeleted)
	return statusOK
}

// UnknownCount stands for the number of entries that a group has read, if the counters cannot tell it.
const UnknownCount = -1

// numbering relates IDs to the number of entries that were added up to them, without reading any. It knows
// the answer in the same cases as Redis, whose clients expect a null lag in the others.
type numbering struct {
	added, length int64
	first, last   StreamID
	lastGap       StreamID // the highest deleted ID if that follows the first entry, and otherwise zero
}

func (r *run) numbering() numbering {
	c := r.counters()
	n := numbering{added: saturatingSum(c.removed, r.head.Count), length: r.head.Count, first: r.firstID(), last: r.head.LastID()}
	if n.length > 0 && !n.first.After(c.maxDeleted) {
		n.lastGap = c.maxDeleted
	}
	return n
}

func (n numbering) gaplessFrom(id StreamID) bool {
	return n.lastGap == StreamID{} || id.After(n.lastGap)
}

// addedUpTo may return UnknownCount.
func (n numbering) addedUpTo(id StreamID) int64 {
	switch {
	case n.added == 0, id == n.last, n.length == 0 && n.last.After(id):
		return n.added
	case id.After(n.first), !n.gaplessFrom(n.first):
		return UnknownCount
	case id == n.first:
		return n.added - n.length + 1
	}
	return n.added - n.length
}

// advance returns how many entries a group has read once it gets the one with an ID.
func (n numbering) advance(read int64, id StreamID) int64 {
	if read == UnknownCount || !n.gaplessFrom(id) {
		return n.addedUpTo(id)
	}
	return saturatingSum(read, 1)
}

// lag returns how many entries a group has yet to read, or null.
func (n numbering) lag(g *group) Reply {
	read := g.read
	if read == UnknownCount || n.added == 0 || !n.gaplessFrom(g.delivered) {
		read = n.addedUpTo(g.delivered)
	}
	if read == UnknownCount {
		return null
	}
	return integer(n.added - read)
}
