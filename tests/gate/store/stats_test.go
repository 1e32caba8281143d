package store

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Figures can be had of a store that lives, that has a failed disk, and that
// stops meanwhile.
func TestDatabasesAreMeasuredToTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 100}, 1))
		c.Leader(2)
		s := c.Nodes[storetest.NodeID(1)].Store
		if d := s.Databases(time.Second); d.LogBytes() == 0 || d.StateBytes() == 0 {
			t.Fatalf("log %d, state %d bytes", d.LogBytes(), d.StateBytes())
		}
		stop := make(chan struct{})
		asked := make(chan struct{})
		go func() {
			defer close(asked)
			for {
				select {
				case <-stop:
					return
				case <-time.After(storage.SampleAge + 1):
					s.Databases(time.Millisecond)
				}
			}
		}()
		time.Sleep(5 * time.Second)
		c.Stop()
		time.Sleep(5 * time.Second)
		close(stop)
		<-asked
	})
}

// Elections, terms and restarts are counted where they happen.
func TestCountersOfLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		before := storetest.StoreOf(g).Counters()
		if before.ElectionsWon != 1 || before.GroupRestarts != 0 || before.SyncTimes.Count == 0 {
			t.Errorf("%+v", before)
		}
		if err := g.TransferLeadership(t.Context(), storetest.NodeID(3)); err != nil {
			t.Fatal(err)
		}
		c.Leader(2)
		time.Sleep(2 * raftstore.TickEvery)
		after := storetest.StoreOf(g).Counters()
		if after.TermChanges <= before.TermChanges || after.ElectionsWon != 1 {
			t.Errorf("after a transfer: %+v, before %+v", after, before)
		}
		if other := c.Nodes[storetest.NodeID(3)].Store.Counters(); other.ElectionsWon != 1 {
			t.Errorf("the new leader: %+v", other)
		}
		if err := storetest.StoreOf(g).Restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if got := storetest.StoreOf(g).Counters().GroupRestarts; got != 1 {
			t.Errorf("%d restarts", got)
		}
	})
}

// A slow operation of the disk is counted for the database that it is of, while it
// hangs, and once.
func TestSlowOperationsOfTheDiskAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := storetest.HangingDisk(t)
		want := func(log, state uint64) {
			t.Helper()
			if l, s := storetest.StoreOf(g).DatabaseEvents(); l.DiskSlow != log || s.DiskSlow != state {
				t.Errorf("slow operations: %d of the log, %d of the state; want %d and %d", l.DiskSlow, s.DiskSlow, log, state)
			}
		}
		want(0, 0)
		fs.Tables.Begin()
		done := make(chan error)
		go func() { done <- g.Engine().Flush() }()
		time.Sleep(900 * time.Millisecond)
		want(0, 0)
		time.Sleep(900 * time.Millisecond)
		want(0, 1)
		fs.Tables.End()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		want(0, 1)
		fs.Syncs.Begin()
		answer := storetest.Propose(g, "a", "1")
		time.Sleep(1500 * time.Millisecond)
		fs.Syncs.End()
		if err := <-answer; err != nil {
			t.Error(err)
		}
		want(1, 1)
	})
}

// Writes that Pebble makes wait are counted, with the time they wait.
func TestWriteStallsOfTheStateAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := storetest.HangingDisk(t)
		fs.Tables.Begin()
		var answers []<-chan error
		for i := range 6 { // of 1 MiB each, as much as a memtable
			answers = append(answers, storetest.Propose(g, fmt.Sprint("k", i), strings.Repeat("x", 1<<20)))
		}
		time.Sleep(time.Second)
		_, events := storetest.StoreOf(g).DatabaseEvents()
		if events.Stalls != 1 || !events.Stalling || events.Stalled < 500*time.Millisecond || events.Stalled > time.Second {
			t.Errorf("during a stall: %+v", events)
		}
		fs.Tables.End()
		for _, a := range answers {
			if err := <-a; err != nil {
				t.Error(err)
			}
		}
		if _, events = storetest.StoreOf(g).DatabaseEvents(); events.Stalling || events.Stalled > 1100*time.Millisecond {
			t.Errorf("after it: %+v", events)
		}
	})
}

