package groups

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// BenchmarkPointReads compares what a batch of reads can be answered from: an iterator,
// as in lookup, or a snapshot of Pebble's. Keys of "tables" lie in level 6, those of
// "memtable" in memory, above them. Both take turns, and the best burst of each counts,
// so that other work on the machine does not decide. Nothing is written meanwhile: that
// whoever closes a snapshot waits for the manifest does not show here.
func BenchmarkPointReads(b *testing.B) {
	const keys = 100_000
	o := &pebble.Options{
		FS: vfs.NewMem(), DisableWAL: true, FormatMajorVersion: dbformat.Version, MemTableSize: 64 << 20, CacheSize: 256 << 20,
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open("", o)
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	sdb := statedb.Wrap(db)
	key := func(kind string, i int) []byte {
		k := fmt.Appendf(nil, "%s-%08d", kind, i%keys)
		return state.DataKey(nil, shardmap.SlotOf(k), k)
	}
	write := func(do func(w state.Writer) error) {
		batch := sdb.NewBatch()
		if err := do(batch); err != nil {
			b.Fatal(err)
		}
		if err := batch.Commit(); err != nil {
			b.Fatal(err)
		}
	}
	fill := func(kind string) {
		write(func(w state.Writer) error {
			for i := range keys {
				if err := w.Set(key(kind, i), make([]byte, 100)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	write(func(w state.Writer) error {
		return state.Create(w, storetest.Record(2, storetest.WholeRing, 1), storage.InitialIndex, storage.InitialTerm, []byte("configuration"))
	})
	fill("tables")
	if err := db.Compact(b.Context(), []byte{0}, []byte{0xff}, false); err != nil {
		b.Fatal(err)
	}
	fill("memtable")

	read := func(view state.Reader, kind string, i, n int) {
		if _, found, err := state.LoadPosition(view, 0); err != nil || !found {
			b.Fatal(found, err)
		}
		for k := range n {
			if _, found, err := view.Get(key(kind, i*7919+k*104729)); err != nil || !found {
				b.Fatal(found, err)
			}
		}
	}
	const burst = 20 // reads that are timed together
	for _, kind := range []string{"tables", "memtable"} {
		for _, n := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s/keys=%d", kind, n), func(b *testing.B) {
				iterator, snapshot := time.Duration(math.MaxInt64), time.Duration(math.MaxInt64)
				for at := 0; b.Loop(); at += 2 * burst { // each has keys of its own, none finds them warm
					began := time.Now()
					for i := range burst {
						view, err := sdb.NewPointReader()
						if err != nil {
							b.Fatal(err)
						}
						read(view, kind, at+i, n)
						if err := view.Close(); err != nil {
							b.Fatal(err)
						}
					}
					between := time.Now()
					for i := range burst {
						s := db.NewSnapshot()
						read(statedb.Read(s), kind, at+burst+i, n)
						if err := s.Close(); err != nil {
							b.Fatal(err)
						}
					}
					iterator, snapshot = min(iterator, between.Sub(began)), min(snapshot, time.Since(between))
				}
				b.ReportMetric(float64(iterator.Nanoseconds())/burst, "ns/iterator")
				b.ReportMetric(float64(snapshot.Nanoseconds())/burst, "ns/snapshot")
				b.ReportMetric(float64(iterator)/float64(snapshot), "ratio")
			})
		}
	}
}
