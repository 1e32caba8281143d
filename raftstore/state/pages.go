package state

import (
	"encoding/binary"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// The request table is a function of its pages on disk, and the pages are a
// function of the log: however entries were batched, and however often the table
// was loaded again in between, the same entry finds the same table and leaves
// the same keys (RS4).
//
// A page is what one log entry added, and one key. It mentions the clients the
// entry touched, each with its state after the entry, and lists the answers the
// entry recorded. The newest page that mentions a client is the client's home:
// the only place from which its state is read. A page is deleted
//
//   - as soon as none of its answers is open and no client lives in it, and
//   - at the old end of the list, once shard time has passed its horizon.
//
// A page's horizon is never below its predecessor's, so pages expire in log
// order and nothing is sorted by time. And so, when a client's home expires, no
// older page mentions the client any more: it cannot come back, with an old
// lowest-open number, from a page that outlived its home. The price: an answer
// may stay after its own not-after, until the pages before it have expired.

// page is what one log entry added to the table.
type page struct {
	index      uint64 // of the entry
	horizon    uint64 // when shard time is past it, nothing here is needed
	mentions   []*client
	recorded   []recorded // in the order of their versions
	open       int        // answers recorded here and still open
	residents  int        // clients whose home this is
	thinning   bool       // is in table.thinning
	merged     bool       // its answers are another shard's, and may have equal versions
	prev, next *page
}

type recorded struct {
	client  *client
	number  uint64
	version uint64
	detail  string
}

// sparse reports whether a page holds so much more than is still needed that it
// is worth writing again. Without that, one idle client could keep the closed
// answers of everybody who was served in the same entry. A page at least halves
// each time, so the work is paid for when it is first written.
func (p *page) sparse(slack int) bool {
	return len(p.recorded)+len(p.mentions) > 2*(p.open+p.residents)+slack
}

// touch makes the current entry's page the client's home, because the entry
// changes the client.
func (t *table) touch(c *client) {
	if t.current == nil {
		t.current = &page{index: t.index}
	}
	if c.home == t.current {
		return
	}
	old := c.home
	c.home = t.current
	t.current.residents++
	t.touched = append(t.touched, c)
	if old != nil {
		old.residents--
		t.shrunk(old)
	}
}

// shrunk follows up after a page has lost an answer or a resident.
func (t *table) shrunk(p *page) {
	switch {
	case p == t.current:
		// Not on disk yet, and it has a resident.
	case p.open == 0 && p.residents == 0:
		t.release(p)
	case !p.thinning && p.sparse(t.limits.slack):
		p.thinning = true
		t.thinning = append(t.thinning, p)
	}
}

// commit ends the entry and leaves its changes to disk in written and released.
func (t *table) commit() {
	for _, p := range t.thinning {
		if p.thinning { // still there
			p.thinning = false
			p.thin()
			t.written = append(t.written, p)
		}
	}
	if t.current != nil {
		t.seal(t.current)
		t.written = append(t.written, t.current)
		t.current = nil
	}
	clear(t.thinning)
	t.thinning = t.thinning[:0]
}

// seal completes the current page and appends it to the list.
func (t *table) seal(p *page) {
	p.mentions = slices.Clone(t.touched)
	// What the entry recorded and closed again was never needed.
	p.recorded = make([]recorded, 0, p.open)
	for _, r := range t.fresh {
		if r.isOpen() {
			p.recorded = append(p.recorded, r)
		}
	}
	for _, c := range p.mentions {
		p.horizon = max(p.horizon, c.notAfter)
	}
	if t.pages.newest != nil {
		p.horizon = max(p.horizon, t.pages.newest.horizon)
	}
	t.pages.append(p)
	clear(t.fresh)
	clear(t.touched)
	t.fresh, t.touched = t.fresh[:0], t.touched[:0]
}

// isOpen reports whether an answer that has not expired is still open.
func (r *recorded) isOpen() bool { return r.number >= r.client.lowestOpen }

// thin forgets closed answers, and clients without an answer or a home here.
func (p *page) thin() {
	for _, c := range p.mentions {
		c.mention = 0
		if c.home == p {
			c.mention = 1
		}
	}
	open := make([]recorded, 0, p.open)
	for _, r := range p.recorded {
		if r.isOpen() {
			open = append(open, r)
			r.client.mention = 1
		}
	}
	p.recorded = open
	p.mentions = slices.Clone(slices.DeleteFunc(p.mentions, func(c *client) bool { return c.mention == 0 }))
}

// expire drops the oldest page with everything in it.
func (t *table) expire(p *page) {
	for _, r := range p.recorded {
		if a, ok := r.client.answers.remove(r.number); ok {
			t.count(r.client, a.detail, -1)
		}
	}
	for _, c := range p.mentions {
		if c.home == p {
			t.clients.remove(c)
		}
	}
	t.release(p)
}

func (t *table) release(p *page) {
	p.thinning = false
	t.pages.remove(p)
	t.released = append(t.released, p.index)
}

// pageList is all sealed pages in log order.
type pageList struct {
	oldest, newest *page
	count          int
}

func (l *pageList) append(p *page) {
	p.prev = l.newest
	if l.newest == nil {
		l.oldest = p
	} else {
		l.newest.next = p
	}
	l.newest = p
	l.count++
}

func (l *pageList) remove(p *page) {
	if p.prev == nil {
		l.oldest = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.newest = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.prev, p.next = nil, nil
	l.count--
}

// A stored page of the request table:
//
//	format   u8 = 3, plus formatOwners if a client has an owner
//	horizon  uvarint, shard time in µs
//	mentions uvarint, then each:
//	  client      16 bytes
//	  owner       u64 BE, only with formatOwners
//	  not-after   uvarint: 0 when a later page is the client's home,
//	              otherwise 1 + its distance below the horizon
//	  lowest open uvarint, unless not-after is 0
//	answers  uvarint, then each in the order of their versions:
//	  mention     uvarint, position in the list above
//	  number      as distance from the answer before (see appendNear)
//	  version     uvarint, as distance above the answer before
//	  detail      uvarint length, bytes as in detail.go, after any replyPlace and Fingerprint
//
// Format 1 had no details, format 2 no parts in them. With it logstore's storeFormat is
// raised, and transport.Format.
const pageFormat = 3

// mergedPageFormat is that of a page with the answers of other shards: two answers may have one version.
const mergedPageFormat = 64

const (
	minMentionBytes = uint64(len(ClientID{}) + 1)
	minAnswerBytes  = 4
)

func formatOfPage(merged, owners bool) byte {
	format := byte(pageFormat)
	if merged {
		format = mergedPageFormat
	}
	setFlag(&format, formatOwners, owners)
	return format
}

func anyOwned(clients []*client) bool {
	return slices.ContainsFunc(clients, func(c *client) bool { return c.owner != NoOwner })
}

func (p *page) appendTo(dst []byte) []byte {
	owners := anyOwned(p.mentions)
	dst = binary.AppendUvarint(append(dst, formatOfPage(p.merged, owners)), p.horizon)
	dst = binary.AppendUvarint(dst, uint64(len(p.mentions)))
	for i, c := range p.mentions {
		c.mention = i
		dst = append(dst, c.id[:]...)
		if owners {
			dst = c.owner.appendTo(dst)
		}
		if c.home != p {
			// The client has moved on. Its state of today would be out of order
			// here: a page in between knows it as it was then.
			dst = append(dst, 0)
			continue
		}
		dst = binary.AppendUvarint(dst, 1+p.horizon-c.notAfter)
		dst = binary.AppendUvarint(dst, c.lowestOpen)
	}
	dst = binary.AppendUvarint(dst, uint64(len(p.recorded)))
	var number, version uint64
	for i := range p.recorded {
		r := &p.recorded[i]
		dst = binary.AppendUvarint(dst, uint64(r.client.mention))
		dst = appendNear(dst, number, r.number)
		dst = binary.AppendUvarint(dst, r.version-version)
		dst = append(binary.AppendUvarint(dst, uint64(len(r.detail))), r.detail...)
		number, version = r.number, r.version
	}
	return dst
}

// loadTable reads all pages of the shard whose arc begins at from, and asserts
// that they can have been left by a machine that is at position.
func loadTable(r Reader, from shardmap.Slot, position *AppliedState, l limits) (*table, error) {
	t := newTable(l)
	lower, upper := requestSpan(from)
	err := r.Scan(lower, upper, func(key, value []byte) error {
		index, ok := parseRequestKey(key, from)
		if !ok || index == 0 || index > position.Index {
			return corrupt("request table key %x at applied index %d", key, position.Index)
		}
		return t.loadPage(index, value, position)
	})
	if err != nil {
		return nil, err
	}
	if len(t.released) != 0 {
		return nil, corrupt("request table holds page %d, which is no longer in use", t.released[0])
	}
	return t, nil
}

// loadPage replays a page through the same steps that once made it.
func (t *table) loadPage(index uint64, value []byte, position *AppliedState) error {
	var merged, owners bool
	if len(value) > 0 {
		merged, owners = value[0]&^formatOwners == mergedPageFormat, value[0]&formatOwners != 0
	}
	c, err := open("request table page", value, formatOfPage(merged, owners))
	if err != nil {
		return err
	}
	t.index = index
	t.current = &page{index: index, merged: merged, horizon: c.limited(position.ShardTime + maxRequestAheadMicros)}
	for range c.count(MaxEntryOps, minMentionBytes) {
		t.loadMention(&c, owners)
	}
	var last recorded
	for range c.count(MaxEntryOps, minAnswerBytes) {
		last = t.loadAnswer(&c, last, position.LastVersion)
	}
	newest := t.pages.newest
	if len(t.touched) == 0 || anyOwned(t.touched) != owners || newest != nil && newest.horizon > t.current.horizon {
		c.invalidate()
	}
	if err := c.finish("request table page"); err != nil {
		return err
	}
	t.seal(t.current)
	t.current = nil
	return nil
}

// loadMention reads one client's state, which cannot be behind that in an older
// page.
func (t *table) loadMention(c *cursor, owners bool) {
	var id ClientID
	copy(id[:], c.bytes(uint64(len(id))))
	owner := NoOwner
	if owners {
		owner = c.owner()
	}
	below := c.limited(1 + t.current.horizon)
	var lowestOpen uint64
	if below != 0 {
		lowestOpen = c.uvarint()
	}
	cl := t.clients.find(id, owner)
	if cl == nil {
		cl = t.clients.add(id, owner)
	}
	if cl.home == t.current {
		c.invalidate()
	}
	t.touch(cl)
	if below == 0 {
		return
	}
	notAfter := 1 + t.current.horizon - below
	if lowestOpen < cl.lowestOpen || notAfter < cl.notAfter {
		c.invalidate()
	}
	t.closeBelow(cl, lowestOpen)
	cl.notAfter = notAfter
}

// loadAnswer reads one answer, which was open when its page was written.
func (t *table) loadAnswer(c *cursor, before recorded, lastVersion uint64) recorded {
	mention, number, delta := c.uvarint(), c.near(before.number), c.uvarint()
	detail := string(c.bytes(c.limited(fingerprintBytes + maxKept)))
	if !c.ok() || mention >= uint64(len(t.touched)) || delta == 0 && (!t.current.merged || before.version == 0) || delta > lastVersion-before.version {
		c.invalidate()
		return before
	}
	r := recorded{client: t.touched[mention], number: number, version: before.version + delta, detail: detail}
	_, twice := r.client.answers.find(number)
	if _, sound := keptAnswer(r.version, detail); !sound || twice || number == 0 || !r.isOpen() {
		c.invalidate()
		return before
	}
	t.remember(r)
	return r
}
