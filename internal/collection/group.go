package collection

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
)

// This file maps the consumer groups of a stream to records (docs/design/collections.md). G is the digest of a group's name.
//
//	4 | name                   a group
//	5 | G | 0 | name           a consumer, whose serial number is unique in the stream
//	5 | G | 1 | serial | ID    a pending entry, in the list of its consumer
//	5 | G | 2 | ID             the same value, in the list of the group
//	6 | G | serial             an abandoned list, and the ID from which it remains to be swept
const (
	groupSpace     = 4
	inGroupSpace   = 5
	abandonedSpace = 6

	consumersPart     = 0
	consumerListsPart = 1
	groupListPart     = 2

	// maxGroupNameBytes bounds the names of groups and consumers, which are part of keys.
	maxGroupNameBytes = 1024
	// maxInlinePending is how many pending entries are deleted one by one with their group or consumer.
	maxInlinePending = 256
)

// group is a consumer group during one command. Its methods note their changes in the patch at once, but the
// records of the group and its consumers are written only by save.
type group struct {
	r             *run
	name, digest  []byte
	delivered     StreamID // the last one
	read          int64    // entries, or UnknownCount
	consumerCount int64
	pending       pendingList

	consumers map[string]*consumer // those that the command has used
	abandoned []int64              // the serial numbers of its abandoned lists, in order
}

type consumer struct {
	name    []byte
	serial  int64
	seen    int64 // shard time in ms
	pending pendingList
}

func withPrefix(prefix []byte) span { return span{prefix, prefixEnd(prefix)} }

func serialName(serial int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(serial)) }

func (r *run) nowMillis() int64 { return int64(r.now / 1000) }

// loadGroupRecord returns a value, which is valid until the next read.
func (r *run) loadGroupRecord(key []byte) (value []byte, found bool) {
	if r.err != nil {
		return nil, false
	}
	value, found, err := r.getRecord(key)
	r.fail(err)
	return value, r.spendSteps(accessSteps, key, value) && found
}

// walkGroupRecords is walk for the records of this file.
func (r *run) walkGroupRecords(s span, reverse bool, visit func(key, value []byte) bool) {
	if s.empty() || !r.spendSteps(accessSteps, nil, nil) {
		return
	}
	r.fail(r.walkRecords(s.from, s.to, reverse, func(rec Record) bool {
		return r.spendSteps(1, rec.Key, rec.Value) && (rec.Deleted || visit(rec.Key, rec.Value))
	}))
}

// groupRecords returns copies of the first records of a span.
func (r *run) groupRecords(s span, limit int64) (records []Record) {
	if limit <= 0 {
		return nil
	}
	r.walkGroupRecords(s, false, func(key, value []byte) bool {
		e := r.keep(Element{Name: key, Value: value})
		records = append(records, Record{Key: e.Name, Value: e.Value})
		return int64(len(records)) < limit
	})
	return records
}

// hasGroupRecords reports whether the collection may have records in the spaces of this file.
func (h *Head) hasGroupRecords() bool {
	c, valid := h.counters()
	return !valid || c.groups > 0 || c.abandoned > 0
}

func (g *group) key(part byte, rest []byte) []byte {
	return slices.Concat([]byte{inGroupSpace}, g.digest, []byte{part}, rest)
}

func (r *run) newGroup(name []byte) *group {
	g := &group{r: r, name: name, digest: digest(name), consumers: make(map[string]*consumer)}
	g.pending.prefix = g.key(groupListPart, nil)
	return g
}

func (r *run) decodeGroup(name, value []byte) *group {
	g, d := r.newGroup(name), decoder{rest: value}
	g.delivered, g.read, g.consumerCount = d.streamID(), d.number(), d.number()
	g.pending.decode(&d)
	r.requireDecoded(&d)
	g.loadAbandoned()
	return g
}

// findGroup returns nil if there is no such group, or if the command has failed.
func (r *run) findGroup(name []byte) *group {
	if r.counters().groups == 0 || len(name) > maxGroupNameBytes {
		return nil
	}
	value, found := r.loadGroupRecord(keyIn(groupSpace, name))
	if !found {
		return nil
	}
	return r.decodeGroup(name, value)
}

// groupsFrom returns at most limit groups in the order of their names.
func (r *run) groupsFrom(name []byte, limit int64) (groups []*group) {
	for _, rec := range r.groupRecords(span{keyIn(groupSpace, name), []byte{groupSpace + 1}}, min(limit, r.counters().groups)) {
		groups = append(groups, r.decodeGroup(rec.Key[1:], rec.Value))
	}
	return groups
}

