package changes

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestRG9_AKeyIsAbsentOnlySinceItsLastPossibleRemoval(t *testing.T) {
	all, key := shardmap.Arc{To: shardmap.Slots}, []byte("key")
	for _, kind := range []state.ChangeKind{state.ChangeDelete, state.ChangeExpire, state.ChangeCollection, state.ChangeFlush} {
		b := New(new(atomic.Int64), 5)
		b.Slots = all
		want := func(b *Buffer, when string, version, since uint64) {
			t.Helper()
			if got := b.AbsentSince(key, version); got != since {
				t.Errorf("kind %d, %s: absent since %d, want %d", kind, when, got, since)
			}
		}
		b.Append([]Entry{NewEntry([]state.Change{{Kind: kind, Key: []byte("other"), Version: 7}}, nil)}, 8)
		want(b, "after another key's removal", 8, 5)
		b.Append([]Entry{NewEntry([]state.Change{{Kind: kind, Key: key, Version: 9}}, nil)}, 12)
		want(b, "after its removal", 12, 9)
		want(b, "ahead of the buffer", 13, 0)
		kept, gave := b.Divide(func([]byte) bool { return false }, errors.New("split"))
		kept.Slots = all
		want(kept, "after a split", 12, 9)
		want(gave, "outside the slots", 12, 0)
		kept.Reset(20)
		kept.Append(nil, 21)
		want(kept, "after a reset", 21, 20)
	}
}
