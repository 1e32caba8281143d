package statedb

import (
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// DropDeadTables removes the tables in whose key range everything has been deleted, and returns their
// size. Unlike a compaction, it needs no free space. It must be called before the first write or
// snapshot, when all that the database shows is durable and nobody can need an older version.
func (db *DB) DropDeadTables(ctx context.Context) (bytes uint64, err error) {
	levels, err := db.SSTables()
	if err != nil {
		return 0, err
	}
	for _, tables := range slices.Backward(levels) {
		for len(tables) > 0 {
			from := tables[0].Smallest.UserKey
			live, err := db.firstKeyFrom(from)
			if err != nil {
				return bytes, err
			}
			dead, to := deadPrefix(tables, live)
			if len(dead) > 0 {
				if err := db.Excise(ctx, from, to); err != nil {
					return bytes, err
				}
			}
			for _, t := range dead {
				bytes += t.Size
			}
			tables = tables[max(len(dead), 1):]
		}
	}
	return bytes, nil
}

// deadPrefix returns the leading tables that lie between the start of the first and the next live key,
// which is nil if there is none. It also returns the end of their keys.
func deadPrefix(tables []pebble.SSTableInfo, live []byte) (dead []pebble.SSTableInfo, end []byte) {
	end = tables[0].Smallest.UserKey
	for i, t := range tables {
		inOrder := slices.Compare(end, t.Smallest.UserKey) <= 0 // those of level 0 may not be
		if !inOrder || live != nil && slices.Compare(live, t.Largest.UserKey) <= 0 {
			break
		}
		dead, end = tables[:i+1], slices.Concat(t.Largest.UserKey, []byte{0})
	}
	return dead, end
}

func (db *DB) firstKeyFrom(from []byte) (key []byte, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: from})
	if err != nil {
		return nil, err
	}
	if it.First() {
		key = slices.Clone(it.Key())
	}
	return key, errors.Join(it.Error(), it.Close())
}
