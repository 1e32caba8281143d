package statedb

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble compacts when a level has grown. Deletes hardly make it grow, however much they would
// free, so without further writes the deleted values stay.

// Garbage is collected once it is this large, and this part of the tables. Less would not be worth
// rewriting the live data around it. The part does not apply while space is low, because a
// tenth of the data is more than the disk has left.
const (
	minGarbage   = 1 << 20
	garbageShare = 10
)

// Reclaim has level 0 compacted, and then collects garbage. It does not wait for that. It is for a
// disk that is short of space, where no more layers come because puts are refused.
func (db *DB) Reclaim() {
	db.inBackground(func(ctx context.Context) error {
		levels, err := db.SSTables()
		if err == nil {
			err = db.pushDown(ctx, 0, levels[0])
		}
		if err != nil {
			return err
		}
		return db.collect(ctx)
	})
}

// CollectGarbage moves deletes down towards the values that they hide, if that frees enough space.
// It does not wait for that. Repeated calls finish the work.
func (db *DB) CollectGarbage() { db.inBackground(db.collect) }

// inBackground runs one job at a time, and drops others.
func (db *DB) inBackground(job func(context.Context) error) {
	if !db.reclaiming.CompareAndSwap(false, true) {
		return
	}
	db.flushes.begun.Go(func() { // it may begin one
		defer db.reclaiming.Store(false)
		if err := job(db.life); err != nil && db.life.Err() == nil {
			db.opts.Logger.Warn("state database: could not reclaim the space of deleted keys yet", "err", err)
		}
	})
}

// collect compacts the tables whose deletes hide more than the tables' own size. It leaves the last
// level to Pebble, which drops the deletes there when no snapshot needs them.
func (db *DB) collect(ctx context.Context) error {
	m := db.Metrics()
	worthwhile := max(minGarbage, uint64(m.Total().TablesSize)/garbageShare)
	if db.shortOfSpace() {
		worthwhile = minGarbage
	}
	if m.Table.Garbage.PointDeletionsBytesEstimate+m.Table.Garbage.RangeDeletionsBytesEstimate+uint64(m.Levels[0].TablesSize) < worthwhile {
		return nil // without listing the tables
	}
	levels, err := db.SSTables()
	if err != nil {
		return err
	}
	levels = levels[:len(levels)-1]
	garbage, inLevel0 := uint64(0), garbageWithin(levels[0])
	for i := range levels {
		levels[i] = slices.DeleteFunc(levels[i], func(t pebble.SSTableInfo) bool {
			if i == 0 && inLevel0 > 0 {
				return t.TableStats.NumDeletions == 0
			}
			return garbageBelow(t) < t.Size
		})
		for _, table := range levels[i] {
			garbage += garbageBelow(table)
		}
	}
	if garbage+inLevel0 < worthwhile {
		return nil
	}
	for i, tables := range levels {
		if err := db.pushDown(ctx, i, tables); err != nil {
			return err
		}
	}
	return nil
}

// garbageBelow is Pebble's estimate of what a table's deletes hide in the levels below it.
func garbageBelow(t pebble.SSTableInfo) uint64 {
	return t.TableStats.PointDeletionsBytesEstimate + t.TableStats.RangeDeletionsBytesEstimate
}

// garbageWithin estimates what the deletes in level 0 hide in that level itself, whose tables
// overlap. Pebble's estimate leaves that out.
func garbageWithin(level0 []pebble.SSTableInfo) uint64 {
	var size, values, deletes uint64
	for _, t := range level0 {
		size, deletes = size+t.Size, deletes+t.TableStats.NumDeletions
		values += t.TableStats.NumEntries - t.TableStats.NumDeletions
	}
	return size / max(values, 1) * min(deletes, values)
}

// pushDown compacts those of the tables that are still in their level. It names one key of each.
// Pebble takes along what has to go with it, and needs no more room than for a compaction of its own.
func (db *DB) pushDown(ctx context.Context, level int, tables []pebble.SSTableInfo) error {
	for _, table := range tables {
		key := table.Smallest.UserKey
		next := slices.Concat(key, []byte{0})
		now, err := db.SSTables(pebble.WithKeyRangeFilter(key, next))
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(now[level], func(t pebble.SSTableInfo) bool { return t.FileNum == table.FileNum }) {
			continue
		}
		if err := db.Compact(ctx, key, next, false); err != nil {
			return err
		}
	}
	return nil
}
