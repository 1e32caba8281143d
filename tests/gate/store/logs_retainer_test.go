package store

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// withRetainedLogs is a cluster whose shard 2 has so many KiB of data, and logs that are limited to
// 32 KiB unless a member needs more.
func withRetainedLogs(t *testing.T, kib int, tune func(*storetest.Node, *raftstore.Options)) *storetest.Cluster {
	c := storetest.NewCluster(t, 3)
	for _, n := range c.Nodes {
		n.Stop()
		n.Listen()
	}
	for _, n := range c.Nodes {
		n.Tune = func(o *raftstore.Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 32<<10, 128<<10, 32<<10, time.Second
			o.MaxRetainedLogBytes = 1 << 30
			tune(n, o)
		}
		n.Start()
	}
	c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
	putRandom(t, c, kib)
	c.Agree(2)
	return c
}

// putRandom writes n incompressible values of 1 KiB to the keys k0, k1 and so on, at 50 KiB per second.
func putRandom(t *testing.T, c *storetest.Cluster, n int) {
	t.Helper()
	random, value := rand.NewChaCha8([32]byte{byte(n)}), make([]byte, 1<<10)
	for i := range n {
		_, _ = random.Read(value) // it never fails
		storetest.MustPut(t, c.Leader(2), fmt.Sprint("k", i), string(value))
		time.Sleep(20 * time.Millisecond)
	}
}

func snapshotsReceived(n *storetest.Node) uint64 { return n.Network.Stats().SnapshotsReceived }

// awaitShortLogs waits until no running node retains more than its limit.
func awaitShortLogs(c *storetest.Cluster) {
	c.T.Helper()
	for id, n := range c.Nodes {
		if n.Store != nil {
			c.Await(fmt.Sprintf("the log of %s is truncated", id), 10*time.Second, func() bool { return n.Group(2).Log().Bytes() < 128<<10 })
		}
	}
}

func TestL5_AMemberCatchesUpFromTheLogOfALaterLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 450, func(*storetest.Node, *raftstore.Options) {})
		first, second, away := c.Nodes[storetest.NodeID(1)], c.Nodes[storetest.NodeID(2)], c.Nodes[storetest.NodeID(3)]
		away.Crash()
		putRandom(t, c, 250) // more than a node's logs may hold before it rejects writes

		second.Crash()
		second.Start()
		c.Await("the restarted replica leads", time.Minute, func() bool {
			g := c.Leader(2)
			return storetest.StoreOf(g) == second.Store || g.TransferLeadership(t.Context(), second.ID) == nil
		})
		putRandom(t, c, 100)

		first.Crash()
		away.Start()
		putRandom(t, c, 1)
		first.Start()
		c.Agree(2)
		if n := snapshotsReceived(away); n != 0 {
			t.Errorf("the returning member received %d snapshots", n)
		}
		awaitShortLogs(c)
	})
}

func TestL5_RetainedLogsAreBounded(t *testing.T) {
	for name, tc := range map[string]struct {
		kib   int
		limit int64
	}{"by the size of the shard": {10, 1 << 30}, "by their limit": {250, 32 << 10}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withRetainedLogs(t, tc.kib, func(_ *storetest.Node, o *raftstore.Options) { o.MaxRetainedLogBytes = tc.limit })
				away := c.Nodes[storetest.NodeID(3)]
				away.Crash()
				for range 20 {
					putRandom(t, c, 10)
				}
				awaitShortLogs(c)
				away.Start()
				c.Agree(2)
				if n := snapshotsReceived(away); n != 1 {
					t.Errorf("the returning member received %d snapshots, want 1", n)
				}
			})
		})
	}
}

func TestL5_ARemovedMemberRetainsNoLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 250, func(*storetest.Node, *raftstore.Options) {})
		c.Nodes[storetest.NodeID(3)].Crash()
		putRandom(t, c, 249)
		g := c.Leader(2)
		if retained := storetest.StoreOf(g).Counters().PinnedBytes; retained < 128<<10 {
			t.Fatalf("only %d bytes are retained for the member", retained)
		}
		rec := g.Record()
		if _, err := g.ChangeMembers(t.Context(), group.MemberChange{Epoch: rec.MemberEpoch, Remove: rec.Replicas[2].ID}); err != nil {
			t.Fatal(err)
		}
		awaitShortLogs(c)
	})
}

