package statedb

import (
	"slices"
	"sync"
)

const (
	// coldFactor is how many times larger than its block cache a database may be before most reads
	// are expected to reach the disk. By default, the cache is that share of the memory.
	coldFactor = 16
	// prefetchers is how many reads of one prefetch wait for the disk at the same time.
	prefetchers = 16
)

// CheckSize notes whether the database has outgrown a block cache of this size. It takes Pebble's
// lock, so the owner calls it after flushes and not for each read.
func (db *DB) CheckSize(cacheBytes int64) {
	var bytes int64
	for _, level := range db.Metrics().Levels {
		bytes += level.TablesSize
	}
	db.cold.Store(bytes > coldFactor*cacheBytes)
	db.tableBytes.Store(bytes)
}

// TableBytes returns the size of all tables at the latest CheckSize.
func (db *DB) TableBytes() int64 { return db.tableBytes.Load() }

// Cold reports whether most reads are expected to miss the block cache.
func (db *DB) Cold() bool { return db.cold.Load() }

// Prefetch loads the blocks of the keys into the cache concurrently, so that a caller who then reads
// them in turn does not wait for the disk once per key. That caller also meets any error.
func (db *DB) Prefetch(keys [][]byte) {
	if len(keys) < 2 {
		return
	}
	var reading sync.WaitGroup
	for part := range slices.Chunk(keys, (len(keys)+prefetchers-1)/prefetchers) {
		reading.Go(func() {
			for _, key := range part {
				if _, closer, err := db.Get(key); err == nil {
					_ = closer.Close() // it only releases the block
				}
			}
		})
	}
	reading.Wait()
}
