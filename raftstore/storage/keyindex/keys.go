package keyindex

import (
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// The index follows the last slot in the state database:
//
//	0xf0             the record: which slots are covered, and which await a sweep
//	0xf1 user key    an entry, with an empty value
const (
	recordPrefix = 0xf0
	entryPrefix  = 0xf1
)

var recordKey = []byte{recordPrefix}

// Key appends the entry of a user's key to dst.
func Key(dst, userKey []byte) []byte { return append(append(dst, entryPrefix), userKey...) }

// UserKey returns the user's key that an entry names. It aliases entry.
func UserKey(entry []byte) []byte { return entry[1:] }

// Span returns the bounds of the entries of the user's keys in [from, to). An empty to means that
// there is no upper limit.
func Span(from, to []byte) (lower, upper []byte) {
	if len(to) == 0 {
		return Key(nil, from), []byte{entryPrefix + 1}
	}
	return Key(nil, from), Key(nil, to)
}

// Bounds returns the span of the whole index. Every other key of the database is below it.
func Bounds() (from, to []byte) { return []byte{recordPrefix}, []byte{entryPrefix + 1} }

// indexed returns the slot and the user's key of a database key that needs an entry.
func indexed(k []byte) (slot shardmap.Slot, userKey []byte, ok bool) {
	slot, userKey, ok = state.ParseDataKey(k)
	return slot, userKey, ok && slot != shardmap.SystemSlot
}