// A full disk counts with each refusal, and so does what it keeps the state from.
func TestAFullDiskIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		var disk *quotafs.FS
		n := c.OnDisk(func(n *storetest.Node) vfs.FS {
			var err error
			if disk, err = quotafs.New(n.FS, "data", 400<<20); err != nil {
				t.Fatal(err)
			}
			return disk
		})
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		time.Sleep(15 * time.Second) // the ballast is made
		before := n.Store.Disk()
		if before.Space.Level != diskspace.OK || before.Space.Ballast != 4<<20 || before.DeclinedAppends != 0 {
			t.Fatalf("%+v", before)
		}
		disk.FillUp(50 << 20)
		time.Sleep(2 * time.Second)
		if _, err := storetest.Put(g, "a", "2"); err == nil {
			t.Error("a put was taken although space is low")
		}
		if d := n.Store.Disk(); d.Space.Level != diskspace.Low || d.Space.Free > 64<<20 || d.Space.Free < 32<<20 {
			t.Errorf("low: %+v", d)
		}
		deleted := make(chan error, 1)
		g.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpDelete, Key: []byte("a")}}, Deadline: time.Now().Add(time.Second),
			Done: func(_ []state.Result, _ uint64, err error) { deleted <- err },
		})
		if err := <-deleted; err != nil {
			t.Errorf("a delete was refused although space is only low: %v", err)
		}
		disk.FillUp(3 << 20)
		time.Sleep(2 * time.Second)
		if d := n.Store.Disk(); d.Space.Level != diskspace.Critical {
			t.Errorf("critical: %+v", d)
		}
		if n.Store.TestHooks().TakesEntries(2, 1<<20) {
			t.Error("a follower on a full disk takes entries")
		}
		flushed, err := n.Store.Engine().State().AsyncFlush()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		d := n.Store.Disk()
		_, events := n.Store.DatabaseEvents()
		if d.DeclinedAppends != 1 || d.Space.TablesRefused == 0 || events.BackgroundErrors == 0 || events.Corruptions != 0 {
			t.Errorf("full: %+v, %+v", d, events)
		}
		disk.Fill(0)
		<-flushed
		time.Sleep(2 * time.Second)
		if d := n.Store.Disk(); d.Space.Level != diskspace.OK {
			t.Errorf("with space again: %+v", d)
		}
	})
}

// That replicas stepped down for a disk that hangs is shown while it lasts, and counted.
func TestD1_StallsAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, idle := twoShards(t)
		n := c.Nodes[busy.Node()]
		want := func(stalls uint64, replicas int, all bool) {
			t.Helper()
			if d := n.Store.Disk(); d.Stalls != stalls || d.MutedReplicas != replicas || d.LogStalled != all {
				t.Errorf("%+v; want %d stalls, %d muted replicas, all muted %t", d, stalls, replicas, all)
			}
		}
		want(0, 0, false)
		n.Sync.Begin()
		time.Sleep(4 * time.Second)
		want(1, 2, true)
		n.Sync.End()
		time.Sleep(4 * time.Second)
		want(1, 0, false)

		g := c.Leader(idle.Shard())
		n = c.Nodes[g.Node()]
		before := n.Store.Disk().Stalls
		n.Apply.Begin()
		answer := storetest.Propose(g, storetest.KeyOf(g), "x")
		time.Sleep(4 * time.Second)
		want(before+1, 1, false)
		n.Apply.End()
		<-answer // unknown or applied
		time.Sleep(4 * time.Second)
		want(before+1, 0, false)
	})
}

// Each install is counted at both ends, with its bytes.
func TestSnapshotsAreCountedAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g := c.Leader(2)
		behind := c.Nodes[storetest.NodeID(3)]
		behind.Crash()
		storetest.Fill(t, g, "k", 300)
		storetest.CutLogs(c, g, 100)
		behind.Start()
		c.Agree(2)
		// The receiver has installed it before either end counts it.
		c.Await("both ends have finished the transfer", time.Minute, func() bool {
			return storetest.StoreOf(g).Snapshots().SnapshotsSending == 0 && behind.Store.Snapshots().SnapshotsReceiving == 0
		})
		sent, received := storetest.StoreOf(g).Snapshots(), behind.Store.Snapshots()
		if sent.SnapshotsSent == 0 || sent.SnapshotBytesSent == 0 || sent.SnapshotsReceived != 0 ||
			received.SnapshotsReceived != sent.SnapshotsSent || received.SnapshotBytesReceived != sent.SnapshotBytesSent {
			t.Errorf("sent %+v, received %+v", sent, received)
		}
	})
}
