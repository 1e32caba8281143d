package store

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestAFollowerBehindTheLogGetsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g := c.Leader(2)
		storetest.MustPut(t, g, "gone", "soon")
		behind := c.Nodes[storetest.NodeID(3)]
		behind.Crash()
		written := storetest.Fill(t, g, "k", 400)
		storetest.CutLogs(c, g, 100)
		behind.Start()
		more := storetest.Fill(t, g, "later", 100) // while it catches up
		c.Agree(2)
		stats := storetest.StoreOf(g).Options().Network.Stats()
		if stats.SnapshotsSent == 0 {
			t.Error("it caught up without a snapshot: the test shows nothing")
		}
		// What it was given it can serve, after a crash of its own, too.
		behind.Crash()
		behind.Start()
		storetest.MustPut(t, c.Leader(2), "one", "more") // it is in touch again when it has this
		c.Agree(2)
		if err := c.Leader(2).TransferLeadership(t.Context(), behind.ID); err != nil {
			t.Fatal(err)
		}
		c.Await("the restored replica leads", 20*time.Second, func() bool { return behind.Group(2).Status().Ready })
		for _, all := range []map[string]string{written, more} {
			for k, v := range all {
				storetest.MustGet(t, behind.Group(2), k, v)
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
					c := storetest.WithTinyLogs(t)
					g := c.Leader(2)
					storetest.Fill(t, g, "early", 50)
					c.Agree(2)
					_, behind := storetest.LeaveBehind(t, c)
					cut := behind.CutPowerAt(at, percent, rand.Uint64())
					c.Isolate(behind.ID, false)
					c.Await("the crash", time.Minute, cut.Happened)
					cut.Restart()
					storetest.Fill(t, g, "late", 20)
					c.Agree(2)
					if held := behind.Store.Quarantined(); len(held) > 0 {
						t.Errorf("a sound replica was quarantined: %+v", held)
					}
					if s := behind.Store.Engine().Staging().Stats(); s.Bytes != 0 {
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
				c := storetest.WithTinyLogs(t)
				g, behind := storetest.LeaveBehind(t, c)
				c.Await("both logs are cut", time.Minute, func() bool {
					first, _ := c.Nodes[storetest.NodeID(2)].Group(2).Log().FirstIndex()
					return first > 100
				})
				source := c.Nodes[g.Node()]
				cut := source.CutPowerAt(at, 0, 1)
				c.Isolate(behind.ID, false)
				c.Await("the crash", time.Minute, cut.Happened)
				cut.Restart()
				next := c.Leader(2)
				c.Await("its logs are within their bound", time.Minute, func() bool { return !storetest.StoreOf(next).Backpressure().LogsFull })
				storetest.Fill(t, next, "late", 20)
				c.Agree(2)
			})
		})
	}
}

// spoilIngest removes what the first ingest is about to take in, and calls then.
func spoilIngest(n *storetest.Node, then func()) (spoiled *atomic.Bool) {
	spoiled = new(atomic.Bool)
	n.Fail.Hook(func(at failpoint.Name) {
		if at != failpoint.IngestFlushed || !spoiled.CompareAndSwap(false, true) {
			return
		}
		staged, err := n.FS.List("data/staging")
		if err != nil {
			n.Cluster.T.Error(err)
		}
		for _, dir := range staged {
			if err := n.FS.RemoveAll("data/staging/" + dir); err != nil {
				n.Cluster.T.Error(err)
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
		c := storetest.WithTinyLogs(t)
		_, behind := storetest.LeaveBehind(t, c)
		spoiled := spoilIngest(behind, func() {})
		c.Isolate(behind.ID, false)
		c.Await("the spoiled ingest", time.Minute, spoiled.Load)
		storetest.Fill(t, c.Leader(2), "late", 20)
		c.Agree(2)
	})
}

// A group that is restarted while it ingests cannot tell its transport how that
// ended. What had been staged for an ingest that failed is given back all the same,
// or it would keep every later snapshot of the shard out.
func TestAnIngestThatFailsInARestartIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		_, behind := storetest.LeaveBehind(t, c)
		restarted := make(chan error, 1)
		spoiled := spoilIngest(behind, func() {
			go func() { restarted <- behind.Store.Restart(behind.Group(2), "test") }()
			time.Sleep(time.Second) // by then the transport is closed; raft waits for the ingest
		})
		c.Isolate(behind.ID, false)
		c.Await("the spoiled ingest", time.Minute, spoiled.Load)
		if err := <-restarted; err != nil {
			t.Fatal(err)
		}
		storetest.Fill(t, c.Leader(2), "late", 20)
		c.Agree(2)
		if s := behind.Store.Engine().Staging().Stats(); s.Bytes != 0 || s.Complete != 0 {
			t.Errorf("left of stagings: %+v", s)
		}
	})
}

// While a follower reads what it was sent and flushes, however long that takes, it goes
// on answering its leader, which may have nobody else.
func TestInstallingASnapshotCostsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g := c.Leader(2)
		behind, other := c.Nodes[storetest.NodeID(3)], c.Nodes[storetest.NodeID(2)]
		if g.Node() == other.ID {
			other = c.Nodes[storetest.NodeID(1)]
		}
		if g.Node() == behind.ID {
			t.Fatal("the follower leads")
		}
		term := g.Status().Term
		c.Isolate(behind.ID, true)
		storetest.Fill(t, g, "k", 300)
		storetest.CutLogs(c, g, 100)
		var slow atomic.Bool
		behind.Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.IngestTaken && slow.CompareAndSwap(false, true) {
				c.Isolate(other.ID, true)
				time.Sleep(8 * time.Second)
			}
		})
		c.Isolate(behind.ID, false)
		c.Await("the snapshot is installed", time.Minute, func() bool { return behind.Group(2).Status().Applied > 300 })
		storetest.MustPut(t, g, "with", "the follower alone")
		if !slow.Load() || g.Status().Term != term {
			t.Errorf("slow: %t; the leader of term %d is in term %d", slow.Load(), term, g.Status().Term)
		}
		c.Isolate(other.ID, false)
		c.Agree(2)
	})
}

// A follower that has no room for a snapshot is offered it until there is room. Its
// leader can do nothing else about it, and stays.
func TestAFullFollowerThatNeedsASnapshotCostsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
			disk := n.Tune
			n.Tune = func(o *raftstore.Options) {
				disk(o)
				o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 32<<10, 1<<20, 32<<10, time.Second
			}
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		term := g.Status().Term
		behind, disk := c.Nodes[storetest.NodeID(3)], disks[2]
		c.Isolate(behind.ID, true)
		storetest.Fill(t, g, "k", 300)
		storetest.CutLogs(c, g, 100)
		disk.FillUp(6 << 20)
		c.Await("its disk is full", 5*time.Second, func() bool { return behind.Store.Engine().Space().Level() == diskspace.Critical })
		c.Isolate(behind.ID, false)
		time.Sleep(2 * time.Minute)
		counters := storetest.StoreOf(g).Counters()
		if st := g.Status(); st.Term != term || !st.Ready || counters.StuckFollowers != 0 {
			t.Errorf("the leader of term %d is %s in term %d, acted on %d followers", term, st.State, st.Term, counters.StuckFollowers)
		}
		if n := behind.Store.Counters().LaggingReplicas; n != 0 {
			t.Errorf("the follower was restarted %d times for its lag", n)
		}
		disk.Fill(0)
		c.Await("the follower has caught up", 5*time.Second, func() bool { return behind.Group(2).Status().Applied >= g.Status().Applied })
	})
}
