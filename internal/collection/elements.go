package collection

import (
	"bytes"
	"crypto/sha256"
	"slices"
)

// This file maps elements to records, whose keys begin with one of two spaces:
//
//	0 | digest of the name   name with its length, value   hashes, sets and sorted sets
//	0 | name                 value                         lists and streams
//	1 | score | member       the rest of a long member     the order of a sorted set
//
// Digests keep the keys short, give scans a numeric cursor, and let one seek find a random element.
const (
	elementSpace = 0
	scoreSpace   = 1

	digestBytes = 16
	// maxOrderedBytes is how much of a member orders it. A longer one is followed by its digest.
	maxOrderedBytes = 1024
)

// Element is the common form of the elements of all types.
//
//	type        Name                Value
//	hash        field               value
//	list        see ListName        value
//	set         member              empty
//	sorted set  member              see ScoreValue
//	stream      see StreamID.Name   see FieldsValue
type Element struct {
	Name, Value []byte
	Deleted     bool // only in a patch; the value is then empty
	// Range, with Deleted, stands for all elements from Name up to but excluding Value, or to the end if that
	// is empty. Both are compared with the keys of the order, without their space.
	Range bool
}

// Size is what the element counts against MaxBytes, which is more than it takes in a patch.
func (e Element) Size() int { return elementOverhead + len(e.Name) + len(e.Value) }

func digest(b []byte) []byte {
	sum := sha256.Sum256(b)
	return sum[:digestBytes]
}

func keyIn[T string | []byte](space byte, rest T) []byte {
	return append(append(make([]byte, 0, 1+len(rest)), space), rest...)
}

func (t Type) elementKey(name []byte) []byte {
	if t.named() {
		name = digest(name)
	}
	return keyIn(elementSpace, name)
}

// record returns the record of an element in elementSpace.
func (t Type) record(e Element) Record {
	rec := Record{Key: t.elementKey(e.Name), Value: e.Value}
	if t.named() {
		rec.Value = append(appendField(make([]byte, 0, e.Size()), e.Name), e.Value...)
	}
	return rec
}

func scoreRecord(e Element) Record {
	n := min(len(e.Name), maxOrderedBytes)
	rec := Record{Key: slices.Concat([]byte{scoreSpace}, e.Value, e.Name[:n]), Value: e.Name[n:]}
	if n < len(e.Name) {
		rec.Key = append(rec.Key, digest(e.Name)...)
	}
	return rec
}

// decode returns the element of a record, which it may alias.
func (r *run) decode(key, value []byte) (e Element, ok bool) {
	d := decoder{rest: key[1:]}
	switch {
	case key[0] == scoreSpace:
		e.Value = d.take(scoreBytes)
		if e.Name = d.rest; len(value) > 0 {
			e.Name = slices.Concat(d.take(maxOrderedBytes), value)
		}
	case r.head.Type.named():
		d.rest = value
		e.Name = d.field()
		e.Value = d.rest
	default:
		e = Element{Name: d.rest, Value: value}
	}
	if d.failed || !r.head.Type.validName(len(e.Name)) || r.head.Type == SortedSet && len(e.Value) != scoreBytes {
		r.fail(ErrInconsistent)
	}
	return e, r.err == nil
}

// get returns the value of an element, which is valid until the next read.
func (r *run) get(name []byte) (value []byte, found bool) {
	if r.err != nil || r.head.Count == 0 {
		return nil, false
	}
	if r.isInline() {
		return r.getInline(name)
	}
	key := r.head.Type.elementKey(name)
	value, found, err := r.getRecord(key)
	if r.fail(err); !r.spendSteps(accessSteps, name, value) || !found {
		return nil, false
	}
	e, ok := r.decode(key, value)
	if ok && r.head.hasStale() {
		e = Element{Name: name, Value: bytes.Clone(e.Value)}
		ok = !r.isStale(e)
	}
	return e.Value, ok
}

func (r *run) has(name []byte) bool {
	_, found := r.get(name)
	return found
}

// span is the record keys in [from, to).
type span struct{ from, to []byte }

var allElements = span{[]byte{elementSpace}, []byte{elementSpace + 1}}

func (s span) empty() bool { return bytes.Compare(s.from, s.to) >= 0 }

// walk visits elements until visit returns false. They are valid during that call, which must not use others.
func (r *run) walk(s span, reverse bool, visit func(Element) bool) {
	if s.empty() || r.head.Count == 0 || !r.spendSteps(accessSteps, nil, nil) {
		return
	}
	if r.isInline() {
		r.walkInline(s, reverse, visit)
		return
	}
	r.fail(r.walkRecords(s.from, s.to, reverse, func(rec Record) bool {
		if !r.spendSteps(1, rec.Key, rec.Value) || rec.Deleted {
			return r.err == nil
		}
		e, ok := r.decode(rec.Key, rec.Value)
		return ok && visit(e) && r.err == nil
	}))
}

// keep copies an element out of the store, and charges it as part of the reply.
func (r *run) keep(e Element) Element {
	r.spend(Cost{Returned: e.Size()})
	if r.rehearses {
		return Element{}
	}
	both := slices.Concat(e.Name, e.Value)
	return Element{Name: both[:len(e.Name):len(e.Name)], Value: both[len(e.Name):]}
}

