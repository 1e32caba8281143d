package raftstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// tinyLogs makes nodes cut their logs after little, so that snapshots are needed.
func tinyLogs(c *testCluster) {
	for _, n := range c.nodes {
		n.stop()
		n.listen()
	}
	for _, n := range c.nodes {
		n.opts = func(o *Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes = 32<<10, 128<<10, 32<<10
			o.FlushInterval = time.Second
		}
		n.start()
	}
}

// withTinyLogs is a cluster of three whose shard 2 has short logs.
func withTinyLogs(t *testing.T) *testCluster {
	c := newTestCluster(t, 3)
	tinyLogs(c)
	c.create(record(2, wholeRing, 1, 2, 3))
	return c
}

// leaveBehind cuts a follower off until its leader's log no longer reaches it.
func leaveBehind(t *testing.T, c *testCluster) (leader *Group, behind *testNode) {
	t.Helper()
	leader, behind = c.leader(2), c.nodes[nodeID(3)]
	c.isolate(behind.id, true)
	fill(t, leader, "k", 300)
	cutLogs(c, leader, 100)
	return leader, behind
}

// fill writes n values of a KiB and returns what they were.
func fill(t *testing.T, g *Group, prefix string, n int) map[string]string {
	t.Helper()
	written := make(map[string]string, n)
	for i := range n {
		key, value := fmt.Sprint(prefix, i), fmt.Sprint(prefix, i, strings.Repeat(".", 1024))
		mustPut(t, g, key, value)
		written[key] = value
	}
	return written
}

// cutLogs waits until the leader's log no longer reaches a follower.
func cutLogs(c *testCluster, g *Group, beyond uint64) {
	c.t.Helper()
	c.await("the leader's log is cut", time.Minute, func() bool {
		first, _ := g.log.FirstIndex()
		return first > beyond
	})
}

func (n *testNode) group(shard shardmap.ShardID) *Group {
	g, ok := n.store.Group(shard)
	if !ok {
		n.cluster.t.Fatalf("node %s does not run shard %d", n.id.Short(), shard)
	}
	return g
}

func TestAFollowerBehindTheLogGetsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g := c.leader(2)
		mustPut(t, g, "gone", "soon")
		behind := c.nodes[nodeID(3)]
		behind.crash()
		written := fill(t, g, "k", 400)
		cutLogs(c, g, 100)
		behind.start()
		more := fill(t, g, "later", 100) // while it catches up
		c.agree(2)
		stats := g.store.opts.Network.Stats()
		if stats.SnapshotsSent == 0 {
			t.Error("it caught up without a snapshot: the test shows nothing")
		}
		// What it was given it can serve, after a crash of its own, too.
		behind.crash()
		behind.start()
		mustPut(t, c.leader(2), "one", "more") // it is in touch again when it has this
		c.agree(2)
		if err := c.leader(2).TransferLeadership(t.Context(), behind.id); err != nil {
			t.Fatal(err)
		}
		c.await("the restored replica leads", 20*time.Second, func() bool { return behind.group(2).Status().Ready })
		for _, all := range []map[string]string{written, more} {
			for k, v := range all {
				mustGet(t, behind.group(2), k, v)
			}
		}
	})
}

// A crash of the receiver at any step of an install, with any share of its
// unsynced bytes on disk, ends in a replica that agrees with the others.
func TestL2_ACrashAtAnyStepOfAnIngestLeavesASoundReplica(t *testing.T) {
	steps := []failpoint.Name{
		failpoint.SnapshotStaging, failpoint.SnapshotFileKept, failpoint.SnapshotStaged,
		failpoint.IngestTaken, failpoint.IngestMarked, failpoint.IngestFlushed, failpoint.IngestDone, failpoint.IngestLogged, failpoint.IngestCleaned,
	}
	for _, at := range steps {
		for _, percent := range []int{0, 50, 100} {
			t.Run(fmt.Sprintf("%s/%d", at, percent), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := withTinyLogs(t)
					g := c.leader(2)
					fill(t, g, "early", 50)
					c.agree(2)
					_, behind := leaveBehind(t, c)
					cut := behind.cutPowerAt(at, percent, rand.Uint64())
					c.isolate(behind.id, false)
					c.await("the crash", time.Minute, cut.happened)
					cut.restart()
					fill(t, g, "late", 20)
					c.agree(2)
					if held := behind.store.Quarantined(); len(held) > 0 {
						t.Errorf("a sound replica was quarantined: %+v", held)
					}
					if s := behind.store.staging.Stats(); s.Bytes != 0 {
						t.Errorf("%d bytes of stagings are left", s.Bytes)
					}
				})
			})
		}
	}
}

