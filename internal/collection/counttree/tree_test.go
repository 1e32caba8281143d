package counttree

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

type memoryStore struct {
	pages map[PageID][]byte
	reads int
}

func (s *memoryStore) ReadPage(id PageID) ([]byte, error) {
	s.reads++
	return bytes.Clone(s.pages[id]), nil
}

func (s *memoryStore) WritePage(id PageID, content []byte) {
	s.pages[id] = content
	if content == nil {
		delete(s.pages, id)
	}
}

// model is the segments in order.
type model []entry

func (m model) set(e entry) model {
	i, found := slices.BinarySearchFunc(m, e, func(a, b entry) int { return bytes.Compare(a.from, b.from) })
	if found {
		return slices.Replace(m, i, i+1, e)
	}
	return slices.Insert(m, i, e)
}

func (m model) remove(from, to int64) model {
	var rank int64
	for i, e := range m {
		for range e.count {
			if from <= rank && rank < to {
				m[i].count--
			}
			rank++
		}
	}
	return slices.DeleteFunc(m, func(e entry) bool { return e.count == 0 })
}

func (m model) check(t *testing.T, root Root, store *memoryStore) {
	t.Helper()
	tree, before := Open(root, store), int64(0)
	for i, e := range m {
		want := Segment{From: e.from, Before: before, Count: e.count}
		if i+1 < len(m) {
			want.To = m[i+1].from
		}
		expect := func(got Segment, err error) {
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("segment %d is %+v, %v; want %+v", i, got, err, want)
			}
		}
		expect(tree.Find(e.from))
		expect(tree.Find(append(slices.Clip(e.from), 0)))
		expect(tree.At(before))
		before += e.count
		expect(tree.At(before - 1))
	}
	if root.Count != before || len(store.pages) != len(tree.pages) {
		t.Fatalf("the count is %d, want %d; %d of %d pages are in use", root.Count, before, len(tree.pages), len(store.pages))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheTreeAgreesWithAModel(t *testing.T) {
	tallest := 0
	for seed, width := range []int{4, 4, 200, 200} { // long keys make tall trees
		random, store := rand.New(rand.NewPCG(uint64(seed), 0)), &memoryStore{pages: map[PageID][]byte{}}
		var root Root
		var m model
		for range 60 {
			tree := Open(root, store)
			for range random.IntN(300) {
				e := entry{from: fmt.Appendf(nil, "%0*d", width, random.IntN(5000)), count: 1 + random.Int64N(4)}
				must(t, tree.Set(e.from, e.count))
				m = m.set(e)
			}
			for range random.IntN(4) {
				middle, reach := random.Int64N(tree.Count+1), random.Int64N(1<<random.IntN(14))
				must(t, tree.Remove(middle-reach, middle+reach+1))
				m = m.remove(middle-reach, middle+reach+1)
			}
			tree.Flush()
			root, tallest = tree.Root, max(tallest, tree.Height)
			m.check(t, root, store)
		}
	}
	if tallest < 3 {
		t.Errorf("the tallest tree had %d levels", tallest)
	}
}

func TestRemoveReadsFewPagesAndShortensTheTree(t *testing.T) {
	store := &memoryStore{pages: map[PageID][]byte{}}
	tree := Open(Root{}, store)
	for i := range 10_000 {
		must(t, tree.Set(fmt.Appendf(nil, "%05d", i), 1))
	}
	tree.Flush()
	pages := len(store.pages)
	tree = Open(tree.Root, store)
	must(t, tree.Remove(5, tree.Count))
	if store.reads > pages/16 || len(store.pages) != 1 || tree.Height != 1 {
		t.Errorf("read %d of %d pages, and left %d on %d levels", store.reads, pages, len(store.pages), tree.Height)
	}
}

func TestATruncatedPageIsAnError(t *testing.T) {
	content := (&page{entries: []entry{{from: []byte("a"), count: 300}, {from: []byte("bc"), count: 1}}}).encode()
	for n := range content {
		tree := Open(Root{Page: 1, Height: 1, Count: 301}, &memoryStore{pages: map[PageID][]byte{1: content[:n]}})
		if _, err := tree.At(0); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d of %d bytes give %v", n, len(content), err)
		}
	}
}
