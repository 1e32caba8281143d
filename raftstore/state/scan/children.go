package scan

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/database"
)

// This file has what a separator adds to a scan. Names are in the same order as their keys, and the
// keys of a child are contiguous, so a listing is a scan that skips the rest of each child.

// nameOf returns the name of the item that a key belongs to: a child, or else the key itself.
func (s *Spec) nameOf(key []byte) (name []byte, isChild bool) {
	if len(s.Separator) == 0 || len(key) < s.PrefixLength {
		return key, false
	}
	i := bytes.Index(key[s.PrefixLength:], s.Separator)
	if i < 0 {
		return key, false
	}
	return key[:s.PrefixLength+i+len(s.Separator)], true
}

// skipPast narrows the range to the keys of the items that come after a name, and reports whether
// there may be any. An empty name skips nothing.
func (s *Spec) skipPast(name []byte) bool {
	in := s.span()
	switch child, inChild := s.nameOf(name); {
	case len(name) == 0:
	case !inChild, s.Reverse && len(child) == len(name):
		in = in.after(name, s.Reverse)
	case s.Reverse: // the child's name is less than this one, so all of the child is still to come
		if end := database.PrefixEnd(child); end != nil {
			in = in.below(end)
		}
	default:
		end := database.PrefixEnd(child)
		if end == nil {
			return false
		}
		in = in.startingAt(end)
	}
	s.From, s.To = in.from, in.to
	return !in.empty()
}

// skipChild leaves the child that was just found.
func (s *Scan) skipChild() {
	if !s.spec.skipPast(s.last) {
		s.done = true
	}
	s.walk.narrowed()
}
