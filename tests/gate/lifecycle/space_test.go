package lifecycle

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// A node without disk space refuses puts where it leads. So it hands over what it leads
// as long as a majority has space, gets no leadership back, and keeps what it has when
// most disks are full.
func TestLeadersLeaveANodeWithoutDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := make([]*quotafs.FS, 3)
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 4,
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
		move := func(shard int, to string) {
			t.Helper()
			leader := c.Leader(shardmap.ShardID(shard))
			_, err := c.Client(t, leader.Index).TransferLeader(t.Context(), &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: to})
			if err != nil {
				t.Fatalf("shard %d: %v", shard, err)
			}
			c.AwaitServed(t)
		}
		led := func(index int) (n int) {
			for _, g := range c.Servers[index].Node().Store().Groups() {
				if g.Status().Ready {
					n++
				}
			}
			return n
		}
		for shard := 1; shard <= 5; shard++ {
			move(shard, string(c.Servers[0].Node().Self().ID))
		}
		if led(0) != 5 {
			t.Fatalf("n1 leads %d shards", led(0))
		}

		disks[0].FillUp(nodetest.LowSpace - 1<<20)
		nodetest.Await(t, "n1 leads nothing", func() bool { return led(0) == 0 })
		c.AwaitServed(t)
		for i := range 20 { // of all shards
			if _, err := c.Client(t, 1).Put(t.Context(), &kvv1.PutRequest{Key: fmt.Append(nil, i), Value: []byte("v")}); err != nil {
				t.Errorf("put %d: %v", i, err)
			}
		}
		for range 4 {
			move(2, "") // to whoever is fit
			if led(0) != 0 {
				t.Fatal("a leadership was handed to the node without space")
			}
		}

		// Now most are short of space: what n2 leads stays there.
		for shard := 1; shard <= 5; shard++ {
			move(shard, string(c.Servers[1].Node().Self().ID))
		}
		disks[1].FillUp(nodetest.LowSpace - 1<<20)
		time.Sleep(2 * time.Minute)
		if led(1) != 5 {
			t.Errorf("n2 leads %d shards", led(1))
		}
		// Who has space again takes what is left elsewhere.
		disks[0].FillUp(10 * nodetest.LowSpace)
		nodetest.Await(t, "n2 leads nothing", func() bool { return led(1) == 0 })
	})
}
