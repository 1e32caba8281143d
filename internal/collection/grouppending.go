package collection

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// This file keeps the entries that a group has delivered and that are not acknowledged yet.

// pendingEntry is one of them. It outlives the deletion of its entry.
type pendingEntry struct {
	id         StreamID
	serial     int64 // of its consumer
	time       int64 // of the last delivery, as shard time in ms
	deliveries int64
	consumer   []byte
}

// pendingList describes the pending entries of a group or a consumer.
type pendingList struct {
	prefix []byte
	count  int64
	// Walks begin at low, after the tombstones of acknowledged entries (CO4). No ID above high was ever
	// in the list, so delivering a new entry looks nothing up.
	low, high StreamID
	loose     bool // the command has removed an entry
}

func (l *pendingList) appendTo(dst []byte) []byte {
	return l.high.appendTo(l.low.appendTo(appendNumbers(dst, l.count)))
}

func (l *pendingList) decode(d *decoder) {
	l.count, l.low, l.high = d.number(), d.streamID(), d.streamID()
}

func (l *pendingList) key(id StreamID) []byte { return slices.Concat(l.prefix, id.Name()) }

func pendingID(key []byte) StreamID { return StreamIDOf(key[len(key)-streamIDBytes:]) }

// spanOf returns the part of the list that belongs to a span of entries.
func (l *pendingList) spanOf(entries span) span {
	from := max(string(entries.from), string(l.low.key()))
	to := min(string(entries.to), string(successor(l.high.key())))
	if l.count == 0 || from >= to {
		return span{}
	}
	return span{slices.Concat(l.prefix, []byte(from[1:])), slices.Concat(l.prefix, []byte(to[1:]))}
}

func (l *pendingList) add(id StreamID) {
	if l.count == 0 || l.low.After(id) {
		l.low = id
	}
	l.count, l.high = l.count+1, later(l.high, id)
}

func (l *pendingList) subtract(r *run, n int64) {
	l.count, l.loose = l.count-n, true
	if l.count < 0 {
		r.fail(ErrInconsistent)
	}
}

// tighten raises the lower bound to the first record, even an abandoned one, so that it takes one step.
func (l *pendingList) tighten(r *run) {
	if !l.loose {
		return
	}
	r.walkGroupRecords(l.spanOf(allElements), false, func(key, _ []byte) bool {
		l.low = pendingID(key)
		return false
	})
}

func (r *run) decodePending(key, value []byte) pendingEntry {
	d := decoder{rest: value}
	p := pendingEntry{id: pendingID(key), serial: d.number(), time: d.number(), deliveries: d.number(), consumer: bytes.Clone(d.field())}
	r.requireDecoded(&d)
	return p
}

// idleSince returns the milliseconds since a time, which may be from another cluster's clock.
func (r *run) idleSince(time int64) int64 { return max(r.nowMillis()-time, 0) }

// storedPending also finds the entries of abandoned lists.
func (g *group) storedPending(id StreamID) (p pendingEntry, found bool) {
	if id.After(g.pending.high) {
		return p, false
	}
	key := g.pending.key(id)
	value, found := g.r.loadGroupRecord(key)
	if !found {
		return p, false
	}
	return g.r.decodePending(key, value), true
}

func (g *group) findPending(id StreamID) (pendingEntry, bool) {
	p, found := g.storedPending(id)
	return p, found && !g.isAbandoned(p)
}

// walkPending visits the part of a list that belongs to a span of entries, until visit returns false.
func (g *group) walkPending(l *pendingList, entries span, reverse bool, visit func(pendingEntry) bool) {
	left := l.count // only tombstones follow the last one
	g.r.walkGroupRecords(l.spanOf(entries), reverse, func(key, value []byte) bool {
		p := g.r.decodePending(key, value)
		if g.isAbandoned(p) {
			return true
		}
		left--
		return visit(p) && left > 0
	})
}

