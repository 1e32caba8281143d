package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/truncation"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Pebble begins no flush during a write stall. Who asks for one, raft's main loop for
// instance, must not wait for the stall beyond its time.
func TestAFlushIsGivenUpDuringAWriteStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := storetest.HangingDisk(t)
		s := storetest.StoreOf(g)
		fs.Tables.Begin()
		for i := 0; s.Engine().State().Metrics().MemTable.Size < statedb.StopMemTables*s.Engine().MemTableBytes(); i++ {
			if err := s.Engine().State().Set(fmt.Append(nil, "\xffk", i), make([]byte, 100<<10), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := s.Engine().FlushWithin(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if _, events := s.DatabaseEvents(); !events.Stalling {
			t.Error("nothing stalled")
		}
		fs.Tables.End()
		if err := s.Engine().Flush(); err != nil {
			t.Error(err)
		}
	})
}

func TestAFullMemTableCountsAsAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Listen()
		n.Tune = func(o *raftstore.Options) { o.FlushBytes, o.FlushInterval = int64(o.MemTableBytes)*5/4, 15*time.Second }
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g, s := c.Leader(2), n.Store
		before := s.Engine().State().Metrics().Flush.Count
		storetest.FillMemTables(t, g, truncation.FlushPoll)
		if flushes := s.Engine().State().Metrics().Flush.Count - before; flushes > 8 {
			t.Errorf("seven memtables took %d flushes", flushes)
		}
		time.Sleep(storetest.StoreOf(g).Options().FlushInterval + truncation.FlushPoll)
		durable, _, err := s.Engine().DurableApplied(g.Shard(), g.Record().Arc.From)
		if applied := g.Applied().Current().Index; err != nil || durable.Index != applied {
			t.Errorf("after the flush interval, index %d of %d is durable: %v", durable.Index, applied, err)
		}
	})
}

// A log that has to be cut as far as it can goes on holding what the state database
// has only in memory: after a power cut it is all that is left of those writes.
func TestALogIsCutOnlyUpToWhatIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		n, g := c.Nodes[storetest.NodeID(1)], c.Leader(2)
		const writes = 200
		for i := range writes {
			if i == writes/2 {
				if err := n.Store.Engine().State().Flush(); err != nil {
					t.Fatal(err)
				}
			}
			storetest.MustPut(t, g, fmt.Sprint("k", i), "v")
		}
		durable, found, err := n.Store.Engine().DurableApplied(g.Shard(), g.Record().Arc.From)
		if err != nil || !found {
			t.Fatal(found, err)
		}
		if err := g.Truncate(0, 1); err != nil {
			t.Fatal(err)
		}
		if first, _ := g.Log().FirstIndex(); first != durable.Index {
			t.Errorf("the log begins at %d, and %d is durable", first, durable.Index)
		}
		n.Crash()
		n.Start()
		g = c.Leader(2)
		for i := range writes {
			storetest.MustGet(t, g, fmt.Sprint("k", i), "v")
		}
	})
}

// The deletes make one layer in level 0, which Pebble would never compact.
func TestAFewDeletesFreeAFullDisk(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		s := c.OnDisk(func(n *storetest.Node) vfs.FS {
			disk, err := quotafs.New(n.FS, "data", storetest.SmallDisk/2)
			if err != nil {
				t.Fatal(err)
			}
			return disk
		}).Store
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g, value, keys := c.Leader(2), make([]byte, 400<<10), 0
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		for s.Engine().Space().Level() == diskspace.OK { // logs give their space back meanwhile
			for ; s.Engine().Space().Level() == diskspace.OK; keys++ {
				if _, err := storetest.Put(g, fmt.Sprint(keys), string(value)); err != nil && kverr.KindOf(err) != kverr.NoSpace {
					t.Fatal(err)
				}
				time.Sleep(raftstore.TickEvery)
			}
			time.Sleep(time.Minute)
			s.Engine().State().Reclaim()
			time.Sleep(time.Minute)
		}
		for i := range keys {
			if err := <-storetest.Del(g, fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		c.Await("there is space", 2*time.Minute, func() bool { return s.Engine().Space().Level() == diskspace.OK })
		storetest.MustPut(t, g, "k", "v")
	})
}

// slowSnapshots makes a cluster's snapshots take some seconds for each MiB, and its logs
// short.
func slowSnapshots(c *storetest.Cluster) {
	storetest.TinyLogs(c)
	for _, n := range c.Nodes {
		n.Stop()
		n.Listen()
	}
	for _, n := range c.Nodes {
		short := n.Tune
		n.Tune = func(o *raftstore.Options) {
			short(o)
			o.SnapshotBytesPerSecond = 100 << 10
		}
		n.Start()
	}
}

// However much is written while a snapshot is on its way, the follower goes on behind it
// and needs no other.
func TestL5_AFollowerCatchesUpUnderSteadyWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		slowSnapshots(c)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		behind := c.Nodes[storetest.NodeID(3)]
		c.Isolate(behind.ID, true)
		random := rand.NewChaCha8([32]byte{})
		for i := range 1000 { // compressed they would be there at once
			value := make([]byte, 1024)
			random.Read(value)
			storetest.MustPut(t, g, fmt.Sprint("k", i), string(value))
		}
		storetest.CutLogs(c, g, 900)
		stop := storetest.WriteSteadily(t, g, 10*time.Millisecond)
		defer stop()
		c.Isolate(behind.ID, false)
		follower := transport.ServerID(behind.ID, behind.Group(2).Replica())
		c.Await("the follower has caught up", 2*time.Minute, func() bool {
			p, _ := g.Role().Transport().FollowerProgress(follower)
			return p.Acked+group.KeptEntries > g.Role().Raft().LastIndex()
		})
		if sent := storetest.StoreOf(g).Options().Network.Stats().SnapshotsSent; sent != 1 {
			t.Errorf("it took %d snapshots", sent)
		}
	})
}

