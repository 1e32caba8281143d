package scan

import (
	"bytes"
	"encoding/binary"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Cursor is a position among the keys of a view of the store. A new one is at no
// key. Key and value are valid until it moves.
type Cursor interface {
	// SeekGE goes to the first key at or behind the given one, SeekLT to the last
	// before it; Next and Prev go on from a key. They report whether there is one.
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Next() bool
	Prev() bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	// Error is why a move found no key, nil when there is none.
	Error() error
}

// Order is that of a scan.
type Order uint8

// The orders.
const (
	BySlot Order = iota
	ByKey
)

// Spec says what to scan.
type Spec struct {
	Shard shardmap.ShardID
	Slots shardmap.Arc // not empty
	// Database, if set, limits the scan to one database. Bounds and items then have its keys instead of
	// stored keys.
	Database *database.Number
	// WithoutNamespaces leaves the etcd namespaces out of a scan of all databases.
	WithoutNamespaces bool
	// Keys in [From, To); an empty To has no bound.
	From, To []byte
	Reverse  bool
	Order    Order
	// Only keys behind this one in the order of the scan; empty for all.
	After []byte
	// How many keys at most; 0 for all.
	Limit uint64
	// KeysOnly leaves values out, CountOnly the items.
	KeysOnly, CountOnly bool
	// Elements returns each collection as consecutive items, one for each page. All but the last page are
	// Incomplete. Within continues from Page.Within, in the same view.
	Elements bool
	Within   []byte
	// Summing, with Elements, replaces the items with sums.
	Summing *Summing
	// Now is the shard time by which keys are due and passed over.
	Now uint64
	// Locked are keys that a transaction holds. They expire late, so they are never passed over.
	Locked map[string]bool
	// ListExpired collects the keys that are passed over, for Scan.TakeExpired.
	ListExpired bool
	// Separator, if not empty, makes the scan a listing in key order. A key that contains it after its
	// first PrefixLength bytes belongs to a child, whose name ends with the first such separator. A
	// child is one item, and After and Limit apply to it like to a key.
	Separator    []byte
	PrefixLength int
}

// Validate says why there can be no such scan (kverr.Invalid).
func (s *Spec) Validate() error {
	switch {
	case s.Slots.From >= s.Slots.To || s.Slots.To > shardmap.SlotEnd:
		return kverr.New(kverr.Invalid, "invalid slot range [%d,%d)", s.Slots.From, s.Slots.To)
	case s.Order > ByKey:
		return kverr.New(kverr.Invalid, "scan order %d is not supported by this node", s.Order)
	case len(s.To) > 0 && bytes.Compare(s.From, s.To) > 0:
		return kverr.New(kverr.Invalid, "the start of the range is after its end")
	case s.Elements && (s.Order != BySlot || s.Limit != 0 || !s.wantsValues()):
		return kverr.New(kverr.Invalid, "a scan with elements requires slot order, values and no limit")
	case s.Summing != nil && (!s.Elements || len(s.Summing.Separator) > state.MaxKeyBytes || s.Summing.PrefixLength < 0):
		return kverr.New(kverr.Invalid, "a scan with sums requires elements, and a separator of at most %d bytes", state.MaxKeyBytes)
	case len(s.Separator) > 0 && s.Order != ByKey:
		return kverr.New(kverr.Invalid, "a separator requires key order")
	case len(s.Separator) > state.MaxKeyBytes || s.PrefixLength < 0 || s.PrefixLength > state.MaxKeyBytes:
		return kverr.New(kverr.Invalid, "the separator or the prefix is longer than the key size limit of %d bytes", state.MaxKeyBytes)
	}
	for _, key := range [][]byte{s.From, s.To, s.After} {
		if len(database.Key(key)) > state.MaxKeyBytes+1 { // the successor of the longest key is a good bound
			return kverr.New(kverr.Invalid, "a range bound is %d bytes long; the key size limit is %d", len(key), state.MaxKeyBytes)
		}
	}
	return nil
}

// Item is one key. Its slices are the receiver's to keep.
type Item struct {
	Key, Value       []byte
	Version, Expires uint64
	DataVersion      uint64 // as in state.Value; set only by a scan in slot order
	Ephemeral        bool
	Collection       bool   // Value is its head, even with KeysOnly
	IsPrefix         bool   // Key is the name of a child, and nothing else is set
	Page             []byte // with Spec.Elements: an encoded collection.Patch
}

// bytes is about what an item takes, in memory and on the wire.
func (i *Item) bytes() int { return itemOverhead + len(i.Key) + len(i.Value) + len(i.Page) }

const itemOverhead = 64

// Page is the next part of a scan.
type Page struct {
	Items []Item // none with CountOnly
	Sums  []Sum  // with Summing
	Count uint64 // keys that the page covers and that are not due
	Bytes int    // about what the items take
	// Last is the last key that this and all earlier pages cover; Spec.After while
	// there is none.
	Last []byte
	// Within is set if the page ends inside the collection that follows Last.
	Within []byte
	// Done: nothing more will come.
	Done bool
}

// Bounds are what a page may hold and how much may be done for it. At least one
// step is made.
type Bounds struct {
	Items, Bytes int
	// Steps are seeks and keys looked at. A page may end for them with nothing in it.
	Steps int
}

// Cost is what a scan has done.
type Cost struct {
	Seeks    uint64
	Examined uint64 // keys looked at, due ones included
}

// Scan is a scan under way.
type Scan struct {
	spec  Spec // in key order, its range shrinks as the scan skips keys
	probe probe
	walk  walker
	index *indexWalk // nil unless the walk uses the index
	open  *expansion // nil between keys
	cost  Cost
	left  uint64 // of the limit
	last  []byte // the last key covered; of its own memory once there is one
	done  bool
	room  []byte // for keys and values of items

	sumOf  map[string]int // the index of each name in the sums of the page
	summed int            // bytes of content that were read for the page

	memory Memory // nil unless it may still borrow
	loan   *loan  // nil unless the walk is a merge that holds values
}

// walker finds one key after the other.
type walker interface {
	// step makes one step. With found it is at a key: within the range and not due.
	step() (found bool, err error)
	// done reports that there is nothing more.
	done() bool
	// key is the one found, or the last one passed over; valid until the next step.
	key() []byte
	// item fills in the rest of what was found.
	item(i *Item, withValue bool) error
	// narrowed tells it that the range of its spec now begins beyond the key that it has found.
	narrowed()
	// held is about how many bytes of memory it holds.
	held() int
}

// New begins a scan that passed Validate.
func New(spec Spec, at Cursor) *Scan {
	s := newScan(spec, []Part{{Slots: spec.Slots, Now: spec.Now}}, at)
	if spec.Order == ByKey && spec.Slots.Len() > 1 {
		s.walk = newMerge(&s.spec, &s.probe, s.probe.parts)
	} else {
		s.walk = newPass(&s.spec, &s.probe, spec.Slots)
	}
	return s
}

// newScan returns a scan that has no walker yet.
func newScan(spec Spec, of parts, at Cursor) *Scan {
	s := &Scan{spec: spec, left: spec.Limit, last: bytes.Clone(spec.After)}
	s.probe = probe{at: at, cost: &s.cost, parts: of, locked: spec.Locked, listsExpired: spec.ListExpired, db: database.All}
	s.probe.bounder, _ = at.(Bounder)
	if spec.Database != nil {
		s.probe.db = *spec.Database
	}
	if s.probe.db == 0 {
		s.probe.gap = database.Gap
	} else if spec.WithoutNamespaces {
		s.probe.gap = database.Range{From: database.Namespaces.Prefix(nil), To: database.Namespaces.End()}
	}
	if spec.Order == ByKey {
		s.spec.After = nil
		s.done = !s.spec.skipPast(spec.After)
	}
	return s
}

// Cost is what was done so far.
func (s *Scan) Cost() Cost { return s.cost }

// Held is about how many bytes the scan holds beside its pages and what it has borrowed.
func (s *Scan) Held() int {
	if s.loan != nil {
		return 0
	}
	return s.walk.held()
}

// Page returns the next part. After an error the scan is of no use any more.
func (s *Scan) Page(b Bounds) (Page, error) {
	if s.loan != nil && !s.done && s.loan.from.Recalled() {
		s.returnToIndex()
	}
	var p Page
	s.summed = 0
	end := s.cost.Seeks + s.cost.Examined + uint64(max(b.Steps, 1))
	for !s.done {
		if err := s.step(&p); err != nil {
			return Page{}, err
		}
		if len(p.Items) >= max(b.Items, 1) || p.Bytes >= b.Bytes && len(p.Items) > 0 || s.cost.Seeks+s.cost.Examined >= end {
			break
		}
		if len(p.Sums) >= max(b.Items, 1) || p.Bytes >= b.Bytes && len(p.Sums) > 0 || s.summed >= maxSummedBytes {
			break
		}
	}
	if len(s.spec.Within) > 0 { // the collection has not been reached yet
		p.Within = s.spec.Within
	}
	p.Last, p.Done = bytes.Clone(s.last), s.done
	return p, nil
}

// step adds at most one item to the page.
func (s *Scan) step(p *Page) error {
	if s.open != nil {
		return s.takeElements(p)
	}
	found, err := s.walk.step()
	if err != nil {
		return err
	}
	name, isChild := s.spec.nameOf(s.walk.key())
	if found {
		if s.spec.Elements {
			if opened, err := s.expand(); err != nil {
				return err
			} else if opened {
				return s.takeElements(p)
			}
		}
		p.Count++
		if s.spec.Summing != nil {
			s.sumString(p, name)
		} else if !s.spec.CountOnly {
			if err := s.take(p, name, isChild); err != nil {
				return err
			}
		}
		if s.left--; s.left == 0 { // without a limit it never comes to 0
			s.done = true
		}
	}
	s.done = s.done || s.walk.done()
	if name != nil && (found || !isChild) { // a dead key says nothing about the rest of its child
		s.last = append(s.last[:0], name...)
	}
	if found && isChild {
		s.skipChild()
	}
	s.chooseWalk(found)
	return nil
}

// take adds what was found to the page.
func (s *Scan) take(p *Page, name []byte, isChild bool) error {
	if p.Items == nil {
		p.Items = make([]Item, 0, firstItems)
	}
	p.Items = append(p.Items, Item{IsPrefix: isChild})
	i := &p.Items[len(p.Items)-1]
	if !isChild {
		if err := s.walk.item(i, !s.spec.KeysOnly); err != nil {
			return err
		}
	}
	i.Key, i.Value = s.keep(name), s.keep(i.Value)
	p.Bytes += i.bytes()
	return nil
}

// Most scans are short, so the room for items starts small. It doubles up to roomBytes at a time.
const (
	firstItems     = 16
	firstRoomBytes = 2 << 10
	roomBytes      = 32 << 10
)

// keep copies b to where it can stay. Items share allocations, so one that is kept
// for long keeps its neighbours.
func (s *Scan) keep(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	if len(b) > roomBytes/4 {
		return bytes.Clone(b)
	}
	if cap(s.room)-len(s.room) < len(b) {
		s.room = make([]byte, 0, min(max(firstRoomBytes, 2*cap(s.room), len(b)), roomBytes))
	}
	n := len(s.room)
	s.room = append(s.room, b...)
	return s.room[n:len(s.room):len(s.room)]
}

// probe moves a cursor and counts.
type probe struct {
	at     Cursor
	cost   *Cost
	parts  parts
	locked map[string]bool
	db     database.Number
	gap    database.Range // the stored keys that are passed over; empty for none
	buf    []byte

	listsExpired bool
	passed       [][]byte // expired keys
	passedBytes  int
	first        []firstExpiration // of each part; nil until a key has a TTL

	bounder Bounder // at, or nil
	bounds  []byte  // the buffer of its bounds
}

// seek goes to the first data key of a slot at or behind a user's key, or to the
// last one before it.
func (p *probe) seek(slot shardmap.Slot, key []byte, reverse bool) (bool, error) {
	return p.moved(p.seekStored(slot, p.db.Prefix(key), key, reverse), reverse)
}

// seekStored is seek for the stored key that consists of prefix and key.
func (p *probe) seekStored(slot shardmap.Slot, prefix string, key []byte, reverse bool) bool {
	p.cost.Seeks++
	p.buf = appendStored(p.buf[:0], slot, prefix, key)
	if reverse {
		return p.at.SeekLT(p.buf)
	}
	return p.at.SeekGE(p.buf)
}

// seekEnd goes to the last data key of a slot, or to one before all of them.
func (p *probe) seekEnd(slot shardmap.Slot) (bool, error) {
	if end := p.db.End(); end != "" {
		return p.moved(p.seekStored(slot, end, nil, true), true)
	}
	p.cost.Seeks++
	_, end := state.SlotDataSpan(slot)
	return p.moved(p.at.SeekLT(end), true)
}

func (p *probe) move(reverse bool) (bool, error) {
	if reverse {
		return p.moved(p.at.Prev(), reverse)
	}
	return p.moved(p.at.Next(), reverse)
}

// moved completes a move. It skips the gap of the slot that it has reached.
func (p *probe) moved(ok, reverse bool) (bool, error) {
	if ok && p.gap.To != "" {
		if slot, stored, _ := state.ParseDataKey(p.at.Key()); p.inGap(stored) {
			ok = p.seekStored(slot, p.beyondGap(reverse), nil, reverse)
		}
	}
	if ok {
		return true, nil
	}
	return false, p.at.Error()
}

func (p *probe) inGap(stored []byte) bool {
	return database.Marked(stored) && string(stored) >= p.gap.From && string(stored) < p.gap.To
}

// beyondGap is where a scan continues when it has met the gap.
func (p *probe) beyondGap(reverse bool) string {
	if reverse {
		return p.gap.From
	}
	return p.gap.To
}

// key returns the key at the cursor. The keys of other databases do not count as data (DB3).
func (p *probe) key() (slot shardmap.Slot, key []byte, isData bool) {
	slot, stored, isData := state.ParseDataKey(p.at.Key())
	key, selected := p.db.Load(stored)
	return slot, key, isData && selected
}

// slot is that of the key at the cursor, whatever kind of key it is: all begin with
// their slot.
func (p *probe) slot() (shardmap.Slot, error) {
	k := p.at.Key()
	if len(k) < 2 {
		return 0, kverr.New(kverr.Internal, "malformed key %x in the store", k)
	}
	return shardmap.Slot(binary.BigEndian.Uint16(k)), nil
}

// value decodes the value at the cursor. It counts the key as looked at.
func (p *probe) value() (state.Value, error) {
	p.cost.Examined++
	raw, err := p.at.ValueAndErr()
	if err != nil {
		return state.Value{}, err
	}
	return state.DecodeValue(raw)
}

// span is the part of a slot that a scan covers, as user's keys: [from, to), and an
// empty to has no bound.
type span struct{ from, to []byte }

// empty reports that nothing can be in it.
func (s span) empty() bool { return len(s.to) > 0 && bytes.Compare(s.from, s.to) >= 0 }

// has reports whether a key is in it.
func (s span) has(key []byte) bool {
	return bytes.Compare(key, s.from) >= 0 && (len(s.to) == 0 || bytes.Compare(key, s.to) < 0)
}

// span is the range of keys.
func (s *Spec) span() span { return span{s.From, s.To} }

// spanOf is what is left of a slot behind After. In key order, After has become part of the range.
func (s *Spec) spanOf(slot shardmap.Slot) (span, bool) {
	in := s.span()
	if len(s.After) == 0 {
		return in, !in.empty()
	}
	switch after := state.SlotFor(s.Shard, s.After); {
	case slot == after:
		in = in.after(s.After, s.Reverse)
	case (slot > after) == s.Reverse:
		return span{}, false
	}
	return in, !in.empty()
}

// after is the part of the span that comes after a key in the direction of a scan.
func (s span) after(key []byte, reverse bool) span {
	if reverse {
		return s.below(bytes.Clone(key))
	}
	return s.startingAt(append(bytes.Clone(key), 0))
}

func (s span) below(bound []byte) span {
	if len(s.to) == 0 || bytes.Compare(bound, s.to) < 0 {
		s.to = bound
	}
	return s
}

func (s span) startingAt(bound []byte) span {
	if bytes.Compare(bound, s.from) > 0 {
		s.from = bound
	}
	return s
}
