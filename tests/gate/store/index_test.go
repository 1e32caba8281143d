package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func indexEntries(n *storetest.Node) (keys []string) {
	from, to := keyindex.Span(nil, nil)
	if err := statedb.Read(n.Store.Engine().State()).Scan(from, to, func(entry, _ []byte) error {
		keys = append(keys, string(keyindex.UserKey(entry)))
		return nil
	}); err != nil {
		n.Cluster.T.Fatal(err)
	}
	return keys
}

// wantIndexOf waits until shard 2 is covered, and wants exactly these keys in the index then.
func wantIndexOf(n *storetest.Node, keys map[string]string) {
	n.Cluster.T.Helper()
	n.Cluster.Await("the replica is indexed", time.Minute, func() bool { return n.Group(2).Status().Indexed })
	if got := indexEntries(n); !slices.Equal(got, slices.Sorted(maps.Keys(keys))) {
		n.Cluster.T.Errorf("the index has %d entries for %d keys: %.20q", len(got), len(keys), got)
	}
}

func TestIX1_AReplicaIsIndexedAgainAfterASnapshot(t *testing.T) {
	for _, crashAt := range []failpoint.Name{"", failpoint.IngestDone} {
		t.Run(fmt.Sprintf("crash=%s", crashAt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				storetest.TinyLogs(c)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				leader, behind := c.Leader(2), c.Nodes[storetest.NodeID(3)]
				c.Isolate(behind.ID, true)
				keys := storetest.Fill(t, leader, "k", 200)
				storetest.CutLogs(c, leader, 50)
				cut := behind.CutPowerAt(crashAt, 0, 1)
				c.Isolate(behind.ID, false)
				if crashAt != "" {
					c.Await("the crash", time.Minute, cut.Happened)
					cut.Restart()
				}
				c.Agree(2)
				wantIndexOf(behind, keys)
			})
		})
	}
}

func TestANewShardIsIndexedAtOnceAndSweptAfterItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		n := c.Nodes[storetest.NodeID(1)]
		if n.Group(2).Indexing() {
			t.Error("a new shard has to wait for the builder")
		}
		wantIndexOf(n, storetest.Fill(t, c.Leader(2), "k", 10))
		if err := n.Store.Retire(context.Background(), 2, n.Group(2).Replica()); err != nil {
			t.Fatal(err)
		}
		n.Crash()
		n.Start()
		c.Await("the entries are swept", time.Minute, func() bool { return len(indexEntries(n)) == 0 })
	})
}

func TestTheIndexIsNotBuiltOnADiskThatIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		keys := storetest.Fill(t, c.Leader(2), "k", 10)
		c.Agree(2)
		storetest.FillAll(c, disks, 12<<20, diskspace.Low)
		n := c.Nodes[storetest.NodeID(1)]
		n.Store.Engine().Index().Rebuild(errors.New("damaged by the test"))
		time.Sleep(5 * time.Second)
		if !n.Group(2).Indexing() {
			t.Error("the builder has covered the shard")
		}
		for _, d := range disks {
			d.Fill(0)
		}
		wantIndexOf(n, keys)
	})
}

func TestIX2_ADamagedIndexTableIsRebuiltAndQuarantinesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		n := c.Nodes[storetest.NodeID(1)]
		keys := make(map[string]string)
		for i := range 40 { // long random keys make tables of many blocks
			keys[storetest.Incompressible(i, 3000)] = "v"
			storetest.MustPut(t, c.Leader(2), storetest.Incompressible(i, 3000), "v")
		}
		tables := indexTables(t, n.Store.Engine().State())
		n.Crash()
		for _, name := range tables {
			if content, large := largeTables(t, n.FS)[name]; large {
				rewrite(t, n.FS, name, flipped(content, len(content)/2))
			}
		}
		n.Start()
		g, id := c.Leader(2), state.VerifyID{1}
		wait := storetest.ExpectVerify(t, n, 2, id)
		storetest.MarkVerify(t, g, id)
		if got := storetest.Received(t, wait.Done()); got.Err != nil || got.Keys < 40 || !pebble.IsCorruptionError(got.IndexDamage) {
			t.Fatalf("the verification found %+v", got)
		}
		wantIndexOf(n, keys)
		if held := n.Store.Quarantined(); len(held) > 0 || n.Store.Counters().IndexRebuilds == 0 {
			t.Errorf("%d rebuilds, and quarantined: %+v", n.Store.Counters().IndexRebuilds, held)
		}
	})
}

// indexTables returns the files that hold entries. None may hold anything else. It compacts everything
// first, so that no later compaction replaces the files or meets their damage.
func indexTables(t *testing.T, db *statedb.DB) (names []string) {
	from, to := keyindex.Bounds()
	if err := db.Compact(t.Context(), []byte{0}, to, false); err != nil {
		t.Fatal(err)
	}
	levels, err := db.SSTables(pebble.WithKeyRangeFilter(from, to))
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range slices.Concat(levels...) {
		if string(table.Smallest.UserKey) < string(from) {
			t.Fatalf("table %s holds both data and the index", table.FileNum)
		}
		names = append(names, fmt.Sprintf("data/state/%s.sst", table.BackingSSTNum))
	}
	return names
}

// A flush has to wait for space, which only the removals can free.
func TestABootFinishesRemovalsOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.LowerHalf, 1, 2, 3), storetest.Record(3, storetest.UpperHalf, 1, 2, 3))
		n, disk := c.Nodes[storetest.NodeID(3)], disks[2]
		for _, shard := range []shardmap.ShardID{2, 3} {
			storetest.MustPut(t, c.Leader(shard), storetest.KeyIn(n.Group(shard).Record().Arc), "v")
			c.Agree(shard)
		}
		for _, g := range n.Store.Groups() { // as if the node had crashed after each tombstone
			n.Store.TestHooks().Unregister(g)
			if err := errors.Join(n.Store.TestHooks().StopUnregistered(g), n.Store.Engine().Log().Retire(uint64(g.Shard()), uint64(g.Replica()))); err != nil {
				t.Fatal(err)
			}
		}
		n.Stop()
		disk.FillUp(1 << 20)
		n.Listen()
		rescue := time.AfterFunc(time.Minute, func() { disk.FillUp(50 << 20) })
		if n.Start(); !rescue.Stop() {
			t.Error("the boot waited for space")
		}
		if keys := keysOf(n, storetest.WholeRing); keys != 0 {
			t.Errorf("%d keys are left", keys)
		}
		disk.FillUp(50 << 20)
		c.Await("the entries are swept", time.Minute, func() bool { return len(indexEntries(n)) == 0 })
	})
}
