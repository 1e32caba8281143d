package state

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
)

// This file gives changes their previous values. Each entry names the prefixes for which it does so, and a
// shard stores nothing about them (docs/design/watches.md).

const (
	// MaxPreviousBytes bounds the previous values of one entry. The first that does not fit, and all after
	// it, are not recorded. Changing it would make the histories of replicas differ (EV2).
	MaxPreviousBytes = MaxValueBytes

	// AllKeys stands for the empty prefix.
	AllKeys = "*"

	maxPrefixListBytes = 1000 // with one byte between prefixes

	formatPrevious = 0x20 // in the format of an entry that has PreviousPrefixes
)

// PreviousPrefixes selects the keys whose previous values are recorded, in every database.
type PreviousPrefixes []string

// Validate reports why an entry cannot carry the prefixes.
func (p PreviousPrefixes) Validate() error {
	for _, prefix := range p {
		if len(prefix) == 0 || len(prefix) > math.MaxUint8 {
			return fmt.Errorf("a prefix must have 1 to %d bytes, not %d", math.MaxUint8, len(prefix))
		}
	}
	if size := len(strings.Join(p, ",")); size > maxPrefixListBytes {
		return fmt.Errorf("the list of prefixes has %d bytes; the limit is %d", size, maxPrefixListBytes)
	}
	return nil
}

// For returns the prefixes if the operations may change a key under them, so that other entries do not grow.
func (p PreviousPrefixes) For(ops []Op) PreviousPrefixes {
	if len(p) == 0 {
		return nil
	}
	for i := range ops {
		if ops[i].Kind == OpStep { // its keys may be in intents
			return p
		}
		for key := range ops[i].Keys() {
			if p.cover(key) {
				return p
			}
		}
	}
	return nil
}

func (p PreviousPrefixes) cover(stored []byte) bool {
	key := database.Key(stored)
	return slices.ContainsFunc(p, func(prefix string) bool { return prefix == AllKeys || bytes.HasPrefix(key, []byte(prefix)) })
}

func (p PreviousPrefixes) appendTo(dst []byte) []byte {
	if err := p.Validate(); err != nil {
		panic("state: encoding invalid prefixes: " + err.Error())
	}
	return appendBytes(dst, encodePrefixes(p))
}

func (c *cursor) previousPrefixes() PreviousPrefixes {
	prefixes, err := decodePrefixes(c.bytes(c.limited(maxPrefixListBytes + 2))) // the format, and the first length
	if err != nil || len(prefixes) == 0 {
		c.invalidate()
	}
	return prefixes
}

// previousBudget is what the current entry still records.
type previousBudget struct {
	prefixes PreviousPrefixes
	bytes    int
}

// recordPrevious completes changes that are not in the batch yet. Those of one key are in version order.
func (m *Machine) recordPrevious(store Records, changes []Change) (err error) {
	if len(m.previous.prefixes) == 0 {
		return nil
	}
	latest := make(map[string]*Change)
	for i := range changes {
		c := &changes[i]
		if !m.previous.prefixes.cover(c.Key) {
			continue
		}
		if earlier := latest[string(c.Key)]; earlier != nil {
			c.Previous = earlier.result()
		} else {
			c.Previous, err = m.storedString(store, c.Key)
		}
		if err != nil {
			return err
		}
		if c.Previous != nil {
			m.previous.bytes -= len(c.Previous.Data)
		}
		if m.previous.bytes < 0 { // reading on would cost unbounded time
			c.Previous, m.previous = nil, previousBudget{}
			return nil
		}
		latest[string(c.Key)] = c
	}
	return nil
}

// storedString returns a copy of what a key holds, in the form of Change.Previous.
func (m *Machine) storedString(store Records, key []byte) (*Value, error) {
	m.key = DataKey(m.key[:0], SlotFor(m.record.Shard, key), key)
	raw, found, err := store.Get(m.key)
	if err != nil || !found {
		return &Value{}, err
	}
	v, err := DecodeValue(raw)
	if err != nil || v.Collection {
		return nil, err
	}
	v.Data = bytes.Clone(v.Data)
	return &v, nil
}

// result returns the Previous of the key's next change.
func (c *Change) result() *Value {
	after := &Value{Version: c.Version, Expires: c.Expires, Ephemeral: c.Ephemeral}
	switch {
	case c.Kind == ChangeDelete, c.Kind == ChangeExpire:
		return &Value{}
	case c.Kind == ChangePut:
		after.Data = c.Value
	case c.Kind == ChangeDeadline && c.Previous != nil:
		after.Data = c.Previous.Data
	default:
		return nil
	}
	return after
}
