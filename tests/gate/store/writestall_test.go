package store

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
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// slowTables is a state database whose tables take long to sync, or hang. Pebble holds no lock
// meanwhile, so virtual time passes as long as only one shard writes and nobody asks for a flush.
type slowTables struct {
	hang.Point
	sync atomic.Int64
}

func watchTables(n *storetest.Node) *slowTables {
	tables := new(slowTables)
	n.Stop()
	n.Listen()
	n.Tune = func(o *raftstore.Options) {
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
	n.Start()
	n.Cluster.T.Cleanup(tables.heal)
	return tables
}

func (s *slowTables) heal() {
	s.sync.Store(0)
	s.End()
}

// slowFollowers returns the leader of a new shard, and count followers whose tables are slow.
func slowFollowers(t *testing.T, count int, sync time.Duration) (g *group.Group, nodes []*storetest.Node, tables []*slowTables) {
	c := storetest.NewCluster(t, 3)
	all := make(map[*storetest.Node]*slowTables)
	for _, n := range c.Nodes {
		all[n] = watchTables(n)
	}
	c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
	g = c.Leader(2)
	for n, s := range all {
		if n.Store != storetest.StoreOf(g) && len(nodes) < count {
			s.sync.Store(int64(sync))
			nodes, tables = append(nodes, n), append(tables, s)
		}
	}
	return g, nodes, tables
}

func slowFollower(t *testing.T, sync time.Duration) (*group.Group, *storetest.Node, *slowTables) {
	g, nodes, tables := slowFollowers(t, 1, sync)
	return g, nodes[0], tables[0]
}

func catchesUpWith(n *storetest.Node, leader *group.Group) {
	n.Cluster.T.Helper()
	n.Cluster.Await("the follower catches up", time.Minute, func() bool {
		g, ok := n.Store.Group(leader.Shard())
		return ok && g.Applied().Current().Index == leader.Applied().Current().Index
	})
	n.Cluster.Agree(leader.Shard())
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
			storetest.FillMemTables(t, g, 0)
			time.Sleep(40 * time.Second)
			_, state := n.Store.DatabaseEvents()
			stalled = state.Stalled
			tables.heal()
			catchesUpWith(n, g)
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
		storetest.FillMemTables(t, g, 50*time.Millisecond)
		if _, state := n.Store.DatabaseEvents(); state.Stalls > 0 || n.Store.Disk().DeclinedAppends == 0 {
			t.Errorf("%d write stalls, %d declined appends", state.Stalls, n.Store.Disk().DeclinedAppends)
		}
		time.Sleep(30 * time.Second) // longer than any watchdog waits
		if st := g.Status(); !st.Ready || st.Term != term || n.Store.Counters().GroupRestarts > 0 {
			t.Errorf("the shard was disturbed: %+v", st)
		}
		tables.heal()
		catchesUpWith(n, g)
	})
}

// The follower declines entries, so nothing waits for its disk. It must exit all the same.
func TestD1_AHungFlushEndsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n, tables := slowFollower(t, 0)
		n.MayDie = true
		tables.Begin()
		start := time.Now()
		storetest.FillMemTables(t, g, 50*time.Millisecond)
		if _, hung := errors.AsType[*raftstore.HungDiskError](awaitDeath(n)); !hung {
			t.Error("the node did not exit for a hung disk")
		}
		within(t, "the end", time.Since(start), 15*time.Second, 20*time.Second)
	})
}

// Writes that no quorum would take are rejected as not applied, and reads continue. These followers
// do not learn that they are needed.
func TestALeaderRejectsWritesWhileItsQuorumIsNearAWriteStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, nodes, tables := slowFollowers(t, 2, 12*time.Second)
		nodes[0].Cluster.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
			if a := m.GetAppend(); a != nil {
				a.Needed = false
			}
			return false
		})
		storetest.MustPut(t, g, "a", "1")
		var err error
		for i := 0; err == nil && i < 200; i++ {
			select {
			case err = <-storetest.Propose(g, fmt.Sprint("k", i), storetest.Incompressible(i, 64<<10)):
				time.Sleep(50 * time.Millisecond)
			case <-time.After(time.Second): // it waits for the followers
			}
		}
		if !errors.Is(err, kverr.Overloaded) {
			t.Errorf("a put: %v; want overloaded", err)
		}
		storetest.MustGet(t, g, "a", "1")
		for _, s := range tables {
			s.heal()
		}
		time.Sleep(15 * time.Second)
		storetest.MustPut(t, g, "a", "2")
	})
}

// This test runs in real time, because the second shard waits for Pebble's commit mutex (M1).
func TestLogReplayResumesAfterAWriteStallOnAFullDisk(t *testing.T) {
	const values, valueBytes = 128, 64 << 10
	c := storetest.NewCluster(t, 1)
	n := c.Nodes[storetest.NodeID(1)]
	n.Stop()
	n.Listen()
	// Nothing is flushed, so the restart replays more than its smaller memtables can hold.
	n.Tune = func(o *raftstore.Options) { o.MemTableBytes, o.FlushInterval, o.FlushBytes = 64<<20, time.Hour, 1<<40 }
	n.Start()
	records := []shardmap.Record{storetest.Record(2, storetest.LowerHalf, 1), storetest.Record(3, storetest.UpperHalf, 1)}
	c.Create(records...)
	leaderOf := func(key string) *group.Group {
		if storetest.LowerHalf.Contains(shardmap.SlotOf([]byte(key))) {
			return c.Leader(2)
		}
		return c.Leader(3)
	}
	for i := range values {
		key := fmt.Sprint("k", i)
		storetest.MustPut(t, leaderOf(key), key, storetest.Incompressible(i, valueBytes))
	}
	n.Crash()

	disk, err := quotafs.New(n.FS, "data", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Fill(0)
	n.Tune = func(o *raftstore.Options) { o.FS, o.LowSpaceBytes, o.BallastBytes = disk, 16<<20, 4<<20 }
	n.Apply.Begin()
	n.Start()
	storetest.FillAll(c, []*quotafs.FS{disk}, 512<<10, diskspace.Critical)
	n.Apply.End()
	c.Await("the replay stalls", time.Minute, func() bool {
		_, state := n.Store.DatabaseEvents()
		return state.Stalling
	})

	disk.Fill(0)
	for i := range values {
		key := fmt.Sprint("k", i)
		storetest.MustGet(t, leaderOf(key), key, storetest.Incompressible(i, valueBytes))
	}
	for _, rec := range records {
		c.Await("the shard accepts writes", time.Minute, func() bool {
			_, err := storetest.Put(c.Leader(rec.Shard), storetest.KeyIn(rec.Arc), "v")
			return err == nil
		})
	}
}
