package usage

import (
	"bytes"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// A step ends at stepCost, or after stepTime if the disk is slow. A move of the cursor costs 1.
	stepTime     = 5 * time.Millisecond
	clockCost    = 128 // between two looks at the clock
	stepCost     = 16384
	seekCost     = 16
	bytesPerCost = 256
)

// records reads a view for one step, and adds up what that costs. It implements state.Records.
type records struct {
	at      scan.Cursor
	cost    int
	visited uint64
	bounded bool
	began   time.Time
	timedAt int // the cost at the last look at the clock
	over    bool
}

func newRecords(at scan.Cursor) *records { return &records{at: at, began: time.Now()} }

func (m *Meter) charge(r *records) { m.read += r.visited }

func (r *records) spent() bool {
	if !r.over && r.cost-r.timedAt >= clockCost {
		r.timedAt = r.cost
		r.over = r.cost >= stepCost || time.Since(r.began) >= stepTime
	}
	return r.over
}

// bound spares the cursor the deleted keys beyond a range. The next move must be a seek.
func (r *records) bound(from, to []byte) {
	if b, can := r.at.(scan.Bounder); can {
		b.Bound(from, to)
		r.bounded = true
	}
}

// seek goes to the first key at or after the given one, wherever that is.
func (r *records) seek(key []byte) bool {
	if r.bounded {
		r.bound(state.Span(allSlots))
		r.bounded = false
	}
	r.cost += seekCost
	r.visited++
	return r.at.SeekGE(key)
}

func (r *records) next() bool {
	r.cost++
	r.visited++
	return r.at.Next()
}

func (r *records) value() ([]byte, error) {
	value, err := r.at.ValueAndErr()
	r.cost += len(value) / bytesPerCost
	return value, err
}

// Get implements state.Records.
func (r *records) Get(key []byte) (value []byte, found bool, err error) {
	err = r.Walk(key, append(bytes.Clone(key), 0), false, func(_, v []byte) bool {
		value, found = v, true
		return false
	})
	return value, found, err
}

// Walk implements state.Records.
func (r *records) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	r.bound(from, to)
	r.cost += seekCost
	seek, start, move := r.at.SeekGE, from, r.at.Next
	if reverse {
		seek, start, move = r.at.SeekLT, to, r.at.Prev
	}
	for ok := seek(start); ok && bytes.Compare(r.at.Key(), from) >= 0 && bytes.Compare(r.at.Key(), to) < 0; ok = move() {
		r.cost++
		r.visited++
		value, err := r.value()
		if err != nil || !visit(r.at.Key(), value) {
			return err
		}
	}
	return r.at.Error()
}

// sizeOf returns the size of a key with a value. For a collection, it moves the cursor.
func (r *records) sizeOf(stored []byte, v *state.Value) (uint64, error) {
	if !v.Collection {
		return sizeOf(stored, len(v.Data)), nil
	}
	head, err := v.Head()
	if err != nil {
		return 0, err
	}
	content, err := state.OpenCollection(r, shardmap.SlotOf(stored), head).ContentBytes()
	return sizeOf(stored, content), err
}

// sizeOfKey looks a key up, and returns 0 if it does not exist.
func (r *records) sizeOfKey(stored []byte) (uint64, error) {
	raw, found, err := r.Get(state.DataKey(nil, shardmap.SlotOf(stored), stored))
	if err != nil || !found {
		return 0, err
	}
	v, err := state.DecodeValue(raw)
	if err != nil {
		return 0, err
	}
	return r.sizeOf(stored, &v)
}
