package kvjson

import (
	"cmp"
	"errors"
	"fmt"
)

// Range is a condition on the keys with a prefix, or on those in [From, To).
type Range struct {
	Prefix   string
	From, To string // only without Prefix; an empty To is no bound
	// Unchanged is the position since which the keys must not have changed. If it is nil, the range
	// must be empty.
	Unchanged *string
}

// Checked returns the range as a comparison, or says what is wrong with it.
func (r Range) Checked() (Compare, error) {
	switch {
	case r.To != "" && r.From >= r.To:
		return Compare{}, fmt.Errorf("from (%.64q) must sort before to (%.64q)", r.From, r.To)
	case r.Unchanged != nil && *r.Unchanged == "":
		return Compare{}, errors.New("unchanged needs the position of a scan, but it is empty")
	}
	return Compare{Range: &r}, nil
}

// rangeJSON has the members of a comparison that apply to ranges.
type rangeJSON struct {
	Prefix       *string `json:"prefix"`
	PrefixBase64 *string `json:"prefix_base64"`
	PrefixHex    *string `json:"prefix_hex"`
	From         *string `json:"from"`
	FromBase64   *string `json:"from_base64"`
	FromHex      *string `json:"from_hex"`
	To           *string `json:"to"`
	ToBase64     *string `json:"to_base64"`
	ToHex        *string `json:"to_hex"`
	Unchanged    *string `json:"unchanged"`
	Empty        bool    `json:"empty"`
}

func (c compareJSON) compareRange() (Compare, error) {
	prefix, prefixErr := oneOf("prefix", c.Prefix, c.PrefixBase64, c.PrefixHex)
	from, fromErr := oneOf("from", c.From, c.FromBase64, c.FromHex)
	to, toErr := oneOf("to", c.To, c.ToBase64, c.ToHex)
	switch err := cmp.Or(prefixErr, fromErr, toErr); {
	case err != nil:
		return Compare{}, err
	case c != compareJSON{rangeJSON: c.rangeJSON}:
		return Compare{}, errors.New("a range comparison accepts only prefix, from, to, empty and unchanged")
	case (prefix != nil) == (from != nil || to != nil):
		return Compare{}, errors.New("a range comparison needs either prefix, or one or both of from and to")
	case c.Empty == (c.Unchanged != nil):
		return Compare{}, errors.New(`a range comparison needs exactly one of "empty": true and unchanged`)
	}
	none := new("")
	return Range{Prefix: *cmp.Or(prefix, none), From: *cmp.Or(from, none), To: *cmp.Or(to, none), Unchanged: c.Unchanged}.Checked()
}
