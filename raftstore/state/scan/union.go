package scan

import "bytes"

// union walks the keys of two walkers in key order. They have no key in common. They may share a
// cursor, because the union steps only one of them until that has found a key or is done.
type union struct {
	spec  *Spec
	sides [2]side
	given walker // whose key the last step found; nil if it found none
}

type side struct {
	walker
	ready bool // it is at a key that the union has not given out
}

func newUnion(spec *Spec, a, b walker) *union {
	return &union{spec: spec, sides: [2]side{{walker: a}, {walker: b}}}
}

func (u *union) done() bool { return u.sides[0].spent() && u.sides[1].spent() }
func (u *union) held() int  { return u.sides[0].held() + u.sides[1].held() }

func (s *side) spent() bool { return !s.ready && s.done() }

func (u *union) item(i *Item, withValue bool) error { return u.given.item(i, withValue) }

// key leaves out keys that one side has passed over, since the other may not have come as far.
func (u *union) key() []byte {
	if u.given == nil {
		return nil
	}
	return u.given.key()
}

func (u *union) narrowed() {
	for i := range u.sides {
		if s := &u.sides[i]; !s.ready || !u.spec.span().has(s.key()) {
			s.ready = false
			s.narrowed()
		}
	}
}

// step steps a side that has no key yet, or gives out the first of their keys.
func (u *union) step() (found bool, err error) {
	u.given = nil
	for i := range u.sides {
		if s := &u.sides[i]; !s.ready && !s.done() {
			s.ready, err = s.step()
			return false, err
		}
	}
	first, other := &u.sides[0], &u.sides[1]
	if !first.ready || other.ready && (bytes.Compare(other.key(), first.key()) < 0) != u.spec.Reverse {
		first = other
	}
	if found = first.ready; found {
		u.given, first.ready = first.walker, false
	}
	return found, nil
}
