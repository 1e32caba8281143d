package raftstore

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/hang"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// slowTables is a state database whose tables take long to sync, or hang. Pebble holds no lock
// meanwhile, so virtual time passes as long as only one shard writes and nobody asks for a flush.
type slowTables struct {
	hang.Point
	sync atomic.Int64
}

func (n *testNode) watchTables() *slowTables {
	tables := new(slowTables)
	n.stop()
	n.listen()
	n.opts = func(o *Options) {
		o.FlushInterval, o.FlushBytes = time.Hour, 1<<40
		o.FS = errorfs.Wrap(o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			syncs := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
			if syncs && strings.Contains(op.Path, "state") && strings.HasSuffix(op.Path, ".sst") {
				tables.Pass()
				time.Sleep(time.Duration(tables.sync.Load()))
			}
			return nil
		}))
	}
	n.start()
	n.cluster.t.Cleanup(tables.heal)
	return tables
}

func (s *slowTables) heal() {
	s.sync.Store(0)
	s.End()
}

// fillMemTables writes seven memtables' worth of values, with a pause after each.
func fillMemTables(t *testing.T, g *Group, pause time.Duration) {
	t.Helper()
	for i := range 7 * 16 {
		mustPut(t, g, fmt.Sprint("k", i), incompressible(i, 64<<10))
		time.Sleep(pause)
	}
}

// slowFollowers returns the leader of a new shard, and count followers whose tables are slow.
func slowFollowers(t *testing.T, count int, sync time.Duration) (g *Group, nodes []*testNode, tables []*slowTables) {
	c := newTestCluster(t, 3)
	all := make(map[*testNode]*slowTables)
	for _, n := range c.nodes {
		all[n] = n.watchTables()
	}
	c.create(record(2, wholeRing, 1, 2, 3))
	g = c.leader(2)
	for n, s := range all {
		if n.store != g.store && len(nodes) < count {
			s.sync.Store(int64(sync))
			nodes, tables = append(nodes, n), append(tables, s)
		}
	}
	return g, nodes, tables
}

func slowFollower(t *testing.T, sync time.Duration) (*Group, *testNode, *slowTables) {
	g, nodes, tables := slowFollowers(t, 1, sync)
	return g, nodes[0], tables[0]
}

func (n *testNode) catchesUpWith(leader *Group) {
	n.cluster.t.Helper()
	n.cluster.await("the follower catches up", time.Minute, func() bool {
		g, ok := n.store.Group(leader.shard)
		return ok && g.applied.Load().index == leader.applied.Load().index
	})
	n.cluster.agree(leader.shard)
}

// A burst of writes stalls the database before the follower can decline anything. Each sync
// returns after 8 s, but a flush takes several.
func TestD3_AWriteStallIsNoHungDisk(t *testing.T) {
	// The order of goroutines decides whether the stall spans one sync or more. The node must survive
	// every round, and one round must outlast the exit timeout.
	const longStall = 16 * time.Second
	var stalled time.Duration
	for round := 0; round < 10 && stalled < longStall; round++ {
		synctest.Test(t, func(t *testing.T) {
			g, n, tables := slowFollower(t, 8*time.Second)
			fillMemTables(t, g, 0)
			time.Sleep(40 * time.Second)
			_, state := n.store.DatabaseEvents()
			stalled = state.Stalled
			tables.heal()
			n.catchesUpWith(g)
		})
	}
	if stalled < longStall {
		t.Errorf("a write stall of %v proves nothing", stalled)
	}
}

func TestAFollowerDeclinesEntriesNearAWriteStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n, tables := slowFollower(t, 8*time.Second)
		term := g.Status().Term
		fillMemTables(t, g, 50*time.Millisecond)
		if _, state := n.store.DatabaseEvents(); state.Stalls > 0 || n.store.Disk().DeclinedAppends == 0 {
			t.Errorf("%d write stalls, %d declined appends", state.Stalls, n.store.Disk().DeclinedAppends)
		}
		time.Sleep(30 * time.Second) // longer than any watchdog waits
		if st := g.Status(); !st.Ready || st.Term != term || n.store.Counters().GroupRestarts > 0 {
			t.Errorf("the shard was disturbed: %+v", st)
		}
		tables.heal()
		n.catchesUpWith(g)
	})
}

