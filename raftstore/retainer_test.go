package raftstore

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/diskspace"
)

// withRetainedLogs is a cluster whose shard 2 has so many KiB of data, and logs that are limited to
// 32 KiB unless a member needs more.
func withRetainedLogs(t *testing.T, kib int, tune func(*testNode, *Options)) *testCluster {
	c := newTestCluster(t, 3)
	for _, n := range c.nodes {
		n.stop()
		n.listen()
	}
	for _, n := range c.nodes {
		n.opts = func(o *Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 32<<10, 128<<10, 32<<10, time.Second
			o.MaxRetainedLogBytes = 1 << 30
			tune(n, o)
		}
		n.start()
	}
	c.create(record(2, wholeRing, 1, 2, 3))
	putRandom(t, c, kib)
	c.agree(2)
	return c
}

// putRandom writes n incompressible values of 1 KiB to the keys k0, k1 and so on, at 50 KiB per second.
func putRandom(t *testing.T, c *testCluster, n int) {
	t.Helper()
	random, value := rand.NewChaCha8([32]byte{byte(n)}), make([]byte, 1<<10)
	for i := range n {
		_, _ = random.Read(value) // it never fails
		mustPut(t, c.leader(2), fmt.Sprint("k", i), string(value))
		time.Sleep(20 * time.Millisecond)
	}
}

func snapshotsReceived(n *testNode) uint64 { return n.network.Stats().SnapshotsReceived }

// awaitShortLogs waits until no running node retains more than its limit.
func awaitShortLogs(c *testCluster) {
	c.t.Helper()
	for id, n := range c.nodes {
		if n.store != nil {
			c.await(fmt.Sprintf("the log of %s is truncated", id), 10*time.Second, func() bool { return n.group(2).log.Bytes() < 128<<10 })
		}
	}
}

func TestL5_AMemberCatchesUpFromTheLogOfALaterLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 450, func(*testNode, *Options) {})
		first, second, away := c.nodes[nodeID(1)], c.nodes[nodeID(2)], c.nodes[nodeID(3)]
		away.crash()
		putRandom(t, c, 250) // more than a node's logs may hold before it rejects writes

		second.crash()
		second.start()
		c.await("the restarted replica leads", time.Minute, func() bool {
			g := c.leader(2)
			return g.store == second.store || g.TransferLeadership(t.Context(), second.id) == nil
		})
		putRandom(t, c, 100)

		first.crash()
		away.start()
		putRandom(t, c, 1)
		first.start()
		c.agree(2)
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
				c := withRetainedLogs(t, tc.kib, func(_ *testNode, o *Options) { o.MaxRetainedLogBytes = tc.limit })
				away := c.nodes[nodeID(3)]
				away.crash()
				for range 20 {
					putRandom(t, c, 10)
				}
				awaitShortLogs(c)
				away.start()
				c.agree(2)
				if n := snapshotsReceived(away); n != 1 {
					t.Errorf("the returning member received %d snapshots, want 1", n)
				}
			})
		})
	}
}

func TestL5_ARemovedMemberRetainsNoLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 250, func(*testNode, *Options) {})
		c.nodes[nodeID(3)].crash()
		putRandom(t, c, 249)
		g := c.leader(2)
		if retained := g.store.Counters().PinnedBytes; retained < 128<<10 {
			t.Fatalf("only %d bytes are retained for the member", retained)
		}
		rec := g.Record()
		if _, err := g.ChangeMembers(t.Context(), MemberChange{Epoch: rec.MemberEpoch, Remove: rec.Replicas[2].ID}); err != nil {
			t.Fatal(err)
		}
		awaitShortLogs(c)
	})
}

func TestL5_RetainedLogsYieldToTheDiskGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk *quotafs.FS
		c := withRetainedLogs(t, 350, func(n *testNode, o *Options) {
			if n.id != nodeID(2) {
				return
			}
			var err error
			if disk, err = quotafs.New(n.fs, "data", testDisk); err != nil {
				t.Fatal(err)
			}
			o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, -1
		})
		c.nodes[nodeID(3)].crash()
		putRandom(t, c, 300)
		roomy, tight := c.nodes[nodeID(1)], c.nodes[nodeID(2)]
		time.Sleep(2 * time.Second) // for the last flush
		disk.FillUp(16<<20 + 128<<10)
		c.await("the log is truncated", 10*time.Second, func() bool { return tight.group(2).log.Bytes() < 128<<10 })
		if level, broken := tight.store.space.Level(), tight.store.Counters().PinsBroken; level != diskspace.OK || broken != 1 {
			t.Errorf("the disk state is %s, and %d pins were dropped, want 1", level, broken)
		}
		if retained := roomy.store.Counters().PinnedBytes; retained < 128<<10 {
			t.Errorf("the node that has room retains only %d bytes", retained)
		}
	})
}

// During a repair, a log is pinned both for the lost member and for the snapshot of its replacement.
func TestL5_TheDiskGuardDropsTheOldestPinFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		n.stop()
		disk, err := quotafs.New(n.fs, "data", testDisk)
		if err != nil {
			t.Fatal(err)
		}
		n.opts = func(o *Options) {
			o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, -1
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushInterval = 32<<10, 1<<20, time.Second
		}
		n.listen()
		n.start()
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		n.store.pins.retain(g, g.raft.LastIndex())
		fill(t, g, "k", 3000)
		next := g.raft.LastIndex() + 1
		n.store.pins.add(g, next, "a learner")
		fill(t, g, "later", 200)
		time.Sleep(5 * time.Second) // for the last flush
		disk.FillUp(18 << 20)
		c.await("the log is truncated", 5*time.Second, func() bool { return g.log.Bytes() < 1<<20 })
		if first, _ := g.log.FirstIndex(); first >= next {
			t.Errorf("the log begins after %d, but the learner needs entry %d", first, next)
		}
	})
}

func TestFC4_TheLogIsRetainedWhileASlowFollowerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 10, func(*testNode, *Options) {})
		slow := c.otherFollower(c.leader(2), nil)
		var allowed atomic.Int64
		slow.network.OnAppend(func(_ uint64, bytes int, commit uint64, _ bool) (uint64, bool) {
			return commit, bytes == 0 || allowed.Add(-int64(bytes)) >= 0
		})
		for range 40 {
			putRandom(t, c, 10)
		}
		for range 10 {
			time.Sleep(2 * time.Second)
			allowed.Store(150 << 10)
		}
		c.agree(2)
		if n := snapshotsReceived(slow); n != 0 {
			t.Errorf("the follower received %d snapshots", n)
		}
	})
}

func TestFC4_ASlowFollowersLogIsRetainedBeyondTheSizeOfTheShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withRetainedLogs(t, 10, func(*testNode, *Options) {})
		g := c.leader(2)
		slow := c.otherFollower(g, nil)
		slow.network.OnAppend(func(_ uint64, bytes int, commit uint64, needed bool) (uint64, bool) {
			return commit, bytes == 0 || needed
		})
		for range 20 {
			putRandom(t, c, 10)
		}
		time.Sleep(5 * time.Second)
		c.nodes[g.store.opts.Self].crash()
		putRandom(t, c, 1)
		if n := snapshotsReceived(slow); n != 0 {
			t.Errorf("the follower received %d snapshots", n)
		}
	})
}
