package raftstore

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/hang"
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// A disk that hangs holds up nobody who asks for figures, and not for longer than
// they are willing to wait.
func TestSamplerDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hang chan struct{}
		reads := 0
		p := newSampler(func(Databases) Databases {
			at := time.Now()
			if hang != nil {
				<-hang
			}
			reads++
			return Databases{At: at, Log: &pebble.Metrics{}}
		})
		defer p.close()
		first := p.get(time.Second)
		if again := p.get(time.Second); again.At != first.At || reads != 1 {
			t.Fatalf("a fresh sample was taken again: %d reads", reads)
		}
		time.Sleep(2 * sampleAge)
		second := p.get(time.Second)
		if !second.At.After(first.At) || reads != 2 {
			t.Fatalf("an old sample was not replaced: %d reads", reads)
		}

		hang = make(chan struct{})
		time.Sleep(2 * sampleAge)
		began := time.Now()
		stale := p.get(100 * time.Millisecond)
		if took := time.Since(began); took != 100*time.Millisecond || stale.At != second.At {
			t.Fatalf("with a hung disk: after %s the sample of %s", took, stale.At)
		}
		close(hang)
		synctest.Wait()
		if now := p.get(0); !now.At.After(second.At) {
			t.Fatal("the sample of a disk that is back was dropped")
		}
	})
}

// Figures can be had of a store that lives, that has a failed disk, and that
// stops meanwhile.
func TestDatabasesAreMeasuredToTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, shardmap.Arc{From: 0, To: 100}, 1))
		c.leader(2)
		s := c.nodes[nodeID(1)].store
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
				case <-time.After(sampleAge + 1):
					s.Databases(time.Millisecond)
				}
			}
		}()
		time.Sleep(5 * time.Second)
		c.stop()
		time.Sleep(5 * time.Second)
		close(stop)
		<-asked
	})
}

// Elections, terms and restarts are counted where they happen.
func TestCountersOfLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		before := g.store.Counters()
		if before.ElectionsWon != 1 || before.GroupRestarts != 0 || before.SyncTimes.Count == 0 {
			t.Errorf("%+v", before)
		}
		if err := g.TransferLeadership(t.Context(), nodeID(3)); err != nil {
			t.Fatal(err)
		}
		c.leader(2)
		time.Sleep(2 * tickEvery)
		after := g.store.Counters()
		if after.TermChanges <= before.TermChanges || after.ElectionsWon != 1 {
			t.Errorf("after a transfer: %+v, before %+v", after, before)
		}
		if other := c.nodes[nodeID(3)].store.Counters(); other.ElectionsWon != 1 {
			t.Errorf("the new leader: %+v", other)
		}
		if err := g.store.restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if got := g.store.Counters().GroupRestarts; got != 1 {
			t.Errorf("%d restarts", got)
		}
	})
}

// hangingFS is a disk that hangs in some operations.
type hangingFS struct {
	vfs.FS
	tables    hang.Point // creation of tables of the state
	logTables hang.Point // and of the log
	syncs     hang.Point // syncs of the log's files

}

type hangingFile struct {
	vfs.File
	fs *hangingFS
}

func (fs *hangingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.Contains(name, "/state/") && strings.HasSuffix(name, ".sst") {
		fs.tables.Pass()
	}
	if strings.Contains(name, "/log/") && strings.HasSuffix(name, ".sst") {
		fs.logTables.Pass()
	}
	f, err := fs.FS.Create(name, c)
	if err != nil || !strings.Contains(name, "/log/") {
		return f, err
	}
	return hangingFile{f, fs}, nil
}

func (f hangingFile) Sync() error {
	f.fs.syncs.Pass()
	return f.File.Sync()
}

func (f hangingFile) SyncData() error {
	f.fs.syncs.Pass()
	return f.File.SyncData()
}

func (f hangingFile) SyncTo(n int64) (bool, error) {
	f.fs.syncs.Pass()
	return f.File.SyncTo(n)
}

// onDisk restarts node 1 on a disk of the test's making.
func (c *testCluster) onDisk(wrap func(*testNode) vfs.FS) *testNode {
	n := c.nodes[nodeID(1)]
	n.stop()
	n.listen()
	fs := wrap(n)
	n.opts = func(o *Options) { o.FS = fs }
	n.start()
	return n
}

// hangingDisk is a shard on one node whose disk can be made to hang.
func hangingDisk(t *testing.T) (*hangingFS, *Group) {
	c := newTestCluster(t, 1)
	fs := new(hangingFS)
	c.onDisk(func(n *testNode) vfs.FS {
		fs.FS = n.fs
		return fs
	})
	t.Cleanup(func() { fs.tables.End(); fs.syncs.End() }) // a stop waits for the disk
	c.create(record(2, wholeRing, 1))
	return fs, c.leader(2)
}

// A slow operation of the disk is counted for the database that it is of, while it
// hangs, and once.
func TestSlowOperationsOfTheDiskAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := hangingDisk(t)
		want := func(log, state uint64) {
			t.Helper()
			if l, s := g.store.DatabaseEvents(); l.DiskSlow != log || s.DiskSlow != state {
				t.Errorf("slow operations: %d of the log, %d of the state; want %d and %d", l.DiskSlow, s.DiskSlow, log, state)
			}
		}
		want(0, 0)
		fs.tables.Begin()
		done := make(chan error)
		go func() { done <- g.store.flush() }()
		time.Sleep(900 * time.Millisecond)
		want(0, 0)
		time.Sleep(900 * time.Millisecond)
		want(0, 1)
		fs.tables.End()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		want(0, 1)
		fs.syncs.Begin()
		answer := propose(g, "a", "1")
		time.Sleep(1500 * time.Millisecond)
		fs.syncs.End()
		if err := <-answer; err != nil {
			t.Error(err)
		}
		want(1, 1)
	})
}

