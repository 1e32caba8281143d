package raftstore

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
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Pebble begins no flush during a write stall. Who asks for one, raft's main loop for
// instance, must not wait for the stall beyond its time.
func TestAFlushIsGivenUpDuringAWriteStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, g := hangingDisk(t)
		s := g.store
		fs.tables.Begin()
		for i := 0; s.state.Metrics().MemTable.Size < statedb.StopMemTables*s.opts.MemTableBytes; i++ {
			if err := s.state.Set(fmt.Append(nil, "\xffk", i), make([]byte, 100<<10), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := s.flushWithin(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if _, events := s.DatabaseEvents(); !events.Stalling {
			t.Error("nothing stalled")
		}
		fs.tables.End()
		if err := s.flush(); err != nil {
			t.Error(err)
		}
	})
}

func TestAFullMemTableCountsAsAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		n.stop()
		n.listen()
		n.opts = func(o *Options) { o.FlushBytes, o.FlushInterval = int64(o.MemTableBytes)*5/4, 15*time.Second }
		n.start()
		c.create(record(2, wholeRing, 1))
		g, s := c.leader(2), n.store
		before := s.state.Metrics().Flush.Count
		fillMemTables(t, g, flushPoll)
		if flushes := s.state.Metrics().Flush.Count - before; flushes > 8 {
			t.Errorf("seven memtables took %d flushes", flushes)
		}
		time.Sleep(s.opts.FlushInterval + flushPoll)
		durable, _, err := s.durableApplied(g.shard, g.Record().Arc.From)
		if applied := g.applied.Load().index; err != nil || durable.Index != applied {
			t.Errorf("after the flush interval, index %d of %d is durable: %v", durable.Index, applied, err)
		}
	})
}

// A log that has to be cut as far as it can goes on holding what the state database
// has only in memory: after a power cut it is all that is left of those writes.
func TestALogIsCutOnlyUpToWhatIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		defer c.stop()
		c.create(record(2, wholeRing, 1))
		n, g := c.nodes[nodeID(1)], c.leader(2)
		const writes = 200
		for i := range writes {
			if i == writes/2 {
				if err := n.store.state.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			mustPut(t, g, fmt.Sprint("k", i), "v")
		}
		durable, found, err := n.store.durableApplied(g.shard, g.Record().Arc.From)
		if err != nil || !found {
			t.Fatal(found, err)
		}
		if err := g.truncate(0, 1); err != nil {
			t.Fatal(err)
		}
		if first, _ := g.log.FirstIndex(); first != durable.Index {
			t.Errorf("the log begins at %d, and %d is durable", first, durable.Index)
		}
		n.crash()
		n.start()
		g = c.leader(2)
		for i := range writes {
			mustGet(t, g, fmt.Sprint("k", i), "v")
		}
	})
}

// The deletes make one layer in level 0, which Pebble would never compact.
func TestAFewDeletesFreeAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		s := c.onDisk(func(n *testNode) vfs.FS {
			disk, err := quotafs.New(n.fs, "data", testDisk/2)
			if err != nil {
				t.Fatal(err)
			}
			return disk
		}).store
		c.create(record(2, wholeRing, 1))
		g, value, keys := c.leader(2), make([]byte, 400<<10), 0
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		for s.space.Level() == diskspace.OK { // logs give their space back meanwhile
			for ; s.space.Level() == diskspace.OK; keys++ {
				if _, err := put(g, fmt.Sprint(keys), string(value)); err != nil && kverr.KindOf(err) != kverr.NoSpace {
					t.Fatal(err)
				}
				time.Sleep(tickEvery)
			}
			time.Sleep(time.Minute)
			s.state.Reclaim()
			time.Sleep(time.Minute)
		}
		for i := range keys {
			if err := <-del(g, fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		c.await("there is space", 2*time.Minute, func() bool { return s.space.Level() == diskspace.OK })
		mustPut(t, g, "k", "v")
	})
}

// writeSteadily writes a value of a KiB again and again until stop is called.
func writeSteadily(t *testing.T, g *Group, every time.Duration) (stop func()) {
	quit, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		for i := 0; ; i++ {
			select {
			case <-quit:
				return
			case <-time.After(every):
			}
			if err := <-propose(g, fmt.Sprint("steady", i%100), strings.Repeat("x", 1024)); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
		}
	}()
	return func() { close(quit); <-over }
}