// A follower that has its snapshot and takes nothing more is not waited for for ever.
func TestL5_AFollowerThatStandsStillHoldsNoLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		storetest.TinyLogs(c)
		for _, n := range c.Nodes { // a watchdog would hand the shard over
			n.Stop()
			n.Listen()
			short := n.Tune
			n.Tune = func(o *raftstore.Options) { short(o); o.Hooks.NoWatchdog = true }
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, behind := storetest.LeaveBehind(t, c)
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == behind.ID && len(m.GetAppend().GetEntries()) > 0
		})
		c.Isolate(behind.ID, false)
		network := storetest.StoreOf(g).Options().Network
		c.Await("it has a snapshot", time.Minute, func() bool { return network.Stats().SnapshotsSent > 0 })
		has := behind.Group(2).Status().Applied
		storetest.Fill(t, g, "more", 300)
		time.Sleep(truncation.PinGrace / 2)
		if first, _ := g.Log().FirstIndex(); first > has+1 {
			t.Errorf("the log begins at %d, the follower has %d", first, has)
		}
		if storetest.StoreOf(g).Counters().PinnedBytes < 100<<10 {
			t.Errorf("%d bytes are pinned", storetest.StoreOf(g).Counters().PinnedBytes)
		}
		storetest.Fill(t, g, "yet more", 10)
		c.Await("the log is cut", truncation.PinGrace, func() bool {
			first, _ := g.Log().FirstIndex()
			return first > has+100
		})
		c.Lose(nil)
		c.Agree(2)
	})
}

// What is kept for a follower never takes the space that clients' writes need.
func TestL5_PinsLeaveRoomOnTheDisk(t *testing.T) {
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
		ended := n.Store.Flusher().PinForSnapshot(g, g.Role().Raft().LastIndex(), "a follower")
		storetest.Fill(t, g, "k", 3000)
		time.Sleep(5 * time.Second)
		if got := n.Store.Counters(); got.PinnedBytes < 2<<20 || got.PinsBroken != 0 {
			t.Fatalf("with room: %d bytes pinned, %d pins broken", got.PinnedBytes, got.PinsBroken)
		}
		disk.FillUp(18 << 20) // 2 MiB above the mark
		c.Await("the pin is broken", 5*time.Second, func() bool { return n.Store.Counters().PinsBroken == 1 })
		c.Await("the log is cut", 5*time.Second, func() bool { return g.Log().Bytes() < 1<<20 })
		if level := n.Store.Engine().Space().Level(); level != diskspace.OK {
			t.Errorf("the disk's space is %s", level)
		}
		ended(true) // the transfer did not notice
		time.Sleep(time.Second)
		if got := n.Store.Counters(); got.PinnedBytes != 0 || got.PinsBroken != 1 {
			t.Errorf("in the end: %d bytes pinned, %d pins broken", got.PinnedBytes, got.PinsBroken)
		}
	})
}

// A few large entries may be more than the bound. Who is refused then is let in again
// when nobody writes.
func TestLargeEntriesDoNotCloseTheLogForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		refused := 0
		for i := range 2 * group.KeptEntries {
			err := <-storetest.Propose(c.Leader(2), fmt.Sprint("k", i), strings.Repeat("x", 20<<10))
			switch {
			case kverr.KindOf(err) == kverr.Overloaded:
				refused++
				time.Sleep(2 * truncation.FlushPoll)
			case err != nil:
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for _, n := range c.Nodes {
			if got := n.Store.Flusher().LogBytes(); got > n.Store.Options().MaxLogBytes {
				t.Errorf("the logs of %s have %d bytes", n.ID.Short(), got)
			}
		}
		storetest.MustPut(t, c.Leader(2), "after", "it")
		c.Agree(2)
		if refused > group.KeptEntries {
			t.Errorf("%d of %d puts were refused", refused, 2*group.KeptEntries)
		}
	})
}

func TestLogsStayWithinTheirBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		storetest.TinyLogs(c)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3), storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 2, 3, 1))
		most := int64(0)
		for i := range 2000 {
			key := fmt.Sprint("k", i)
			shard := shardmap.ShardID(2)
			if shardmap.SlotOf([]byte(key)) >= 8000 {
				shard = 3
			}
			storetest.MustPut(t, c.Leader(shard), key, strings.Repeat("x", 1024))
			if i%50 == 0 {
				time.Sleep(truncation.FlushPoll + truncation.FlushPoll/10) // the scheduler has its turns
			}
			for _, n := range c.Nodes {
				most = max(most, n.Store.Flusher().LogBytes())
			}
		}
		// Two MiB were written to each node, 50 KiB between two looks.
		if limit := int64(192 << 10); most > limit {
			t.Errorf("the logs of a node reached %d bytes; want at most %d", most, limit)
		}
		c.Agree(2)
		c.Agree(3)
	})
}
