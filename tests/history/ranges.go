package history

import "fmt"

// The leaves of a Txn that have a Range, besides Scan.
const (
	Count     Kind = "count"     // Sum is the number of keys
	Empty     Kind = "empty"     // compares: the range has no key
	Unchanged Kind = "unchanged" // compares: the range has not changed since the Scan with the same Token
)

// Range is what a leaf has asked and learned about the keys in [From, To).
type Range struct {
	From      string `json:"from"`
	To        string `json:"to"`
	Reverse   bool   `json:"reverse,omitempty"`
	Limit     int    `json:"limit,omitempty"`
	KeysOnly  bool   `json:"keys_only,omitempty"`
	Separator string `json:"separator,omitempty"` // of a List of the prefix From
	Token     string `json:"token,omitempty"`     // a unique name for a Scan that one Unchanged refers to

	Items []Item `json:"items,omitempty"` // only their keys and values
	False bool   `json:"false,omitempty"` // the comparison did not hold
}

// Contains reports whether the key is in the range.
func (r *Range) Contains(key string) bool { return r.From <= key && key < r.To }

func (r *Range) String() string {
	s := fmt.Sprintf("[%s, %s)", r.From, r.To)
	if r.Reverse {
		s += " reverse"
	}
	if r.Limit > 0 {
		s += fmt.Sprintf(" limit %d", r.Limit)
	}
	if r.Token != "" {
		s += " token " + r.Token
	}
	if r.False {
		s += " is false"
	}
	return s + listed("items", r.Items, func(it Item) string { return it.Key + "=" + it.Value })
}