// slowSnapshots makes a cluster's snapshots take some seconds for each MiB, and its logs
// short.
func slowSnapshots(c *testCluster) {
	tinyLogs(c)
	for _, n := range c.nodes {
		n.stop()
		n.listen()
	}
	for _, n := range c.nodes {
		short := n.opts
		n.opts = func(o *Options) {
			short(o)
			o.SnapshotBytesPerSecond = 100 << 10
		}
		n.start()
	}
}

// However much is written while a snapshot is on its way, the follower goes on behind it
// and needs no other.
func TestL5_AFollowerCatchesUpUnderSteadyWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		slowSnapshots(c)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		behind := c.nodes[nodeID(3)]
		c.isolate(behind.id, true)
		random := rand.NewChaCha8([32]byte{})
		for i := range 1000 { // compressed they would be there at once
			value := make([]byte, 1024)
			random.Read(value)
			mustPut(t, g, fmt.Sprint("k", i), string(value))
		}
		cutLogs(c, g, 900)
		stop := writeSteadily(t, g, 10*time.Millisecond)
		defer stop()
		c.isolate(behind.id, false)
		follower := transport.ServerID(behind.id, behind.group(2).replica)
		c.await("the follower has caught up", 2*time.Minute, func() bool {
			p, _ := g.trans.FollowerProgress(follower)
			return p.Acked+keptEntries > g.raft.LastIndex()
		})
		if sent := g.store.opts.Network.Stats().SnapshotsSent; sent != 1 {
			t.Errorf("it took %d snapshots", sent)
		}
	})
}

// A follower that has its snapshot and takes nothing more is not waited for for ever.
func TestL5_AFollowerThatStandsStillHoldsNoLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		tinyLogs(c)
		for _, n := range c.nodes { // a watchdog would hand the shard over
			n.stop()
			n.listen()
			short := n.opts
			n.opts = func(o *Options) { short(o); o.unwatched = true }
		}
		for _, n := range c.nodes {
			n.start()
		}
		c.create(record(2, wholeRing, 1, 2, 3))
		g, behind := leaveBehind(t, c)
		c.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == behind.id && len(m.GetAppend().GetEntries()) > 0
		})
		c.isolate(behind.id, false)
		network := g.store.opts.Network
		c.await("it has a snapshot", time.Minute, func() bool { return network.Stats().SnapshotsSent > 0 })
		has := behind.group(2).Status().Applied
		fill(t, g, "more", 300)
		time.Sleep(pinGrace / 2)
		if first, _ := g.log.FirstIndex(); first > has+1 {
			t.Errorf("the log begins at %d, the follower has %d", first, has)
		}
		if g.store.Counters().PinnedBytes < 100<<10 {
			t.Errorf("%d bytes are pinned", g.store.Counters().PinnedBytes)
		}
		fill(t, g, "yet more", 10)
		c.await("the log is cut", pinGrace, func() bool {
			first, _ := g.log.FirstIndex()
			return first > has+100
		})
		c.lose(nil)
		c.agree(2)
	})
}

// What is kept for a follower never takes the space that clients' writes need.
func TestL5_PinsLeaveRoomOnTheDisk(t *testing.T) {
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
		ended := n.store.pins.add(g, g.raft.LastIndex(), "a follower")
		fill(t, g, "k", 3000)
		time.Sleep(5 * time.Second)
		if got := n.store.Counters(); got.PinnedBytes < 2<<20 || got.PinsBroken != 0 {
			t.Fatalf("with room: %d bytes pinned, %d pins broken", got.PinnedBytes, got.PinsBroken)
		}
		disk.FillUp(18 << 20) // 2 MiB above the mark
		c.await("the pin is broken", 5*time.Second, func() bool { return n.store.Counters().PinsBroken == 1 })
		c.await("the log is cut", 5*time.Second, func() bool { return g.log.Bytes() < 1<<20 })
		if level := n.store.space.Level(); level != diskspace.OK {
			t.Errorf("the disk's space is %s", level)
		}
		ended(true) // the transfer did not notice
		time.Sleep(time.Second)
		if got := n.store.Counters(); got.PinnedBytes != 0 || got.PinsBroken != 1 {
			t.Errorf("in the end: %d bytes pinned, %d pins broken", got.PinnedBytes, got.PinsBroken)
		}
	})
}