func (r *run) createGroup(name []byte, delivered StreamID, read int64) *group {
	r.updateCounters(func(c *streamCounters) { c.groups++ })
	g := r.newGroup(name)
	g.moveTo(delivered, read)
	return g
}

func (g *group) moveTo(delivered StreamID, read int64) {
	g.delivered, g.read = delivered, read
	g.r.note(g.metadata().Element())
}

// save ends a command that may have changed the group.
func (g *group) save() {
	if !g.r.changed {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(g.consumers)) { // CO1
		c := g.consumers[name]
		c.pending.tighten(g.r)
		g.r.store(Record{Key: g.key(consumersPart, c.name), Value: c.pending.appendTo(appendNumbers(nil, c.serial, c.seen))})
	}
	g.pending.tighten(g.r)
	value := appendNumbers(g.delivered.appendTo(nil), g.read, g.consumerCount)
	g.r.store(Record{Key: keyIn(groupSpace, g.name), Value: g.pending.appendTo(value)})
}

// destroy takes bounded time. The group must not be saved afterwards.
func (g *group) destroy() {
	r := g.r
	r.note(Metadata{Kind: MetaGroup, Group: g.name}.deletion())
	r.updateCounters(func(c *streamCounters) { c.groups-- })
	r.store(Record{Key: keyIn(groupSpace, g.name), Deleted: true})
	contents, records := withPrefix(keyIn(inGroupSpace, g.digest)), g.consumerCount+2*g.pending.count
	if records > 2*maxInlinePending || len(g.abandoned) > 0 {
		r.dropRecords(contents)
		return
	}
	for _, rec := range r.groupRecords(contents, records) {
		r.store(Record{Key: rec.Key, Deleted: true})
	}
}

func (g *group) newConsumer(name []byte, serial int64) *consumer {
	return &consumer{name: bytes.Clone(name), serial: serial, pending: pendingList{prefix: g.key(consumerListsPart, serialName(serial))}}
}

func (g *group) decodeConsumer(name, value []byte) *consumer {
	d := decoder{rest: value}
	c := g.newConsumer(name, d.number())
	c.seen = d.number()
	c.pending.decode(&d)
	g.r.requireDecoded(&d)
	return c
}

// findConsumer returns nil if there is no such consumer.
func (g *group) findConsumer(name []byte) *consumer {
	if c := g.consumers[string(name)]; c != nil || len(name) > maxGroupNameBytes {
		return c
	}
	value, found := g.r.loadGroupRecord(g.key(consumersPart, name))
	if !found {
		return nil
	}
	c := g.decodeConsumer(name, value)
	g.consumers[string(name)] = c
	return c
}

// allConsumers returns the consumers in the order of their names, only for reading.
func (g *group) allConsumers() (all []*consumer) {
	prefix := g.key(consumersPart, nil)
	for _, rec := range g.r.groupRecords(withPrefix(prefix), g.consumerCount) {
		all = append(all, g.decodeConsumer(rec.Key[len(prefix):], rec.Value))
	}
	return all
}

// touch sets the time at which a consumer was last seen, and creates it if necessary.
func (g *group) touch(name []byte, seen int64) *consumer {
	c := g.findConsumer(name)
	if c == nil {
		g.r.updateCounters(func(c *streamCounters) { c.lastSerial++ })
		c = g.newConsumer(name, g.r.counters().lastSerial)
		g.consumers[string(name)] = c
		g.consumerCount++
	} else if c.seen == seen {
		return c
	}
	c.seen = seen
	g.r.note(c.metadata(g).Element())
	return c
}

// deleteConsumer takes bounded time, and returns how many entries were pending for the consumer.
func (g *group) deleteConsumer(name []byte) int64 {
	c := g.findConsumer(name)
	if c == nil {
		return 0
	}
	g.r.note(Metadata{Kind: MetaConsumer, Group: g.name, Consumer: name}.deletion())
	g.r.store(Record{Key: g.key(consumersPart, name), Deleted: true})
	delete(g.consumers, string(name))
	g.consumerCount--
	g.pending.subtract(g.r, c.pending.count)
	if c.pending.count > maxInlinePending {
		g.abandon(c)
		return c.pending.count
	}
	for _, p := range g.firstPending(&c.pending, allElements, c.pending.count) {
		g.erase(c.serial, p.id)
	}
	return c.pending.count
}
