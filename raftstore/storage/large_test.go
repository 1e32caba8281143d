package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

type sizedDisk struct {
	vfs.FS
	bytes uint64
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.bytes, TotalBytes: d.bytes}, nil
}

func TestLargeMemTablesFitTheCacheAndTheReserve(t *testing.T) {
	for _, c := range []struct {
		cache, lowSpace int64
		disk, want      uint64
	}{
		{1 << 30, 0, 128 << 30, 256 << 20},
		{1000 << 20, 0, 128 << 30, 64 << 20},
		{1 << 30, 0, 100 << 30, 64 << 20},
		{1 << 30, 1 << 30, 128 << 30, 64 << 20},
	} {
		fs := sizedDisk{vfs.NewMem(), c.disk}
		e := New(Options{Dir: "data", FS: fs, CacheBytes: c.cache, MemTableBytes: 64 << 20, LowSpaceBytes: c.lowSpace})
		if err := e.OpenDisk(fs, nil); err != nil {
			t.Fatal(err)
		}
		before := e.opts.blockCacheBytes()
		e.EnlargeMemTables()
		if got, memory := e.MemTableBytes(), e.opts.blockCacheBytes(); got != c.want || memory != before || int64(statedb.StopMemTables*got) > memory {
			t.Errorf("%+v: memtables of %d bytes share %d with the cache, which had %d", c, got, memory, before)
		}
	}
}

func TestOnlyTheLargestShardsGetTablesOfTheirOwn(t *testing.T) {
	sizes := Sizes{}
	for i := range shardmap.Slot(2 * maxSeparate) {
		sizes[shardmap.ShardID(i)] = replicaSize{bytes: uint64(i) * minSeparateBytes, arc: shardmap.Arc{From: i}}
		if got := sizes.Largest(); len(got) != min(int(i), maxSeparate) || i > 0 && got[0].From != i {
			t.Fatalf("of an empty shard and %d growing ones, got %v", i, got)
		}
	}
}
