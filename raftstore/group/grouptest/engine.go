package grouptest

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

// Self is the node of the replica.
const Self shardmap.NodeID = "0000000000000000000000000000000000000001"

// Logger discards everything.
var Logger = slog.New(slog.DiscardHandler)

// Descriptor returns that of a shard with all slots, whose only voter is on Self.
func Descriptor() shardmap.Record {
	return shardmap.Record{
		Shard: 2, Arc: shardmap.Arc{To: shardmap.Slots}, ArcEpoch: 1, MemberEpoch: 1,
		Replicas: []shardmap.Replica{{ID: 200, Node: Self, Role: shardmap.Voter}},
	}
}

// Must ends the test if there is an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// OpenEngine opens the storage on a disk until the test ends.
func OpenEngine(t *testing.T, fs vfs.FS) *storage.Engine {
	t.Helper()
	e := storage.New(storage.Options{
		Dir: "data", FS: fs, Self: Self, Nonce: 1, Logger: Logger, Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		LogEvents: new(dbevents.Counter), StateEvents: new(dbevents.Counter),
		CacheBytes: 8 << 20, MemTableBytes: 4 << 20, MaxOpenTables: 64,
	})
	Must(t, e.OpenDisk(fs, nil))
	Must(t, e.OpenDatabases(storage.Callbacks{
		BeforeFlush: func() {}, Flushed: func() {}, Damaged: func(info pebble.DataCorruptionInfo) { t.Errorf("damage: %v", info) },
		SlotsWithData: func() (none keyindex.Slots) { return none }, NearStall: func() bool { return false },
		HistoryLimits: func() history.Limits { return history.Limits{} }, HistoryTime: func(shardmap.Arc) uint64 { return 0 },
	}))
	Must(t, e.RaiseClusterVersion(shardmap.NewestLevel))
	t.Cleanup(func() {
		if !e.IsStopping() {
			e.BeginStop()
		}
		e.Sending().Close()
		e.Drain()
		Must(t, e.Close())
	})
	return e
}