// The sender may die at any byte as well: another leader sends another snapshot.
func TestASnapshotsSourceMayCrash(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.SnapshotBegun, failpoint.SnapshotOpened, failpoint.SnapshotFileSent, failpoint.SnapshotSent} {
		t.Run(string(at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withTinyLogs(t)
				g, behind := leaveBehind(t, c)
				c.await("both logs are cut", time.Minute, func() bool {
					first, _ := c.nodes[nodeID(2)].group(2).log.FirstIndex()
					return first > 100
				})
				source := c.nodes[g.store.opts.Self]
				cut := source.cutPowerAt(at, 0, 1)
				c.isolate(behind.id, false)
				c.await("the crash", time.Minute, cut.happened)
				cut.restart()
				next := c.leader(2)
				c.await("its logs are within their bound", time.Minute, func() bool { return !next.store.Backpressure().LogsFull })
				fill(t, next, "late", 20)
				c.agree(2)
			})
		})
	}
}

// L4: a snapshot that does not bring the replica forward must not reach raft, at
// the offer or later.
func TestL4_AnOldSnapshotIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		fill(t, g, "k", 5)
		applied, term := g.Status().Applied, g.Status().Term
		if err := g.admits(g.replica, applied, term); err == nil {
			t.Error("a snapshot at the applied index was let in")
		}
		if err := g.admits(g.replica, applied-1, term); err == nil {
			t.Error("an older snapshot was let in")
		}
		if err := g.admits(g.replica+1, applied+10, term); err == nil {
			t.Error("another replica's snapshot was let in")
		}
		if err := g.admits(g.replica, applied+1, term); err != nil {
			t.Errorf("a newer snapshot was refused: %v", err)
		}
	})
}

// A snapshot whose last entry is in the log brings nothing, and raft would forget a change
// of members above it (TestRaftForgetsMembersInASnapshot).
func TestL4_ASnapshotOfWhatIsInTheLogIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.nodes[nodeID(3)]
		hold := c.holdable(n)
		c.create(record(2, wholeRing, 1, 2, 3))
		leader := c.leader(2, n.id)
		mustPut(t, leader, "a", "1")
		c.agree(2)
		release := hold()
		defer release()
		mustPut(t, leader, "a", "2")
		g, last := n.group(2), leader.raft.LastIndex()
		c.await("the entry is in the log", time.Minute, func() bool { return g.raft.LastIndex() == last })
		var has *transport.UpToDateError
		if err := g.admits(g.replica, last, leader.raft.CurrentTerm()); !errors.As(err, &has) || g.Status().Applied >= last {
			t.Errorf("applied up to %d of %d: %v", g.Status().Applied, last, err)
		}
		if err := g.admits(g.replica, last, leader.raft.CurrentTerm()+1); err != nil {
			t.Errorf("a snapshot of another history was refused: %v", err)
		}
	})
}

// A leader that did not hear that its snapshot was installed offers it again, and is
// told that the follower has it: it goes on behind it and keeps the leadership.
func TestL4_ARefusedSnapshotIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g := c.leader(2)
		term := g.Status().Term
		_, behind := leaveBehind(t, c)
		var lost atomic.Int64
		c.mu.Lock()
		c.gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool {
			return m.GetResult() != nil && lost.Add(1) == 1
		}
		c.mu.Unlock()
		c.isolate(behind.id, false)
		c.await("the lost answer", time.Minute, func() bool { return lost.Load() > 0 })
		follower := transport.ServerID(behind.id, behind.group(2).replica)
		c.await("the leader knows that its follower has all", 10*time.Second, func() bool {
			p, _ := g.trans.FollowerProgress(follower)
			return p.Acked == g.raft.LastIndex()
		})
		time.Sleep(time.Minute)
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
		if st := g.store.opts.Network.Stats(); st.SnapshotSendsFailed != 1 {
			t.Errorf("%d snapshots failed, one answer was lost", st.SnapshotSendsFailed)
		}
	})
}

// A few large entries may be more than the bound. Who is refused then is let in again
// when nobody writes.
func TestLargeEntriesDoNotCloseTheLogForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		refused := 0
		for i := range 2 * keptEntries {
			err := <-propose(c.leader(2), fmt.Sprint("k", i), strings.Repeat("x", 20<<10))
			switch {
			case kverr.KindOf(err) == kverr.Overloaded:
				refused++
				time.Sleep(2 * flushPoll)
			case err != nil:
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for _, n := range c.nodes {
			if got := n.store.flusher.logBytes(); got > n.store.opts.MaxLogBytes {
				t.Errorf("the logs of %s have %d bytes", n.id.Short(), got)
			}
		}
		mustPut(t, c.leader(2), "after", "it")
		c.agree(2)
		if refused > keptEntries {
			t.Errorf("%d of %d puts were refused", refused, 2*keptEntries)
		}
	})
}

func TestLogsStayWithinTheirBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		tinyLogs(c)
		c.create(record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3), record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 2, 3, 1))
		most := int64(0)
		for i := range 2000 {
			key := fmt.Sprint("k", i)
			shard := shardmap.ShardID(2)
			if shardmap.SlotOf([]byte(key)) >= 8000 {
				shard = 3
			}
			mustPut(t, c.leader(shard), key, strings.Repeat("x", 1024))
			if i%50 == 0 {
				time.Sleep(flushPoll + flushPoll/10) // the scheduler has its turns
			}
			for _, n := range c.nodes {
				most = max(most, n.store.flusher.logBytes())
			}
		}
		// Two MiB were written to each node, 50 KiB between two looks.
		if limit := int64(192 << 10); most > limit {
			t.Errorf("the logs of a node reached %d bytes; want at most %d", most, limit)
		}
		c.agree(2)
		c.agree(3)
	})
}

