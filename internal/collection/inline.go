package collection

import (
	"bytes"
	"slices"
)

// This file keeps the elements of a small hash or set in its head (docs/design/collections.md). The section is their names and
// values with their lengths, in the order of insertion. Such a collection has no records, and therefore no
// ID. Once it exceeds a limit, it moves to records and stays there.
const (
	maxInlineCount = 32
	maxInlineBytes = 1024
)

// Inline reports whether the head holds all elements.
func (h Head) Inline() bool { return h.InlineSize() > 0 }

// InlineSize returns how many bytes of the head are elements.
func (h Head) InlineSize() int { return len(h.sections[sectionInline]) }

// SizeAsRecords returns about what Growth would count for the elements in the head, so that moving an element
// between the two forms does not look like growth.
func (h Head) SizeAsRecords() int {
	if !h.Inline() {
		return 0
	}
	return h.InlineSize() + int(h.Count)*digestBytes
}

// startsInline reports whether the collection is new, and its first element belongs in the head.
func (r *run) startsInline() bool {
	hasRecords := r.head.ID != (ID{}) || r.records.written != nil
	return r.rules >= Rules5 && (r.head.Type == Hash || r.head.Type == Set) && !hasRecords
}

// inlined returns the elements in the head. A command decodes them once, and settle stores its changes.
func (r *run) inlined() []Element {
	if r.inline != nil || !r.head.Inline() {
		return r.inline
	}
	r.inline = make([]Element, 0, min(r.head.Count, maxInlineCount)+1)
	d := decoder{rest: []byte(r.head.sections[sectionInline])}
	for d.more() {
		r.inline = append(r.inline, Element{Name: d.field(), Value: d.field()})
	}
	if d.failed || int64(len(r.inline)) != r.head.Count {
		r.fail(ErrInconsistent)
	}
	return r.inline
}

// isInline is Head.Inline during a command.
func (r *run) isInline() bool { return r.head.Inline() || r.startsInline() }

// findInline returns the index of an element in r.inline, or -1.
func (r *run) findInline(name []byte) int {
	r.spendSteps(accessSteps, name, nil)
	return slices.IndexFunc(r.inlined(), func(e Element) bool { return bytes.Equal(e.Name, name) })
}

func (r *run) getInline(name []byte) (value []byte, found bool) {
	i := r.findInline(name)
	if i < 0 || r.err != nil {
		return nil, false
	}
	return r.inline[i].Value, true
}

// walkInline visits the elements in the order of the records that they would have, so that a cursor stays
// valid when the collection outgrows its head.
func (r *run) walkInline(s span, reverse bool, visit func(Element) bool) {
	type keyed struct {
		key []byte
		Element
	}
	inSpan := make([]keyed, 0, len(r.inlined()))
	for _, e := range r.inline {
		key := r.head.Type.elementKey(e.Name)
		if bytes.Compare(s.from, key) <= 0 && bytes.Compare(key, s.to) < 0 {
			inSpan = append(inSpan, keyed{key, e})
		}
	}
	slices.SortFunc(inSpan, func(a, b keyed) int { return bytes.Compare(a.key, b.key) })
	if reverse {
		slices.Reverse(inSpan)
	}
	r.spendSteps(len(r.inline), nil, nil)
	for _, e := range inSpan {
		if r.err != nil || !visit(e.Element) {
			return
		}
	}
}

func (r *run) writeInline(e Element) {
	if i := r.findInline(e.Name); i >= 0 {
		r.inline[i] = e
	} else {
		r.inline = append(r.inline, e)
	}
	if len(r.inline) > maxInlineCount || len(e.Name)+len(e.Value) > maxInlineBytes {
		r.moveToRecords()
	}
}

func (r *run) removeInline(name []byte) {
	if i := r.findInline(name); i >= 0 {
		r.inline = slices.Delete(r.inline, i, i+1)
	}
}

// settleInline stores what a command has done to the elements in the head.
func (r *run) settleInline() {
	if r.inline == nil || !r.changed {
		return
	}
	section := make([]byte, 0, maxInlineBytes)
	for _, e := range r.inline {
		section = appendField(appendField(section, e.Name), e.Value)
	}
	if len(section) > maxInlineBytes {
		r.moveToRecords()
		return
	}
	r.head.sections[sectionInline] = string(section)
}

func (r *run) moveToRecords() {
	for _, e := range r.inline {
		r.store(r.head.Type.record(e))
	}
	r.inline, r.head.sections[sectionInline] = nil, ""
}
