package groups

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// L4: a snapshot that does not bring the replica forward must not reach raft, at
// the offer or later.
func TestL4_AnOldSnapshotIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.Fill(t, g, "k", 5)
		applied, term := g.Status().Applied, g.Status().Term
		if err := g.AdmitsSnapshot(g.Replica(), applied, term); err == nil {
			t.Error("a snapshot at the applied index was let in")
		}
		if err := g.AdmitsSnapshot(g.Replica(), applied-1, term); err == nil {
			t.Error("an older snapshot was let in")
		}
		if err := g.AdmitsSnapshot(g.Replica()+1, applied+10, term); err == nil {
			t.Error("another replica's snapshot was let in")
		}
		if err := g.AdmitsSnapshot(g.Replica(), applied+1, term); err != nil {
			t.Errorf("a newer snapshot was refused: %v", err)
		}
	})
}

// A snapshot whose last entry is in the log brings nothing, and raft would forget a change
// of members above it (TestRaftForgetsMembersInASnapshot).
func TestL4_ASnapshotOfWhatIsInTheLogIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(3)]
		hold := c.Holdable(n)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		leader := c.Leader(2, n.ID)
		storetest.MustPut(t, leader, "a", "1")
		c.Agree(2)
		release := hold()
		defer release()
		storetest.MustPut(t, leader, "a", "2")
		g, last := n.Group(2), leader.Role().Raft().LastIndex()
		c.Await("the entry is in the log", time.Minute, func() bool { return g.Role().Raft().LastIndex() == last })
		var has *transport.UpToDateError
		if err := g.AdmitsSnapshot(g.Replica(), last, leader.Role().Raft().CurrentTerm()); !errors.As(err, &has) || g.Status().Applied >= last {
			t.Errorf("applied up to %d of %d: %v", g.Status().Applied, last, err)
		}
		if err := g.AdmitsSnapshot(g.Replica(), last, leader.Role().Raft().CurrentTerm()+1); err != nil {
			t.Errorf("a snapshot of another history was refused: %v", err)
		}
	})
}

// A leader that did not hear that its snapshot was installed offers it again, and is
// told that the follower has it: it goes on behind it and keeps the leadership.
func TestL4_ARefusedSnapshotIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g := c.Leader(2)
		term := g.Status().Term
		_, behind := storetest.LeaveBehind(t, c)
		var lost atomic.Int64
		c.Mu.Lock()
		c.Gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool {
			return m.GetResult() != nil && lost.Add(1) == 1
		}
		c.Mu.Unlock()
		c.Isolate(behind.ID, false)
		c.Await("the lost answer", time.Minute, func() bool { return lost.Load() > 0 })
		follower := transport.ServerID(behind.ID, behind.Group(2).Replica())
		c.Await("the leader knows that its follower has all", 10*time.Second, func() bool {
			p, _ := g.Role().Transport().FollowerProgress(follower)
			return p.Acked == g.Role().Raft().LastIndex()
		})
		time.Sleep(time.Minute)
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
		if st := storetest.StoreOf(g).Options().Network.Stats(); st.SnapshotSendsFailed != 1 {
			t.Errorf("%d snapshots failed, one answer was lost", st.SnapshotSendsFailed)
		}
	})
}

// A full disk holds the flush before an ingest up. Raft's loop waits for the ingest,
// so it is given up after a while, and tried again when there is space.
func TestAnIngestIsGivenUpOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(3)]
		storetest.TinyLogs(c)
		n.Stop()
		disk, err := quotafs.New(n.FS, "data", 100<<20)
		if err != nil {
			t.Fatal(err)
		}
		tiny := n.Tune
		n.Tune = func(o *raftstore.Options) {
			tiny(o)
			o.FS, o.BallastBytes = disk, -1
		}
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Agree(2)
		c.Isolate(n.ID, true)
		storetest.Fill(t, c.Leader(2), "k", 300)
		storetest.CutLogs(c, c.Leader(2), 100)
		var filled atomic.Bool
		n.Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.IngestMarked && filled.CompareAndSwap(false, true) {
				disk.FillUp(1 << 20) // for the log
				time.Sleep(2 * time.Second)
				applyLate(n.Group(2))
			}
		})
		c.Isolate(n.ID, false)
		c.Await("the disk is filled in the middle of an ingest", time.Minute, filled.Load)
		c.Await("the ingest is given up", 2*applied.FlushTimeout, func() bool { return n.Store.Engine().Log().Info(2).Ingest == nil })
		if applied := n.Group(2).Applied().Current().Index; applied > 100 {
			t.Fatalf("it was installed, %d is applied, %d bytes are free; nothing is proved", applied, disk.Free())
		}
		disk.Fill(0)
		c.Agree(2)
	})
}

// applyLate applies an entry, on the apply loop, as one that raft had before it was given a
// snapshot: its effect is in a memtable.
func applyLate(g *group.Group) {
	index, term := g.Machine().Applied()
	g.ApplyBatch([]*raft.Log{{Index: index + 1, Term: term, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(transport.ConfigurationOf(g.Record()))}})
}