// The follower declines entries, so nothing waits for its disk. It must exit all the same.
func TestD1_AHungFlushEndsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n, tables := slowFollower(t, 0)
		n.mayDie = true
		tables.Begin()
		start := time.Now()
		fillMemTables(t, g, 50*time.Millisecond)
		if _, hung := errors.AsType[*HungDiskError](n.awaitDeath()); !hung {
			t.Error("the node did not exit for a hung disk")
		}
		within(t, "the end", time.Since(start), 15*time.Second, 20*time.Second)
	})
}

// Writes that no quorum would take are rejected as not applied, and reads continue. These followers
// ignore that they are needed, as those of earlier releases do.
func TestALeaderRejectsWritesWhileItsQuorumIsNearAWriteStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, nodes, tables := slowFollowers(t, 2, 12*time.Second)
		nodes[0].cluster.lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
			if a := m.GetAppend(); a != nil {
				a.Needed = false
			}
			return false
		})
		mustPut(t, g, "a", "1")
		var err error
		for i := 0; err == nil && i < 200; i++ {
			select {
			case err = <-propose(g, fmt.Sprint("k", i), incompressible(i, 64<<10)):
				time.Sleep(50 * time.Millisecond)
			case <-time.After(time.Second): // it waits for the followers
			}
		}
		if !errors.Is(err, kverr.Overloaded) {
			t.Errorf("a put: %v; want overloaded", err)
		}
		mustGet(t, g, "a", "1")
		for _, s := range tables {
			s.heal()
		}
		time.Sleep(15 * time.Second)
		mustPut(t, g, "a", "2")
	})
}

// This test runs in real time, because the second shard waits for Pebble's commit mutex (M1).
func TestLogReplayResumesAfterAWriteStallOnAFullDisk(t *testing.T) {
	const values, valueBytes = 128, 64 << 10
	c := newTestCluster(t, 1)
	n := c.nodes[nodeID(1)]
	n.stop()
	n.listen()
	// Nothing is flushed, so the restart replays more than its smaller memtables can hold.
	n.opts = func(o *Options) { o.MemTableBytes, o.FlushInterval, o.FlushBytes = 64<<20, time.Hour, 1<<40 }
	n.start()
	records := []shardmap.Record{record(2, lowerHalf, 1), record(3, upperHalf, 1)}
	c.create(records...)
	leaderOf := func(key string) *Group {
		if lowerHalf.Contains(shardmap.SlotOf([]byte(key))) {
			return c.leader(2)
		}
		return c.leader(3)
	}
	for i := range values {
		key := fmt.Sprint("k", i)
		mustPut(t, leaderOf(key), key, incompressible(i, valueBytes))
	}
	n.crash()

	disk, err := quotafs.New(n.fs, "data", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Fill(0)
	n.opts = func(o *Options) { o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, 4<<20 }
	n.apply.Begin()
	n.start()
	fillAll(c, []*quotafs.FS{disk}, 512<<10, diskspace.Critical)
	n.apply.End()
	c.await("the replay stalls", time.Minute, func() bool {
		_, state := n.store.DatabaseEvents()
		return state.Stalling
	})

	disk.Fill(0)
	for i := range values {
		key := fmt.Sprint("k", i)
		mustGet(t, leaderOf(key), key, incompressible(i, valueBytes))
	}
	for _, rec := range records {
		c.await("the shard accepts writes", time.Minute, func() bool {
			_, err := put(c.leader(rec.Shard), keyIn(rec.Arc), "v")
			return err == nil
		})
	}
}