func TestL5_RetainedLogsYieldToTheDiskGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk *quotafs.FS
		c := withRetainedLogs(t, 350, func(n *storetest.Node, o *raftstore.Options) {
			if n.ID != storetest.NodeID(2) {
				return
			}
			var err error
			if disk, err = quotafs.New(n.FS, "data", storetest.SmallDisk); err != nil {
				t.Fatal(err)
			}
			o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, -1
		})
		c.Nodes[storetest.NodeID(3)].Crash()
		putRandom(t, c, 300)
		roomy, tight := c.Nodes[storetest.NodeID(1)], c.Nodes[storetest.NodeID(2)]
		time.Sleep(2 * time.Second) // for the last flush
		disk.FillUp(16<<20 + 128<<10)
		c.Await("the log is truncated", 10*time.Second, func() bool { return tight.Group(2).Log().Bytes() < 128<<10 })
		if level, broken := tight.Store.Engine().Space().Level(), tight.Store.Counters().PinsBroken; level != diskspace.OK || broken != 1 {
			t.Errorf("the disk state is %s, and %d pins were dropped, want 1", level, broken)
		}
		if retained := roomy.Store.Counters().PinnedBytes; retained < 128<<10 {
			t.Errorf("the node that has room retains only %d bytes", retained)
		}
	})
}

// During a repair, a log is pinned both for the lost member and for the snapshot of its replacement.
func TestL5_TheDiskGuardDropsTheOldestPinFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		disk, err := quotafs.New(n.FS, "data", storetest.SmallDisk)
		if err != nil {
			t.Fatal(err)
		}
		n.Tune = func(o *raftstore.Options) {
			o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, -1
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushInterval = 32<<10, 1<<20, time.Second
		}
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		n.Store.Flusher().Retain(g, g.Role().Raft().LastIndex())
		storetest.Fill(t, g, "k", 3000)
		next := g.Role().Raft().LastIndex() + 1
		n.Store.Flusher().PinForSnapshot(g, next, "a learner")
		storetest.Fill(t, g, "later", 200)
		time.Sleep(5 * time.Second) // for the last flush
		disk.FillUp(18 << 20)
		c.Await("the log is truncated", 5*time.Second, func() bool { return g.Log().Bytes() < 1<<20 })
		if first, _ := g.Log().FirstIndex(); first >= next {
			t.Errorf("the log begins after %d, but the learner needs entry %d", first, next)
		}
	})
}

func TestFC4_TheLogIsRetainedWhileASlowFollowerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 10, func(*storetest.Node, *raftstore.Options) {})
		slow := c.OtherFollower(c.Leader(2), nil)
		var allowed atomic.Int64
		slow.Network.OnAppend(func(_ uint64, bytes int, commit uint64, _ bool) (uint64, bool) {
			return commit, bytes == 0 || allowed.Add(-int64(bytes)) >= 0
		})
		for range 40 {
			putRandom(t, c, 10)
		}
		for range 10 {
			time.Sleep(2 * time.Second)
			allowed.Store(150 << 10)
		}
		c.Agree(2)
		if n := snapshotsReceived(slow); n != 0 {
			t.Errorf("the follower received %d snapshots", n)
		}
	})
}

func TestFC4_ASlowFollowersLogIsRetainedBeyondTheSizeOfTheShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 10, func(*storetest.Node, *raftstore.Options) {})
		g := c.Leader(2)
		slow := c.OtherFollower(g, nil)
		slow.Network.OnAppend(func(_ uint64, bytes int, commit uint64, needed bool) (uint64, bool) {
			return commit, bytes == 0 || needed
		})
		for range 20 {
			putRandom(t, c, 10)
		}
		time.Sleep(5 * time.Second)
		c.Nodes[g.Node()].Crash()
		putRandom(t, c, 1)
		if n := snapshotsReceived(slow); n != 0 {
			t.Errorf("the follower received %d snapshots", n)
		}
	})
}
