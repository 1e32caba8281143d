package storage

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTheHistoryIsCompressedFromItsClusterVersion(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs := vfs.NewMem()
	e := New(Options{
		Dir: "data", FS: fs, Self: "n1", Nonce: 1, Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		LogEvents: new(dbevents.Counter), StateEvents: new(dbevents.Counter),
		CacheBytes: 8 << 20, MemTableBytes: 4 << 20, MaxOpenTables: 64,
	})
	must(e.OpenDisk(fs, nil))
	must(e.OpenDatabases(Callbacks{
		BeforeFlush: func() {}, Flushed: func() {}, Damaged: func(pebble.DataCorruptionInfo) {},
		SlotsWithData: func() (none keyindex.Slots) { return none }, NearStall: func() bool { return false },
		HistoryLimits: func() history.Limits { return history.Limits{Keep: time.Hour, Bytes: 1 << 30} },
		HistoryTime:   func(shardmap.Arc) uint64 { return 0 },
	}))
	defer func() {
		e.BeginStop()
		e.Sending().Close()
		e.Drain()
		must(e.Close())
	}()
	value := make([]byte, 10_000)
	for i, level := range []int{shardmap.CompressedHistoryLevel - 1, shardmap.CompressedHistoryLevel} {
		must(e.RaiseClusterVersion(level))
		before := e.History().Bytes()
		span := history.Span{Slots: shardmap.Arc{To: shardmap.Slots}, After: uint64(i), UpTo: uint64(i + 1)}
		put := state.Change{Kind: state.ChangePut, Version: span.UpTo, Key: []byte("k"), Value: value}
		e.History().Append(span, []changes.Entry{changes.NewEntry([]state.Change{put}, nil)})
		e.History().Sync()
		added := int(e.History().Bytes() - before)
		if compressed := added < len(value); compressed != (level == shardmap.CompressedHistoryLevel) {
			t.Errorf("at cluster version %d, %d zeros took %d bytes", level, len(value), added)
		}
	}
}
