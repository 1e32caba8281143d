package keyindex

import (
	"encoding/binary"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// record is what the database says about its index. No slot is in both sets.
type record struct {
	covered Slots // IX1 holds for these
	stale   Slots // their data was removed or replaced, and their entries await a sweep
}

// A stored record is a format byte followed by the two sets as little-endian words.
const (
	recordFormat = 1
	recordBytes  = 1 + 2*shardmap.Slots/8
)

var errMalformed = kverr.New(kverr.Internal, "the record of the key index is malformed")

// allStale is the record of an index in which no entry can be trusted.
func allStale() (rec record) {
	rec.stale.Add(shardmap.Arc{To: shardmap.Slots})
	return rec
}

// Covered returns the slots for which IX1 holds in a reader's view. It costs one point read. An
// iterator behind the reader must have no upper bound.
func Covered(r state.Reader) (Slots, error) {
	rec, _, err := readRecord(r)
	return rec.covered, err
}

func readRecord(r state.Reader) (rec record, found bool, err error) {
	b, found, err := r.Get(recordKey)
	if err != nil || !found {
		return record{}, false, err
	}
	if len(b) != recordBytes || b[0] != recordFormat {
		return record{}, true, errMalformed
	}
	covered, stale := b[1:], b[1+shardmap.Slots/8:]
	for i := range rec.covered {
		rec.covered[i] = binary.LittleEndian.Uint64(covered[8*i:])
		rec.stale[i] = binary.LittleEndian.Uint64(stale[8*i:])
	}
	return rec, true, nil
}

func (r *record) encode() []byte {
	b := append(make([]byte, 0, recordBytes), recordFormat)
	for _, set := range []*Slots{&r.covered, &r.stale} {
		for _, word := range set {
			b = binary.LittleEndian.AppendUint64(b, word)
		}
	}
	return b
}
