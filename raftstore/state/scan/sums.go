package scan

import "github.com/ringfort/ringfort/internal/collection"

// This file serves Spec.Summing.

// maxSummedBytes bounds the work for a page when the values are large.
const maxSummedBytes = 16 << 20

// Summing says which keys share a Sum: those that a listing with this separator gives one name. Without a
// separator, all keys share one, which has no name.
type Summing struct {
	Separator    []byte
	PrefixLength int
}

// Sum is the size of those keys with one name that a page covers.
type Sum struct {
	Name  string
	Keys  uint64
	Bytes uint64 // of the keys, values and elements
}

// addToSum adds a key with so many bytes of content to the page.
func (s *Scan) addToSum(p *Page, key []byte, content int) {
	var name []byte
	if by := s.spec.Summing; len(by.Separator) > 0 {
		name, _ = (&Spec{Separator: by.Separator, PrefixLength: by.PrefixLength}).nameOf(key)
	}
	if len(p.Sums) == 0 {
		s.sumOf = make(map[string]int)
	}
	i, found := s.sumOf[string(name)]
	if !found {
		i = len(p.Sums)
		p.Sums = append(p.Sums, Sum{Name: string(name)})
		p.Bytes += itemOverhead + len(name)
		s.sumOf[p.Sums[i].Name] = i
	}
	p.Sums[i].Keys++
	p.Sums[i].Bytes += uint64(len(key) + content)
}

// sumString adds the string that the walk has found.
func (s *Scan) sumString(p *Page, key []byte) {
	content := len(s.walk.(*pass).value.Data) // see Spec.Validate
	s.summed += content
	s.addToSum(p, key, content)
}

// sumElements adds a page of the open collection. Only its last page makes it a part of a sum.
func (s *Scan) sumElements(p *Page, elements []collection.Element, last bool) {
	for _, e := range elements {
		s.open.summed += len(e.Name) + len(e.Value)
		s.summed += len(e.Name) + len(e.Value)
	}
	if last {
		s.addToSum(p, s.open.item.Key, s.open.summed)
	}
}
