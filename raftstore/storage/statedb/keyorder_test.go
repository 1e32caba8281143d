package statedb

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
)

// Each batch reads all keys in order, and meanwhile writes keys before and after its position. The next
// batch checks what the sorted commit has left.
func TestLargeBatchesBehaveLikeAMap(t *testing.T) {
	const keys = 2 * minSorted
	db, random := openOn(t, vfs.NewMem(), nil), rand.New(rand.NewPCG(1, 1))
	key := func(i int) []byte { return state.DataKey(nil, 1, []byte{byte(i >> 8), byte(i)}) }
	want := make(map[int]string)
	for round := range 40 {
		b := db.NewBatch()
		for i := range keys {
			got, _, err := b.Get(key(i))
			if err != nil || string(got) != want[i] {
				t.Fatalf("round %d, key %d: got %x and %v, want %x", round, i, got, err, want[i])
			}
			switch near := max(0, i+random.IntN(7)-3); {
			case round%4 == 3 && i%100 == 50:
				err = b.DeleteRange(key(near), key(near+2))
				want[near], want[near+1] = "", ""
			case random.IntN(3) == 0:
				want[near], err = "", b.Delete(key(near))
			default:
				value := storedValue(1+round*keys+i, false)
				want[near], err = string(value), b.Set(key(near), value)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if b.lookups.it == nil {
			t.Fatal("the lookups have not used an iterator")
		}
		err := errors.Join(b.Commit(), b.Close())
		if round%3 == 0 {
			err = errors.Join(err, db.DB.Flush())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
