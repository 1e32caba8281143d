package statedb

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// passesPerLevel bounds how often Rewrite returns to a level in which Pebble's own compactions have
// replaced tables in the meantime.
const passesPerLevel = 4

// Rewrite compacts everything that has been flushed into the last level, which drops deleted and
// overwritten values. It takes one table at a time, so it needs little free space and ends soon after
// ctx. Before each table it calls step with an estimate of its progress, and stops if that fails.
// It is not complete if it has run out of passes.
func (db *DB) Rewrite(ctx context.Context, step func(done, total uint64) error) (complete bool, err error) {
	levels, err := db.SSTables()
	if err != nil {
		return false, err
	}
	var newest pebble.SeqNum // later writes are left alone, or a busy node would never finish
	var done, total, above uint64
	for _, tables := range levels[:len(levels)-1] {
		for _, t := range tables {
			newest, above = max(newest, t.LargestSeqNum), above+t.Size
		}
		if len(tables) > 0 {
			total += above
		}
	}
	complete = true
	for level := range len(levels) - 1 {
		for pass := 0; ; pass++ {
			if levels, err = db.SSTables(); err != nil {
				return false, err
			}
			old := slices.DeleteFunc(levels[level], func(t pebble.SSTableInfo) bool { return t.SmallestSeqNum > newest })
			if len(old) == 0 {
				break
			}
			if pass == passesPerLevel {
				complete = false
				break
			}
			for i, t := range old {
				if err := step(min(done, total), total); err != nil {
					return false, err
				}
				if err := db.pushDown(ctx, level, old[i:i+1]); err != nil {
					return false, err
				}
				done += t.Size
			}
		}
	}
	return complete, nil
}
