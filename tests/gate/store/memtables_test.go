package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

type largeDisk struct{ vfs.FS }

func (largeDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: 1 << 40}, nil
}

func openLargeNode(t *testing.T, logBytes int64, interval time.Duration) (*storetest.Cluster, *raftstore.Store) {
	c := storetest.NewCluster(t, 1)
	n := c.Nodes[storetest.NodeID(1)]
	n.Stop()
	n.Listen()
	n.Tune = func(o *raftstore.Options) {
		o.FS, o.CacheBytes, o.MemTableBytes, o.BallastBytes = largeDisk{o.FS}, 1<<30, 0, -1
		o.MaxLogBytes, o.FlushInterval = logBytes, interval
	}
	n.Start()
	return c, n.Store
}

func TestALargeNodeKeepsTheLimitsThatItWasGiven(t *testing.T) {
	for _, c := range []struct {
		logBytes int64
		interval time.Duration
		large    bool
	}{{0, 0, true}, {2 << 30, time.Hour, true}, {256 << 20, 0, false}, {0, 30 * time.Second, false}} {
		synctest.Test(t, func(t *testing.T) {
			_, s := openLargeNode(t, c.logBytes, c.interval)
			if o := s.Engine().State().Options(); (o.MemTableSize == 256<<20) != c.large || (o.LBaseMaxBytes == 1<<30) != c.large {
				t.Errorf("%+v: memtables of %d bytes and a base level of %d", c, o.MemTableSize, o.LBaseMaxBytes)
			}
		})
	}
}

func TestALargeNodeEndsViewsThatPinTooMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := openLargeNode(t, 0, 0)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		view, err := c.Leader(2).View(t.Context(), replica.ReadSpec{Level: replica.Any})
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		for _, pinned := range []uint64{4 << 30, 4<<30 + 1} {
			s.TestHooks().LimitPinnedMemTables(pinned)
			if err := view.Use(func(scan.Cursor) error { return nil }); (kverr.KindOf(err) == kverr.Unavailable) != (pinned > 4<<30) {
				t.Errorf("with %d bytes pinned: %v", pinned, err)
			}
		}
	})
}
