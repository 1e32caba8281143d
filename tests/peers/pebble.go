package main

import (
	"context"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/ringfort/ringfort/internal/dbformat"
)

// pebbleAlone is the storage floor. It is both the system and its only client.
type pebbleAlone struct{ db *pebble.DB }

type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

// startPebble opens a database with the defaults of raftstore/storage/statedb on a large disk.
func (c *comparison) startPebble(_ context.Context, s setup) (system, error) {
	o := &pebble.Options{
		CacheSize:    int64(c.cacheMiB+3*64) << 20, // A node also adds room for the memtables, which Pebble takes from the cache.
		MemTableSize: 64 << 20, MemTableStopWritesThreshold: 4,
		L0CompactionThreshold: 8, L0StopWritesThreshold: 1000,
		FormatMajorVersion: dbformat.Version, DisableWAL: true, Logger: quietLogger{pebble.DefaultLogger},
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open(s.dir, o)
	return pebbleAlone{db}, err
}

func (p pebbleAlone) connect(context.Context) (store, error) { return p, nil }

func (pebbleAlone) pids() []int { return []int{os.Getpid()} }

func (p pebbleAlone) stop() { _ = p.db.Close() }

func (pebbleAlone) close() {}

func (p pebbleAlone) put(_ context.Context, key string, value []byte) error {
	return p.db.Set([]byte(key), value, pebble.NoSync)
}

func (p pebbleAlone) get(_ context.Context, key string) error {
	_, closer, err := p.db.Get([]byte(key))
	if err != nil {
		return err
	}
	return closer.Close()
}

func (p pebbleAlone) putMany(_ context.Context, keys []string, values [][]byte) error {
	batch := p.db.NewBatch()
	defer batch.Close()
	for i, key := range keys {
		if err := batch.Set([]byte(key), values[i], nil); err != nil {
			return err
		}
	}
	return batch.Commit(pebble.NoSync)
}
