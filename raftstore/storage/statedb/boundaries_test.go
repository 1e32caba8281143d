package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTablesEndAtShardsAndAfterTheirOwnKeys(t *testing.T) {
	arcs := []shardmap.Arc{{From: 100, To: 200}, {To: 100}}
	for separate, want := range []string{"[6 1]", "[3 1 2 1]", "[1 2 1 2 1]"} {
		db := openOn(t, vfs.NewMem(), nil)
		db.SeparateShards(arcs[:separate])
		err := db.Set([]byte{0xf1}, nil, pebble.NoSync) // an entry of the key index
		for _, arc := range arcs {
			for _, key := range [][]byte{state.AppliedKey(arc.From), state.DataKey(nil, arc.From, []byte("a")), state.DataKey(nil, arc.To-1, []byte("z"))} {
				err = errors.Join(err, db.Set(key, nil, pebble.NoSync))
			}
		}
		if err := errors.Join(err, db.Flush()); err != nil {
			t.Fatal(err)
		}
		levels, err := db.SSTables(pebble.WithProperties())
		if err != nil {
			t.Fatal(err)
		}
		tables := slices.Concat(levels...)
		slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
		var keys []uint64
		for _, table := range tables {
			keys = append(keys, table.Properties.NumEntries)
		}
		if fmt.Sprint(keys) != want {
			t.Errorf("with %d separate shards, the tables have %v keys, want %s", separate, keys, want)
		}
	}
}
