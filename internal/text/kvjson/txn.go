package kvjson

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Txn is a transaction whose parts are well formed. Sizes and slots have not been checked.
type Txn struct {
	If         []Compare
	Then, Else []Op
	CrossSlot  bool // the keys may be in any slots
}

// Ranges returns the number of range comparisons.
func (t Txn) Ranges() (n int) {
	for _, c := range t.If {
		if c.Range != nil {
			n++
		}
	}
	return n
}

// Compare is a condition. It has only a Range, or a Key with exactly one of Version, Value, Absent and
// Present.
type Compare struct {
	Range           *Range
	Key             string
	Is              string // of Version and Value: "=", "!=", "<" or ">"
	Version         *uint64
	Value           *string
	Absent, Present bool
}

// Checked returns the comparison of a key with the default operator filled in, or says what is wrong with it.
func (c Compare) Checked() (Compare, error) {
	subjects := 0
	for _, given := range []bool{c.Version != nil, c.Value != nil, c.Absent, c.Present} {
		if given {
			subjects++
		}
	}
	switch {
	case subjects != 1:
		return c, errors.New("a comparison needs exactly one of version, value, absent and present")
	case (c.Absent || c.Present) && c.Is != "":
		return c, errors.New(`absent and present do not accept "is"`)
	case c.Absent || c.Present:
		return c, nil
	}
	if c.Is = cmp.Or(c.Is, "="); !slices.Contains([]string{"=", "!=", "<", ">"}, c.Is) {
		return c, fmt.Errorf("%q is not one of = != < >", c.Is)
	}
	return c, nil
}

// Op is an operation of a transaction.
type Op struct {
	Name              string // "put", "del", "add", "get", "expire" or "persist"
	Key, Value        string
	By                int64
	TTL               time.Duration // 0 for none
	KeepTTL, Previous bool
}

// OpSpec is an operation as it was written.
type OpSpec struct {
	Name, Key         string
	Value             *string
	By                *int64
	TTL               string
	KeepTTL, Previous bool
}

// UnknownOp returns the error for an operation name that does not exist.
func UnknownOp(name string) error {
	return fmt.Errorf("unknown operation %q; use put, del, add, get, expire or persist", name)
}

// Checked returns the operation, or says what is wrong with it.
func (s OpSpec) Checked() (op Op, err error) {
	if err := s.checkMembers(); err != nil {
		return op, err
	}
	op = Op{Name: s.Name, Key: s.Key, KeepTTL: s.KeepTTL, Previous: s.Previous}
	if s.Value != nil {
		op.Value = *s.Value
	}
	if s.By != nil {
		op.By = *s.By
	}
	if s.TTL != "" {
		op.TTL, err = ParseTTL("ttl", s.TTL)
	}
	return op, err
}

// checkMembers requires the members that the operation needs, and refuses those that it does not use.
func (s OpSpec) checkMembers() error {
	if !slices.Contains([]string{"put", "del", "add", "get", "expire", "persist"}, s.Name) {
		return UnknownOp(s.Name)
	}
	for _, m := range []struct {
		name       string
		given      bool
		neededBy   string
		acceptedBy []string
	}{
		{"value", s.Value != nil, "put", []string{"put"}},
		{"by", s.By != nil, "add", []string{"add"}},
		{"ttl", s.TTL != "", "expire", []string{"expire", "put"}},
		{"keep_ttl", s.KeepTTL, "", []string{"put"}},
		{"prev", s.Previous, "", []string{"put", "del"}},
	} {
		switch {
		case !m.given && m.neededBy == s.Name:
			return fmt.Errorf("%s needs %q", s.Name, m.name)
		case m.given && !slices.Contains(m.acceptedBy, s.Name):
			return fmt.Errorf("%s does not accept %q", s.Name, m.name)
		}
	}
	if s.TTL != "" && s.KeepTTL {
		return errors.New("ttl and keep_ttl cannot be combined")
	}
	return nil
}
