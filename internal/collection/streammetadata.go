package collection

import (
	"bytes"
	"slices"
)

// This file puts the counters and groups of a stream into patches. They travel as further elements, so
// whatever joins, divides or copies patches needs to know nothing about them.

// MetadataKind says what a Metadata describes. The numbers are in backups.
type MetadataKind uint8

// The kinds, with the fields that each uses.
const (
	MetaRemovals MetadataKind = iota // Count entries were removed, and ID is the highest that XDEL has deleted
	MetaLastID                       // XSETID has set the last ID, perhaps to a lower one; pages do not have it
	MetaGroup                        // Group has read Count entries (or UnknownCount), up to ID
	MetaConsumer                     // Consumer in Group was last seen at Time
	MetaPending                      // Group has delivered ID Count times, last to Consumer at Time
)

// Metadata is a part of a stream other than an entry.
type Metadata struct {
	Kind            MetadataKind
	Group, Consumer []byte
	ID              StreamID
	Count           int64
	Time            int64 // in ms since the Unix epoch
}

// IsMetadata reports whether an element of a patch is a Metadata. In pages, those follow all entries.
func (t Type) IsMetadata(e Element) bool {
	return t == Stream && !e.Range && len(e.Name) > streamIDBytes
}

// CutMetadata divides a page into its ordinary elements and its metadata.
func (p *Patch) CutMetadata() (elements, metadata []Element) {
	if i := slices.IndexFunc(p.Elements, p.Type.IsMetadata); i >= 0 {
		return p.Elements[:i], p.Elements[i:]
	}
	return p.Elements, nil
}

// Element returns the form in a patch. The name has all fields, so it is longer than that of an entry.
func (m Metadata) Element() Element {
	name := appendNumbers(append(m.ID.Name(), byte(m.Kind)), m.Count, m.Time)
	return Element{Name: appendField(appendField(name, m.Group), m.Consumer)}
}

// deletion returns the element that removes a group, a consumer or a pending entry.
func (m Metadata) deletion() Element { return Element{Name: m.Element().Name, Deleted: true} }

// MetadataOf is the inverse of Element. The result aliases e.
func MetadataOf(e Element) (m Metadata, valid bool) {
	d := decoder{rest: e.Name}
	m = Metadata{ID: StreamIDOf(d.take(streamIDBytes)), Kind: MetadataKind(d.byte()), Count: d.number(), Time: d.number(), Group: d.field(), Consumer: d.field()}
	validKind := m.Kind <= MetaPending && (m.Kind >= MetaGroup || !e.Deleted)
	validNumbers := m.Time >= 0 && (m.Count >= 0 || m.Kind == MetaGroup && m.Count == UnknownCount)
	return m, d.done() && len(e.Value) == 0 && validKind && validNumbers && max(len(m.Group), len(m.Consumer)) <= maxGroupNameBytes
}

func (g *group) metadata() Metadata {
	return Metadata{Kind: MetaGroup, Group: g.name, ID: g.delivered, Count: g.read}
}

func (c *consumer) metadata(g *group) Metadata {
	return Metadata{Kind: MetaConsumer, Group: g.name, Consumer: c.name, Time: c.seen}
}

func (p pendingEntry) metadata(g *group) Metadata {
	return Metadata{Kind: MetaPending, Group: g.name, Consumer: p.consumer, ID: p.id, Count: p.deliveries, Time: p.time}
}

// applyMetadata applies an element that DecodePatch has checked.
func (r *run) applyMetadata(e Element) {
	switch m, _ := MetadataOf(e); {
	case m.Kind == MetaRemovals:
		r.setRemovals(m.Count, m.ID)
	case m.Kind == MetaLastID:
		if !r.hasEntryAfter(m.ID) {
			r.setLastID(m.ID)
		}
	case e.Deleted:
		r.deleteFromGroup(m)
	default:
		r.putInGroup(m)
	}
}

// putInGroup creates a missing group or consumer, so that any patch leads to a valid stream (CO3).
func (r *run) putInGroup(m Metadata) {
	g := r.findGroup(m.Group)
	if g == nil {
		g = r.createGroup(m.Group, StreamID{}, UnknownCount)
	}
	switch m.Kind {
	case MetaGroup:
		g.moveTo(m.ID, m.Count)
	case MetaConsumer:
		g.touch(m.Consumer, m.Time)
	default:
		c := g.findConsumer(m.Consumer)
		if c == nil {
			c = g.touch(m.Consumer, m.Time)
		}
		g.assign(c, m.ID, m.Time, m.Count)
	}
	g.save()
}

func (r *run) deleteFromGroup(m Metadata) {
	switch g := r.findGroup(m.Group); {
	case g == nil:
	case m.Kind == MetaGroup:
		g.destroy()
	case m.Kind == MetaConsumer:
		g.deleteConsumer(m.Consumer)
		g.save()
	default:
		g.acknowledge(m.ID)
		g.save()
	}
}

// metadataPager fills a page after the last entry. Its cursors are groupSpace, the name of a group with its
// length, and the key of the group's next record if the page ends within it.
type metadataPager struct {
	page *Patch
	size int
	next []byte
}

// pageMetadata continues a page that has a size so far, and returns the cursor of the next one.
func (r *run) pageMetadata(page *Patch, size int, cursor []byte) (next []byte) {
	var name, from []byte
	if rest, inGroups := bytes.CutPrefix(cursor, []byte{groupSpace}); inGroups {
		d := decoder{rest: rest}
		name = d.field()
		from = d.rest
	} else if c := r.counters(); c.removed > 0 || c.maxDeleted != (StreamID{}) {
		page.Elements = append(page.Elements, Metadata{Kind: MetaRemovals, Count: c.removed, ID: c.maxDeleted}.Element())
	}
	p := metadataPager{page: page, size: size}
	for p.next == nil {
		groups := r.groupsFrom(name, 1)
		if len(groups) == 0 {
			break
		}
		if !bytes.Equal(groups[0].name, name) {
			from = nil
		}
		p.addGroup(groups[0], from)
		name, from = successor(groups[0].name), nil
	}
	return p.next
}

// addGroup reads the lists of the consumers, because there it can skip an abandoned one at once.
func (p *metadataPager) addGroup(g *group, from []byte) {
	if len(from) == 0 {
		p.add(g, nil, g.metadata())
	}
	addAll := func(s span, decode func(key, value []byte) Metadata) {
		if bytes.Compare(from, s.from) > 0 {
			s.from = from
		}
		if p.next == nil {
			g.r.walkGroupRecords(s, false, func(key, value []byte) bool { return p.add(g, key, decode(key, value)) })
		}
	}
	prefix := g.key(consumersPart, nil)
	addAll(withPrefix(prefix), func(key, value []byte) Metadata { return g.decodeConsumer(key[len(prefix):], value).metadata(g) })
	pending := func(key, value []byte) Metadata { return g.r.decodePending(key, value).metadata(g) }
	lists := withPrefix(g.key(consumerListsPart, nil))
	for _, serial := range g.abandoned {
		skipped := withPrefix(g.key(consumerListsPart, serialName(serial)))
		addAll(span{lists.from, skipped.from}, pending)
		lists.from = skipped.to
	}
	addAll(lists, pending)
}

// add reports whether the page had room.
func (p *metadataPager) add(g *group, key []byte, m Metadata) bool {
	if len(p.page.Elements) >= pageElements || p.size >= pageBytes {
		p.next = append(appendField([]byte{groupSpace}, g.name), key...)
		return false
	}
	e := g.r.keep(m.Element())
	p.page.Elements, p.size = append(p.page.Elements, e), p.size+e.Size()
	return true
}