// firstPending returns at most limit pending entries. The caller bounds that.
func (g *group) firstPending(l *pendingList, entries span, limit int64) (first []pendingEntry) {
	g.walkPending(l, entries, false, func(p pendingEntry) bool {
		first = append(first, p)
		return int64(len(first)) < limit
	})
	return first
}

// assign makes an entry pending for a consumer, and for no other (CG1).
func (g *group) assign(c *consumer, id StreamID, time, deliveries int64) {
	old, stored := g.storedPending(id)
	if stored && old.serial != c.serial {
		g.unlist(old)
	}
	if !stored || old.serial != c.serial {
		g.pending.add(id)
		c.pending.add(id)
	}
	g.r.note(pendingEntry{id: id, time: time, deliveries: deliveries, consumer: c.name}.metadata(g).Element())
	value := appendField(appendNumbers(nil, c.serial, time, deliveries), c.name)
	g.r.store(Record{Key: g.pending.key(id), Value: value})
	g.r.store(Record{Key: c.pending.key(id), Value: value})
}

// acknowledge reports whether the entry was pending.
func (g *group) acknowledge(id StreamID) bool {
	p, found := g.findPending(id)
	if found {
		g.r.note(Metadata{Kind: MetaPending, Group: g.name, ID: id}.deletion())
		g.unlist(p)
	}
	return found
}

// unlist takes a stored entry out of both of its lists.
func (g *group) unlist(p pendingEntry) {
	g.erase(p.serial, p.id)
	if g.isAbandoned(p) {
		return
	}
	owner := g.findConsumer(p.consumer)
	if owner == nil {
		g.r.fail(ErrInconsistent)
		return
	}
	owner.pending.subtract(g.r, 1)
	g.pending.subtract(g.r, 1)
}

// erase deletes the two records of a pending entry, which only ever exist together.
func (g *group) erase(serial int64, id StreamID) {
	g.r.store(Record{Key: g.key(groupListPart, id.Name()), Deleted: true})
	g.r.store(Record{Key: g.key(consumerListsPart, append(serialName(serial), id.Name()...)), Deleted: true})
}

// abandon hides the pending entries of a deleted consumer until they are swept (CG2). No range deletion can
// remove them, because in the list of the group they lie among those of other consumers.
func (g *group) abandon(c *consumer) {
	g.r.store(Record{Key: append(keyIn(abandonedSpace, g.digest), serialName(c.serial)...), Value: c.pending.low.Name()})
	g.r.updateCounters(func(c *streamCounters) { c.abandoned++ })
}

func abandonedSerial(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1+digestBytes:])) }

func (g *group) loadAbandoned() {
	for _, rec := range g.r.groupRecords(withPrefix(keyIn(abandonedSpace, g.digest)), g.r.counters().abandoned) {
		g.abandoned = append(g.abandoned, abandonedSerial(rec.Key))
	}
}

func (g *group) isAbandoned(p pendingEntry) bool {
	_, found := slices.BinarySearch(g.abandoned, p.serial)
	return found
}

func (h *Head) hasAbandonedLists() bool {
	c, _ := h.counters()
	return c.abandoned > 0
}

// sweepAbandoned deletes a page of the first abandoned list. That changes no reply and no page.
func (r *run) sweepAbandoned() {
	lists := r.groupRecords(withPrefix([]byte{abandonedSpace}), 1)
	if len(lists) == 0 {
		r.fail(ErrInconsistent)
		return
	}
	list := lists[0]
	g, serial := group{r: r, digest: list.Key[1:][:digestBytes]}, abandonedSerial(list.Key)
	prefix := g.key(consumerListsPart, serialName(serial))
	records := r.groupRecords(span{slices.Concat(prefix, list.Value), prefixEnd(prefix)}, pageElements)
	for _, rec := range records {
		g.erase(serial, pendingID(rec.Key))
		list.Value = rec.Key[len(prefix):]
	}
	if len(records) < pageElements {
		list.Value, list.Deleted = nil, true
		r.updateCounters(func(c *streamCounters) { c.abandoned-- })
	}
	r.store(list)
}
