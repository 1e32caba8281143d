package scan

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// someRows is a row cache that has all that it was given.
type someRows data

func (r someRows) Get(_ shardmap.Slot, key, buf []byte, withData, _ bool) (state.Value, bool) {
	v, known := r[string(key)]
	if withData {
		buf = append(buf, v.Data...)
	}
	v.Data = buf
	return v, known
}

func (r someRows) Add(_ shardmap.Slot, key []byte, v state.Value) {
	v.Data = slices.Clone(v.Data)
	r[string(key)] = v
}

// A transaction relies on the keys that a scan has hidden and on its first expirations, as on its items.
func TestR8_CachedRowsExpireLikeStoredOnesInAScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawNodeCase(t)
		c.spec.ListExpired = true
		outcome := func(rows Rows) string {
			s := NewNode(c.spec, c.parts, NodeCursors{Data: c.data.store(allSlots), Index: indexOf(c.index), Rows: rows})
			items, count, err := run(s, largePages)
			if err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("%d items %+v, hidden %q, first expirations %v", count, items, s.TakeExpired(), s.TakeFirstExpirations())
		}
		rows := someRows{}
		for _, key := range slices.Sorted(maps.Keys(c.data)) {
			if rapid.Bool().Draw(t, "cached") {
				rows[key] = c.data[key]
			}
		}
		want := outcome(nil)
		for range 2 { // the first scan adds rows
			if got := outcome(rows); got != want {
				t.Fatalf("with rows: %s\nwithout: %s", got, want)
			}
		}
	})
}
