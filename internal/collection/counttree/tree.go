package counttree

import (
	"bytes"
	"errors"
	"maps"
	"slices"
)

// ErrDamaged means that a page is missing or malformed.
var ErrDamaged = errors.New("a page of the tree of counts is missing or malformed")

// PageID names a page. The first is 1.
type PageID uint64

// Store holds the pages. Slices belong to their receiver.
type Store interface {
	// ReadPage returns nil if there is no such page.
	ReadPage(PageID) ([]byte, error)
	// WritePage deletes the page if the content is nil.
	WritePage(id PageID, content []byte)
}

// Root is what the owner of a tree keeps beside its pages. The zero value is an empty tree.
type Root struct {
	Page     PageID
	Height   int   // 0 if the tree is empty, and 1 if Page is a leaf
	Count    int64 // of the keys in all segments
	LastPage PageID
}

// Segment is the keys in [From, To). To is nil for the last segment.
type Segment struct {
	From, To []byte
	Before   int64 // how many keys are in earlier segments
	Count    int64
}

// Tree keeps the pages that it has read or changed in memory. After an error, it must be discarded.
type Tree struct {
	Root
	store Store
	pages map[PageID]*page
}

// Open returns a tree without reading anything.
func Open(root Root, store Store) Tree { return Tree{Root: root, store: store} }

// Find returns the segment with a key, which must not be below the first segment.
func (t *Tree) Find(key []byte) (Segment, error) {
	return t.descend(func(p *page, _ int64) int { return p.search(key) })
}

// At returns the segment with a rank, which must be below Count.
func (t *Tree) At(rank int64) (Segment, error) {
	return t.descend(func(p *page, before int64) (i int) {
		for ; i < len(p.entries)-1 && before+p.entries[i].count <= rank; i++ {
			before += p.entries[i].count
		}
		return i
	})
}

func (t *Tree) descend(choose func(p *page, before int64) int) (s Segment, err error) {
	id := t.Page
	for range t.Height {
		p, err := t.load(id)
		if err != nil {
			return Segment{}, err
		}
		i := choose(p, s.Before)
		s.Before += sum(p.entries[:i])
		if i+1 < len(p.entries) {
			s.To = p.entries[i+1].from
		}
		s.From, s.Count, id = p.entries[i].from, p.entries[i].count, p.entries[i].child
	}
	return s, nil
}

// Set gives the segment that begins at a key a positive count, and adds it if there is none.
func (t *Tree) Set(from []byte, count int64) (err error) {
	top := []entry{{from: from, count: count}}
	if t.Height > 0 {
		top, err = t.set(t.Page, t.Height, top[0])
		if err != nil {
			return err
		}
	}
	if t.Height == 0 || len(top) > 1 {
		t.Page = t.create(top).id
		t.Height++
	}
	t.Count = sum(top)
	return nil
}

// set returns the entries for the parent of the page: two if it has split, and otherwise one.
func (t *Tree) set(id PageID, height int, segment entry) ([]entry, error) {
	p, err := t.load(id)
	if err != nil {
		return nil, err
	}
	i := p.search(segment.from)
	switch order := bytes.Compare(segment.from, p.entries[i].from); {
	case height > 1:
		children, err := t.set(p.entries[i].child, height-1, segment)
		if err != nil {
			return nil, err
		}
		p.entries = slices.Replace(p.entries, i, i+1, children...)
	case order == 0:
		p.entries[i] = segment
	case order < 0:
		p.entries = slices.Insert(p.entries, i, segment)
	default:
		p.entries = slices.Insert(p.entries, i+1, segment)
	}
	p.changed = true
	if !p.overflows() {
		return []entry{p.summary()}, nil
	}
	half := len(p.entries) / 2
	sibling := t.create(slices.Clone(p.entries[half:]))
	p.entries = p.entries[:half]
	return []entry{p.summary(), sibling.summary()}, nil
}

// Remove takes the keys with ranks in [from, to) out of the counts, and ignores ranks that do not exist.
// A segment that loses all its keys becomes part of the one before it. At most two leaves are read.
func (t *Tree) Remove(from, to int64) error {
	rest, err := t.remove(entry{count: t.Count, child: t.Page}, t.Height, from, to)
	if err != nil || rest.count == t.Count {
		return err
	}
	t.Count = rest.count
	if t.Count == 0 {
		t.Page, t.Height = 0, 0
	}
	return t.shorten()
}

// remove returns what remains of an entry. The height is that of its child, and ranks count from its start.
func (t *Tree) remove(e entry, height int, from, to int64) (entry, error) {
	switch removed := min(to, e.count) - max(from, 0); {
	case removed <= 0:
		return e, nil
	case height == 0:
		e.count -= removed
		return e, nil
	case height == 1 && removed == e.count:
		t.free(e.child)
		return entry{}, nil
	}
	p, err := t.load(e.child)
	if err != nil {
		return entry{}, err
	}
	kept := p.entries[:0]
	for _, child := range p.entries {
		rest, err := t.remove(child, height-1, from, to)
		if err != nil {
			return entry{}, err
		}
		if rest.count > 0 {
			kept = append(kept, rest)
		}
		from, to = from-child.count, to-child.count
	}
	if len(kept) == 0 {
		t.free(p.id)
		return entry{}, nil
	}
	p.entries, p.changed = kept, true
	return p.summary(), nil
}

// shorten replaces a root that has only one child.
func (t *Tree) shorten() error {
	for ; t.Height > 1; t.Height-- {
		root, err := t.load(t.Page)
		if err != nil || len(root.entries) > 1 {
			return err
		}
		t.Page = root.entries[0].child
		t.free(root.id)
	}
	return nil
}

// Flush writes the pages that differ from those in the store.
func (t *Tree) Flush() {
	if len(t.pages) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(t.pages)) {
		p := t.pages[id]
		if !p.changed {
			continue
		}
		content := p.encode()
		if !bytes.Equal(content, p.stored) {
			t.store.WritePage(id, content)
		}
		p.stored, p.changed = content, false
	}
}

func (t *Tree) load(id PageID) (*page, error) {
	if p := t.pages[id]; p != nil {
		return p, nil
	}
	content, err := t.store.ReadPage(id)
	if err != nil {
		return nil, err
	}
	entries := decodeEntries(content)
	if len(entries) == 0 {
		return nil, ErrDamaged
	}
	return t.keep(&page{id: id, entries: entries, stored: content}), nil
}

func (t *Tree) create(entries []entry) *page {
	t.LastPage++
	return t.keep(&page{id: t.LastPage, entries: entries, changed: true})
}

func (t *Tree) keep(p *page) *page {
	if t.pages == nil {
		t.pages = make(map[PageID]*page)
	}
	t.pages[p.id] = p
	return p
}

func (t *Tree) free(id PageID) {
	delete(t.pages, id)
	t.store.WritePage(id, nil)
}
