package statedb

import (
	"errors"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
)

func storedValue(version int, head bool) []byte {
	v := state.Value{Version: uint64(version), Collection: head}
	return v.AppendTo(nil)
}

func TestABatchWritesEachHeadOnce(t *testing.T) {
	b := openOn(t, vfs.NewMem(), nil).NewBatch()
	defer b.Close()
	key := state.DataKey(nil, 1, []byte("queue"))
	err := errors.Join(b.Set(key, storedValue(1, true)), b.Set(key, storedValue(2, true)), b.Commit())
	if err != nil || b.batch.Count() != 1 {
		t.Errorf("got %d records and %v", b.batch.Count(), err)
	}
}

func TestHeldHeadsBehaveLikeOtherRecords(t *testing.T) {
	db, random, want := openOn(t, vfs.NewMem(), nil), rand.New(rand.NewPCG(1, 1)), map[string]string{}
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	for step := 1; step < 2000; step++ {
		var err error
		switch key, action := state.DataKey(nil, 1, []byte{byte(random.IntN(3))}), random.IntN(8); action {
		case 0, 1, 2:
			value := storedValue(step, action > 0)
			want[string(key)], err = string(value), b.Set(key, value)
		case 3:
			delete(want, string(key))
			err = b.Delete(key)
		case 4:
			var got []byte
			if got, _, err = b.Get(key); string(got) != want[string(key)] {
				t.Fatalf("step %d: got %x, want %x", step, got, want[string(key)])
			}
		case 5:
			got := map[string]string{}
			err = b.Walk([]byte{0, 1}, []byte{0, 2}, false, func(k, v []byte) bool { got[string(k)] = string(v); return true })
			if !maps.Equal(got, want) {
				t.Fatalf("step %d: got %x, want %x", step, got, want)
			}
		case 6:
			value := storedValue(step, false)
			want[string(key)], err = string(value), b.SetString(key, value[:2], value[2:])
		default:
			err = errors.Join(b.Commit(), b.Close())
			b = db.NewBatch()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
