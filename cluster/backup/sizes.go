package backup

import "github.com/ringfort/ringfort/internal/database"

// Sizes are the lengths of a key and of a value or element, as max-key-bytes and max-value-bytes count them.
type Sizes struct {
	Key   int `json:"key"`
	Value int `json:"value"`
}

// Within reports whether neither size exceeds its limit.
func (s Sizes) Within(limits Sizes) bool { return s.Key <= limits.Key && s.Value <= limits.Value }

// Known is false for the sizes of packs from release 0.4.0 and earlier. No key is empty.
func (s Sizes) Known() bool { return s.Key > 0 }

func (s *Sizes) Raise(to Sizes) { s.Key, s.Value = max(s.Key, to.Key), max(s.Value, to.Value) }

// SizesOf measures a record or a change. A patch counts as a whole, which is an upper bound for its elements.
func SizesOf(key, value []byte) Sizes {
	return Sizes{len(database.Key(StoredKey(string(key)))), len(value)}
}
