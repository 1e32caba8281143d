package lifecycle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// A node that is started on a full disk waits for space, and then starts by itself.
func TestAStartWaitsForDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk *quotafs.FS
		full := false
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1,
			Tune: func(_ int, o *raftstore.Options) { o.BallastBytes = -1 }, // it would be room enough
			WrapDisk: func(_ int, under vfs.FS) vfs.FS {
				var err error
				if disk, err = quotafs.New(under, "/data", nodetest.SmallDisk); err != nil {
					t.Error(err)
				}
				if full {
					disk.FillUp(1000)
				}
				return disk
			},
		})
		if err := c.Servers[0].Stop(); err != nil {
			t.Fatal(err)
		}
		full = true
		started := make(chan error, 1)
		go func() { started <- c.Servers[0].Start() }()
		time.Sleep(time.Minute)
		synctest.Wait() // unlike the sleep, this orders the start's writes before the reads below
		select {
		case err := <-started:
			t.Fatalf("a start on a full disk came to an end: %v", err)
		default:
		}
		disk.Fill(0)
		freed := time.Now()
		if err := <-started; err != nil || time.Since(freed) > 5*time.Second {
			t.Errorf("%v after there is space: %v", time.Since(freed), err)
		}
	})
}
