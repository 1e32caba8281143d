package keyindex

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// BenchmarkPut measures one put of 256 bytes to one of a million keys, in batches of 16, with and
// without the index. With -cpu 1 the time includes flushes and compactions.
func BenchmarkPut(b *testing.B) {
	for _, enabled := range []bool{false, true} {
		b.Run(fmt.Sprintf("index=%t", enabled), func(b *testing.B) {
			db := openDB(b, vfs.Default, b.TempDir(), 64<<20)
			defer db.Close()
			ix, err := Open(Options{DB: db, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				b.Fatal(err)
			}
			if enabled {
				ix.Enable()
			}
			b.ReportAllocs()
			putRandomKeys(b, ix)
			indexBytes, err := db.EstimateDiskUsage(Bounds())
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(100*float64(indexBytes)/float64(db.Metrics().Total().TablesSize), "%index-on-disk")
		})
	}
}

func putRandomKeys(b *testing.B, ix *Index) {
	random := rand.NewChaCha8([32]byte{})
	var userKey, key []byte
	value := make([]byte, 256)
	batch := ix.NewBatch()
	b.ResetTimer()
	for i := range b.N {
		userKey = strconv.AppendUint(append(userKey[:0], "users/profile/"...), random.Uint64()%1e6, 10)
		key = state.DataKey(key[:0], shardmap.SlotOf(userKey), userKey)
		_, _ = random.Read(value) // it never fails
		err := batch.Set(key, value)
		if i%16 == 15 {
			err = errors.Join(err, batch.Commit(), batch.Close())
			batch = ix.NewBatch()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	if err := errors.Join(batch.Commit(), batch.Close(), ix.db.Flush()); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkBuild measures indexing one key on an idle node. All keys are in the slots of one job, as
// about as many are on a node with 64 times their number.
func BenchmarkBuild(b *testing.B) {
	db := openDB(b, vfs.Default, b.TempDir(), 64<<20)
	defer db.Close()
	ix, err := Open(Options{DB: db, Paused: func() bool { return false }, Idle: func() bool { return true }})
	batch, random, value := db.NewBatch(), rand.New(rand.NewPCG(1, 2)), make([]byte, 256)
	for i := range b.N {
		err = errors.Join(err, batch.Set(state.DataKey(nil, shardmap.Slot(i%buildSlots), fmt.Appendf(nil, "obj/%x", random.Uint64())), value))
	}
	if err := errors.Join(err, batch.Commit(), batch.Close(), db.Flush()); err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	if err := errors.Join(ix.build(context.Background(), firstJob), db.Flush()); err != nil {
		b.Fatal(err)
	}
}
