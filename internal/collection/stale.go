package collection

import (
	"encoding/binary"
	"math"
)

// This file finishes large removals from sorted sets (docs/design/collections.md). A range deletion takes members out of the
// order, but their other records are scattered by digest. Such a record is stale: commands ignore it, and a
// purge deletes it later.

// One step of a purge ends with the record that reaches one of these sizes.
const (
	purgeRecords  = 4096
	purgeSuspects = 1024
	purgeBytes    = 4 << 20
	// It also stays within a sixteenth of the digests, to pass only so many of an earlier purge's tombstones.
	purgeSector = 1 << 60
)

// staleMembers is the content of sectionTrims, which exists while a record is stale.
type staleMembers struct {
	count uint64
	// Only records with scores from lowest to highest, as in ScoreValue, can be stale.
	lowest, highest uint64
	// cursor is the start of the digest at which the purge continues. It wraps around.
	cursor uint64
}

// NeedsPurge reports whether the collection has records for [Collection.Purge] to delete.
func (h Head) NeedsPurge() bool {
	return h.hasStale() || h.hasAbandonedLists() || h.namespaceNeedsPurge()
}

// PurgeCanWait reports whether those records are few, compared with the others.
func (h Head) PurgeCanWait() bool { return h.hasStale() && h.stale().count < uint64(h.Count)/8 }

func (h *Head) hasStale() bool { return h.sections[sectionTrims] != "" }

func (h *Head) stale() staleMembers {
	if !h.hasStale() {
		return staleMembers{}
	}
	d := decoder{rest: []byte(h.sections[sectionTrims])}
	return staleMembers{d.uvarint(math.MaxInt64), d.uvarint(math.MaxUint64), d.uvarint(math.MaxUint64), d.uvarint(math.MaxUint64)}
}

func (h *Head) setStale(m staleMembers) {
	var section []byte
	if m.count > 0 {
		for _, field := range [...]uint64{m.count, m.lowest, m.highest, m.cursor} {
			section = binary.AppendUvarint(section, field)
		}
	}
	h.sections[sectionTrims] = string(section)
}

// leadingBits returns the first eight bytes as a number. Missing ones count as zero.
func leadingBits(b []byte) uint64 {
	var padded [8]byte
	copy(padded[:], b)
	return binary.BigEndian.Uint64(padded[:])
}

func (m staleMembers) suspects(e Element) bool {
	return m.count > 0 && m.lowest <= leadingBits(e.Value) && leadingBits(e.Value) <= m.highest
}

// addStale notes that a span with n members was dropped from the order.
func (r *run) addStale(s span, n int64) {
	m := r.head.stale()
	if m.count == 0 {
		m.lowest = math.MaxUint64
	}
	m.count += uint64(n)
	m.lowest, m.highest = min(m.lowest, leadingBits(s.from[1:])), max(m.highest, leadingBits(s.to[1:]))
	r.head.setStale(m)
}

// isStale reports whether a member that was found by its digest is missing from the order. It may read, so
// the member must not alias the store.
func (r *run) isStale(e Element) bool {
	if r.err != nil || !r.head.stale().suspects(e) {
		return false
	}
	key := scoreRecord(e).Key
	if !r.whole().covers(key) {
		return true
	}
	return !r.hasRecord(key)
}

func (r *run) hasRecord(key []byte) bool {
	value, found, err := r.getRecord(key)
	r.fail(err)
	r.spendSteps(accessSteps, key, value)
	return found
}

// reuseStale is called before a new member is written, which replaces its stale record if it has one.
func (r *run) reuseStale(name []byte) {
	if m := r.head.stale(); m.count > 0 && r.err == nil && r.hasRecord(SortedSet.elementKey(name)) {
		m.count--
		r.head.setStale(m)
	}
}

// Purge deletes some stale records, and returns the cost. It changes the head, but no member, so the key
// keeps its version and there is no patch.
func (c *Collection) Purge() (Cost, error) {
	r := run{Collection: c}
	r.confine(r.purge)
	return r.cost, r.err
}

func (r *run) purge() {
	if r.head.Type == Namespace {
		r.purgeNamespace()
		return
	}
	if r.head.hasAbandonedLists() {
		r.sweepAbandoned()
		return
	}
	m := r.head.stale()
	suspects, next := r.findSuspects(m)
	for _, e := range suspects {
		if m.count > 0 && r.isStale(e) {
			r.store(Record{Key: SortedSet.elementKey(e.Name), Deleted: true})
			m.count--
		}
	}
	m.cursor = next
	r.head.setStale(m)
}

// findSuspects returns the members in the next step of the purge that may be stale, and the new cursor.
func (r *run) findSuspects(m staleMembers) (suspects []Element, next uint64) {
	last := m.cursor | (purgeSector - 1)
	next = last + 1
	passed, size := 0, 0
	r.fail(r.walkRecords(digestKey(m.cursor), prefixEnd(digestKey(last)), false, func(rec Record) bool {
		full := passed >= purgeRecords || len(suspects) >= purgeSuspects || size >= purgeBytes
		if at := leadingBits(rec.Key[1:]); full && at != m.cursor {
			next = at
			return false
		}
		passed, size = passed+1, size+len(rec.Value)
		if e, ok := r.decode(rec.Key, rec.Value); ok && m.suspects(e) {
			suspects = append(suspects, r.copyToRemove(e))
		}
		return r.spendSteps(1, rec.Key, rec.Value)
	}))
	return suspects, next
}
