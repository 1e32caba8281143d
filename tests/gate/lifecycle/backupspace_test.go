package lifecycle

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

func TestAConsistentExportOfLowDisksFailsForWantOfSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := make([]*quotafs.FS, 3)
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(),
			Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
			WrapDisk: func(i int, disk vfs.FS) vfs.FS {
				quota, err := quotafs.New(disk, "/data", nodetest.SmallDisk)
				if err != nil {
					t.Error(err)
				}
				disks[i] = quota
				return quota
			},
		})
		admin := c.Client(t, 0)
		export := func() error {
			time.Sleep(10 * time.Second) // a low node gives up its leaderships if others have space
			cut, err := admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{ForExport: true})
			if err == nil {
				_, err = admin.EndCut(t.Context(), &adminv1.EndCutRequest{Cut: cut.GetCut()})
			}
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		disks[0].FillUp(12 << 20)
		if err := export(); err != nil {
			t.Errorf("with one low disk: %v", err)
		}
		disks[1].FillUp(12 << 20)
		disks[2].FillUp(12 << 20)
		err := export()
		if kverr.KindOf(err) != kverr.NoSpace || strings.Count(err.Error(), "too little disk space") != 1 ||
			strings.Contains(err.Error(), "no leader") || !strings.Contains(err.Error(), "kvctl export") {
			t.Errorf("with three low disks: %s: %v", kverr.KindOf(err), err)
		}

		// A low node that leads nothing is not blamed for a shard without a leader.
		c.Servers[1].Crash(0, nil)
		c.Servers[2].Crash(0, nil)
		if err := export(); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("without a quorum: %s: %v", kverr.KindOf(err), err)
		}
	})
}
