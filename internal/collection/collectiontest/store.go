package collectiontest

import (
	"maps"
	"slices"
)

// Store implements collection.Store. Every walk looks at all keys.
type Store map[string][]byte

// Get returns the value of a key.
func (s Store) Get(key []byte) ([]byte, bool, error) {
	value, found := s[string(key)]
	return value, found, nil
}

// Walk visits the keys in [from, to). It overwrites what it has passed on, as a real store may.
func (s Store) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	var keys []string
	for key := range s {
		if string(from) <= key && key < string(to) {
			keys = append(keys, key)
		}
	}
	if slices.Sort(keys); reverse {
		slices.Reverse(keys)
	}
	for i, more := 0, true; i < len(keys) && more; i++ {
		key, value := []byte(keys[i]), slices.Clone(s[keys[i]])
		more = visit(key, value)
		clear(key)
		clear(value)
	}
	return nil
}

// DeleteRange deletes the keys in [from, to).
func (s Store) DeleteRange(from, to []byte) {
	maps.DeleteFunc(s, func(key string, _ []byte) bool { return string(from) <= key && key < string(to) })
}