// Writes that Pebble makes wait are counted, with the time they wait.
func TestWriteStallsOfTheStateAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := hangingDisk(t)
		fs.tables.Begin()
		var answers []<-chan error
		for i := range 6 { // of 1 MiB each, as much as a memtable
			answers = append(answers, propose(g, fmt.Sprint("k", i), strings.Repeat("x", 1<<20)))
		}
		time.Sleep(time.Second)
		_, events := g.store.DatabaseEvents()
		if events.Stalls != 1 || !events.Stalling || events.Stalled < 500*time.Millisecond || events.Stalled > time.Second {
			t.Errorf("during a stall: %+v", events)
		}
		fs.tables.End()
		for _, a := range answers {
			if err := <-a; err != nil {
				t.Error(err)
			}
		}
		if _, events = g.store.DatabaseEvents(); events.Stalling || events.Stalled > 1100*time.Millisecond {
			t.Errorf("after it: %+v", events)
		}
	})
}

// A full disk counts with each refusal, and so does what it keeps the state from.
func TestAFullDiskIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		var disk *quotafs.FS
		n := c.onDisk(func(n *testNode) vfs.FS {
			var err error
			if disk, err = quotafs.New(n.fs, "data", 400<<20); err != nil {
				t.Fatal(err)
			}
			return disk
		})
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		time.Sleep(15 * time.Second) // the ballast is made
		before := n.store.Disk()
		if before.Space.Level != diskspace.OK || before.Space.Ballast != 4<<20 || before.DeclinedAppends != 0 {
			t.Fatalf("%+v", before)
		}
		disk.FillUp(50 << 20)
		time.Sleep(2 * time.Second)
		if _, err := put(g, "a", "2"); err == nil {
			t.Error("a put was taken although space is low")
		}
		if d := n.store.Disk(); d.Space.Level != diskspace.Low || d.Space.Free > 64<<20 || d.Space.Free < 32<<20 {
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
		if d := n.store.Disk(); d.Space.Level != diskspace.Critical {
			t.Errorf("critical: %+v", d)
		}
		if n.store.takesEntries(2, 1<<20) {
			t.Error("a follower on a full disk takes entries")
		}
		flushed, err := n.store.state.AsyncFlush()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		d := n.store.Disk()
		_, events := n.store.DatabaseEvents()
		if d.DeclinedAppends != 1 || d.Space.TablesRefused == 0 || events.BackgroundErrors == 0 || events.Corruptions != 0 {
			t.Errorf("full: %+v, %+v", d, events)
		}
		disk.Fill(0)
		<-flushed
		time.Sleep(2 * time.Second)
		if d := n.store.Disk(); d.Space.Level != diskspace.OK {
			t.Errorf("with space again: %+v", d)
		}
	})
}

// That replicas stepped down for a disk that hangs is shown while it lasts, and counted.
func TestD1_StallsAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, idle := twoShards(t)
		n := c.nodes[busy.store.opts.Self]
		want := func(stalls uint64, replicas int, all bool) {
			t.Helper()
			if d := n.store.Disk(); d.Stalls != stalls || d.MutedReplicas != replicas || d.LogStalled != all {
				t.Errorf("%+v; want %d stalls, %d muted replicas, all muted %t", d, stalls, replicas, all)
			}
		}
		want(0, 0, false)
		n.sync.Begin()
		time.Sleep(4 * time.Second)
		want(1, 2, true)
		n.sync.End()
		time.Sleep(4 * time.Second)
		want(1, 0, false)

		g := c.leader(idle.shard)
		n = c.nodes[g.store.opts.Self]
		before := n.store.Disk().Stalls
		n.apply.Begin()
		answer := propose(g, keyOf(g), "x")
		time.Sleep(4 * time.Second)
		want(before+1, 1, false)
		n.apply.End()
		<-answer // unknown or applied
		time.Sleep(4 * time.Second)
		want(before+1, 0, false)
	})
}

// Each install is counted at both ends, with its bytes.
func TestSnapshotsAreCountedAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g := c.leader(2)
		behind := c.nodes[nodeID(3)]
		behind.crash()
		fill(t, g, "k", 300)
		cutLogs(c, g, 100)
		behind.start()
		c.agree(2)
		// The receiver has installed it before either end counts it.
		c.await("both ends have finished the transfer", time.Minute, func() bool {
			return g.store.Snapshots().SnapshotsSending == 0 && behind.store.Snapshots().SnapshotsReceiving == 0
		})
		sent, received := g.store.Snapshots(), behind.store.Snapshots()
		if sent.SnapshotsSent == 0 || sent.SnapshotBytesSent == 0 || sent.SnapshotsReceived != 0 ||
			received.SnapshotsReceived != sent.SnapshotsSent || received.SnapshotBytesReceived != sent.SnapshotBytesSent {
			t.Errorf("sent %+v, received %+v", sent, received)
		}
	})
}
