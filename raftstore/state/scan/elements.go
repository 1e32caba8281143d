package scan

import (
	"bytes"
	"errors"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file serves Spec.Elements. It reads them through the scan's cursor, so they are from its view.

// expansion is a collection with pages that are still to be returned.
type expansion struct {
	item    Item // without a page
	dataKey []byte
	content *collection.Collection
	next    []byte // the cursor of the next page
	summed  int    // with Spec.Summing, the bytes of the earlier pages
}

// expand starts on the collection that the walk has found, and reports false for a string.
func (s *Scan) expand() (bool, error) {
	w := s.walk.(*pass) // see Spec.Validate
	head, err := w.value.Head()
	if err != nil || !w.value.Collection {
		return false, err
	}
	s.open = &expansion{
		item:    Item{Key: bytes.Clone(w.key()), Value: head.Encode(), Version: w.value.Version, Expires: w.value.Expires, Collection: true},
		dataKey: bytes.Clone(s.probe.at.Key()),
		content: state.OpenCollection(forward{&s.probe}, w.slot, head), next: s.spec.Within,
	}
	s.spec.Within = nil
	return true, nil
}

// takeElements adds the next page of the open collection. The key is covered only by its last page, so a
// scan that resumes in another view returns the collection from its start.
func (s *Scan) takeElements(p *Page) error {
	x := s.open
	page, next, err := x.content.Page(x.next)
	if err != nil {
		return err
	}
	page.Incomplete = page.Incomplete || next != nil
	item := x.item
	if s.spec.Summing != nil {
		s.sumElements(p, page.Elements, next == nil)
	} else {
		item.Page = page.Encode()
		p.Items, p.Bytes = append(p.Items, item), p.Bytes+item.bytes()
	}
	if x.next, p.Within = next, next; next != nil {
		return nil
	}
	p.Count++
	s.open, s.last = nil, append(s.last[:0], item.Key...)
	s.cost.Seeks++
	s.walk.(*pass).bound()
	s.probe.at.SeekGE(x.dataKey) // where the walk has left it
	return s.probe.at.Error()
}

// forward is as much of state.Records as reading pages needs.
type forward struct{ *probe }

func (forward) Get([]byte) ([]byte, bool, error) { return nil, false, errors.ErrUnsupported }

func (f forward) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	if reverse {
		return errors.ErrUnsupported
	}
	if f.bounder != nil {
		f.bounder.Bound(from, to)
	}
	f.cost.Seeks++
	for ok := f.at.SeekGE(from); ok && bytes.Compare(f.at.Key(), to) < 0; ok = f.at.Next() {
		f.cost.Examined++
		if value, err := f.at.ValueAndErr(); err != nil || !visit(f.at.Key(), value) {
			return err
		}
	}
	return f.at.Error()
}