// keepName is keep without the value.
func (r *run) keepName(e Element) Element { return r.keep(Element{Name: e.Name}) }

// collect skips some elements of a walk, and keeps at most limit of the others.
func (r *run) collect(s span, reverse bool, skip, limit int64, keep func(Element) Element) (kept []Element) {
	if limit = min(limit, r.head.Count-skip); limit <= 0 {
		return nil
	}
	pass := func(take func(Element) bool) {
		passed := int64(0)
		r.walk(s, reverse, func(e Element) bool {
			passed++
			return passed <= skip || take(keep(e)) && passed-skip < limit
		})
	}
	before := r.cost
	// The span may end long before the limit, so only a read that is expensive anyway risks a second pass.
	mayDoubt := r.foresees() && r.cmd.Patient
	doubts := false
	take := func(e Element) bool {
		kept = append(kept, e)
		doubts = mayDoubt && r.looksTooLarge(before, len(kept), limit)
		return !doubts
	}
	pass(take)
	if !doubts {
		return kept
	}
	r.cost = before
	kept = kept[:0]
	mayDoubt = false
	if r.fits(func() { pass(func(Element) bool { return true }) }) {
		pass(take)
	}
	return kept
}

// put adds or replaces an element, and reports whether it is new.
func (r *run) put(name, value []byte) bool {
	old, found := r.get(name)
	if found {
		r.replace(Element{Name: name, Value: value}, old)
	} else {
		r.insert(Element{Name: name, Value: value})
	}
	return !found
}

// insert adds an element that is known to be new.
func (r *run) insert(e Element) {
	r.reuseStale(e.Name)
	if r.write(e) {
		r.head.Count++
		if r.head.Type != SortedSet && r.head.hasIndex() {
			r.recount(r.head.Type.elementKey(e.Name), 1)
		}
	}
}

// replace gives an existing element a new value. Only a sorted set needs the old one.
func (r *run) replace(e Element, old []byte) {
	if r.head.Type == SortedSet {
		r.unorder(Element{Name: e.Name, Value: old})
	}
	r.write(e)
}

func (r *run) write(e Element) bool {
	if !r.rules.allows(r.head.Type, e) {
		r.fail(elementSizeError(len(e.Name) + len(e.Value)))
	}
	if !r.note(e) {
		return false
	}
	if r.isInline() {
		r.writeInline(e)
		return true
	}
	t := r.head.Type
	rec := t.record(e)
	if r.store(rec); t == SortedSet {
		rec = scoreRecord(e)
		r.store(rec)
		r.recount(rec.Key, 1)
	}
	if t.ordered() {
		r.widenBounds(rec.Key)
	}
	return true
}

// delete removes an element if it exists, and reports that.
func (r *run) delete(name []byte) bool {
	value, found := r.get(name)
	if found {
		r.remove(Element{Name: name, Value: value})
	}
	return found
}

// remove removes elements that are known to exist. Only a sorted set needs their values.
func (r *run) remove(elements ...Element) {
	for _, e := range elements {
		if r.head.Count == 0 {
			r.fail(ErrInconsistent)
		}
		if !r.note(Element{Name: e.Name, Deleted: true}) {
			return
		}
		if r.isInline() {
			r.removeInline(e.Name)
			r.head.Count--
			continue
		}
		key := r.head.Type.elementKey(e.Name)
		r.store(Record{Key: key, Deleted: true})
		if r.head.Count--; r.head.Type == SortedSet {
			r.unorder(e)
		} else if r.head.Type.ordered() {
			r.loosenBounds(key)
			r.recount(key, -1)
		}
	}
}

func (r *run) unorder(e Element) {
	key := scoreRecord(e).Key
	r.store(Record{Key: key, Deleted: true})
	r.loosenBounds(key)
	r.recount(key, -1)
}

// note adds a change to the patch, and reports whether it may be made.
func (r *run) note(e Element) bool {
	if !r.spend(Cost{Changed: e.Size()}) {
		return false
	}
	r.changed, r.changes.Elements = true, append(r.changes.Elements, e)
	return true
}

func (r *run) store(rec Record) {
	if r.spendSteps(accessSteps, rec.Key, rec.Value) {
		r.records.put(rec)
	}
}

// RemoveAll deletes the records of all elements, and returns the cost. It is meant for small collections.
// Afterwards, only Written may be used.
func (c *Collection) RemoveAll() (Cost, error) {
	if c.head.hasGroupRecords() || c.head.Type == Namespace { // their number is unknown
		return Cost{}, ErrOverBudget
	}
	r := run{Collection: c}
	r.confine(func() { r.remove(r.collect(r.whole(), false, 0, r.head.Count, r.keepToRemove)...) })
	return r.cost, r.err
}

// keepToRemove keeps what remove needs.
func (r *run) keepToRemove(e Element) Element {
	if r.head.Type == SortedSet {
		return r.keep(e)
	}
	return r.keepName(e)
}