// spoilIngest removes what the first ingest is about to take in, and calls then.
func (n *testNode) spoilIngest(then func()) (spoiled *atomic.Bool) {
	spoiled = new(atomic.Bool)
	n.fail.Hook(func(at failpoint.Name) {
		if at != failpoint.IngestFlushed || !spoiled.CompareAndSwap(false, true) {
			return
		}
		staged, err := n.fs.List("data/staging")
		if err != nil {
			n.cluster.t.Error(err)
		}
		for _, dir := range staged {
			if err := n.fs.RemoveAll("data/staging/" + dir); err != nil {
				n.cluster.t.Error(err)
			}
		}
		then()
	})
	return spoiled
}

// After an ingest that failed the leader sends another snapshot, and that one is
// let in.
func TestAFailedIngestIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		_, behind := leaveBehind(t, c)
		spoiled := behind.spoilIngest(func() {})
		c.isolate(behind.id, false)
		c.await("the spoiled ingest", time.Minute, spoiled.Load)
		fill(t, c.leader(2), "late", 20)
		c.agree(2)
	})
}

// A group that is restarted while it ingests cannot tell its transport how that
// ended. What had been staged for an ingest that failed is given back all the same,
// or it would keep every later snapshot of the shard out.
func TestAnIngestThatFailsInARestartIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		_, behind := leaveBehind(t, c)
		restarted := make(chan error, 1)
		spoiled := behind.spoilIngest(func() {
			go func() { restarted <- behind.store.restart(behind.group(2), "test") }()
			time.Sleep(time.Second) // by then the transport is closed; raft waits for the ingest
		})
		c.isolate(behind.id, false)
		c.await("the spoiled ingest", time.Minute, spoiled.Load)
		if err := <-restarted; err != nil {
			t.Fatal(err)
		}
		fill(t, c.leader(2), "late", 20)
		c.agree(2)
		if s := behind.store.staging.Stats(); s.Bytes != 0 || s.Complete != 0 {
			t.Errorf("left of stagings: %+v", s)
		}
	})
}

// While a follower reads what it was sent and flushes, however long that takes, it goes
// on answering its leader, which may have nobody else.
func TestInstallingASnapshotCostsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g := c.leader(2)
		behind, other := c.nodes[nodeID(3)], c.nodes[nodeID(2)]
		if g.store.opts.Self == other.id {
			other = c.nodes[nodeID(1)]
		}
		if g.store.opts.Self == behind.id {
			t.Fatal("the follower leads")
		}
		term := g.Status().Term
		c.isolate(behind.id, true)
		fill(t, g, "k", 300)
		cutLogs(c, g, 100)
		var slow atomic.Bool
		behind.fail.Hook(func(at failpoint.Name) {
			if at == failpoint.IngestTaken && slow.CompareAndSwap(false, true) {
				c.isolate(other.id, true)
				time.Sleep(8 * time.Second)
			}
		})
		c.isolate(behind.id, false)
		c.await("the snapshot is installed", time.Minute, func() bool { return behind.group(2).Status().Applied > 300 })
		mustPut(t, g, "with", "the follower alone")
		if !slow.Load() || g.Status().Term != term {
			t.Errorf("slow: %t; the leader of term %d is in term %d", slow.Load(), term, g.Status().Term)
		}
		c.isolate(other.id, false)
		c.agree(2)
	})
}

// A follower that has no room for a snapshot is offered it until there is room. Its
// leader can do nothing else about it, and stays.
func TestAFullFollowerThatNeedsASnapshotCostsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		for _, n := range c.nodes {
			n.stop()
			n.listen()
			disk := n.opts
			n.opts = func(o *Options) {
				disk(o)
				o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 32<<10, 1<<20, 32<<10, time.Second
			}
		}
		for _, n := range c.nodes {
			n.start()
		}
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		term := g.Status().Term
		behind, disk := c.nodes[nodeID(3)], disks[2]
		c.isolate(behind.id, true)
		fill(t, g, "k", 300)
		cutLogs(c, g, 100)
		disk.FillUp(6 << 20)
		c.await("its disk is full", 5*time.Second, func() bool { return behind.store.space.Level() == diskspace.Critical })
		c.isolate(behind.id, false)
		time.Sleep(2 * time.Minute)
		counters := g.store.Counters()
		if st := g.Status(); st.Term != term || !st.Ready || counters.StuckFollowers != 0 {
			t.Errorf("the leader of term %d is %s in term %d, acted on %d followers", term, st.State, st.Term, counters.StuckFollowers)
		}
		if n := behind.store.Counters().LaggingReplicas; n != 0 {
			t.Errorf("the follower was restarted %d times for its lag", n)
		}
		disk.Fill(0)
		c.await("the follower has caught up", 5*time.Second, func() bool { return behind.group(2).Status().Applied >= g.Status().Applied })
	})
}
