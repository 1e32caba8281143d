package kvjson

import (
	"encoding/json"
	"fmt"
)

type txnJSON struct {
	If        []compareJSON `json:"if"`
	Then      []opJSON      `json:"then"`
	Else      []opJSON      `json:"else"`
	CrossSlot bool          `json:"cross_slot"`
}

type compareJSON struct {
	Key
	Value
	rangeJSON
	Is      string  `json:"is"`
	Version *uint64 `json:"version"`
	Absent  bool    `json:"absent"`
	Present bool    `json:"present"`
}

type opJSON struct {
	Op string `json:"op"`
	Key
	Value
	By       *int64  `json:"by"`
	TTL      ttlJSON `json:"ttl"`
	KeepTTL  bool    `json:"keep_ttl"`
	Previous bool    `json:"prev"`
}

// ttlJSON is a TTL as it was written: a string, or a number of seconds.
type ttlJSON string

// UnmarshalJSON implements json.Unmarshaler.
func (t *ttlJSON) UnmarshalJSON(text []byte) error {
	if c := text[0]; c == '-' || '0' <= c && c <= '9' {
		*t = ttlJSON(text)
		return nil
	}
	return wrongType(`"ttl"`, json.Unmarshal(text, (*string)(t))) // the decoder does not add the field's name
}

// ParseTxn parses a transaction. An array or object with more than maxLen elements causes
// [ErrTooLong].
func ParseTxn(text []byte, maxLen int) (t Txn, err error) {
	var in txnJSON
	if err := decodeStrictly(text, maxLen, &in); err != nil {
		return t, err
	}
	t.CrossSlot = in.CrossSlot
	if t.If, err = convertAll("comparison", "if", in.If, compareJSON.compare); err != nil {
		return t, err
	}
	if t.Then, err = convertAll("operation", "then", in.Then, opJSON.op); err != nil {
		return t, err
	}
	t.Else, err = convertAll("operation", "else", in.Else, opJSON.op)
	return t, err
}

// CountElements returns how many comparisons and operations ParseTxn would allocate for, without
// allocating anything itself. An empty list counts as one. The text need not be valid.
func CountElements(text []byte) (n int) {
	const listDepth = 2 // the lists are fields of the outermost object
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case quoted:
		case c == '{' || c == '[':
			if depth++; depth == listDepth {
				n++
			}
		case c == '}' || c == ']':
			depth--
		case c == ',' && depth == listDepth:
			n++
		}
	}
	return n
}

func convertAll[In, Out any](noun, list string, in []In, convert func(In) (Out, error)) (all []Out, err error) {
	for i := range in {
		out, err := convert(in[i])
		if err != nil {
			return nil, fmt.Errorf("%s %d of %q: %w", noun, i+1, list, err)
		}
		all = append(all, out)
	}
	return all, nil
}

func (c compareJSON) compare() (Compare, error) {
	if c.rangeJSON != (rangeJSON{}) {
		return c.compareRange()
	}
	key, err := c.Key.bytes()
	if err != nil {
		return Compare{}, err
	}
	value, err := c.Value.bytes()
	if err != nil {
		return Compare{}, err
	}
	return Compare{Key: *key, Is: c.Is, Version: c.Version, Value: value, Absent: c.Absent, Present: c.Present}.Checked()
}

func (o opJSON) op() (Op, error) {
	key, err := o.Key.bytes()
	if err != nil {
		return Op{}, err
	}
	value, err := o.Value.bytes()
	if err != nil {
		return Op{}, err
	}
	return OpSpec{Name: o.Op, Key: *key, Value: value, By: o.By, TTL: string(o.TTL), KeepTTL: o.KeepTTL, Previous: o.Previous}.Checked()
}
