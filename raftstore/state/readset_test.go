package state

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestKeysReadLeavesOutBlindWrites(t *testing.T) {
	e := Entry{Term: 1, Ops: []Op{
		{Kind: OpPut, Key: []byte("blind")},
		{Kind: OpPut, Key: []byte("conditional"), Condition: IfAbsent},
		{Kind: OpDelete, Key: []byte("blind")},
		{Kind: OpAdd, Key: []byte("counter"), Delta: 1},
		{Kind: OpSweep, Key: []byte("expired"), Deadline: 1},
	}}
	var want [][]byte
	for _, key := range []string{"conditional", "counter", "expired"} {
		want = append(want, DataKey(nil, shardmap.SlotOf([]byte(key)), []byte(key)))
	}
	if got := KeysRead(2, e.AppendTo(nil)); !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}
