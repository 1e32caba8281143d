package raftstore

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

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

func (c *testCluster) enableIndexes() {
	for _, n := range c.nodes {
		if err := n.store.RaiseLevel(shardmap.IndexLevel); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (n *testNode) indexEntries() (keys []string) {
	from, to := keyindex.Span(nil, nil)
	if err := statedb.Read(n.store.state).Scan(from, to, func(entry, _ []byte) error {
		keys = append(keys, string(keyindex.UserKey(entry)))
		return nil
	}); err != nil {
		n.cluster.t.Fatal(err)
	}
	return keys
}

// wantIndexOf waits until shard 2 is covered, and wants exactly these keys in the index then.
func (n *testNode) wantIndexOf(keys map[string]string) {
	n.cluster.t.Helper()
	n.cluster.await("the replica is indexed", time.Minute, func() bool { return n.group(2).Status().Indexed })
	if got := n.indexEntries(); !slices.Equal(got, slices.Sorted(maps.Keys(keys))) {
		n.cluster.t.Errorf("the index has %d entries for %d keys: %.20q", len(got), len(keys), got)
	}
}

func TestIX1_AReplicaIsIndexedAgainAfterASnapshot(t *testing.T) {
	for _, crashAt := range []failpoint.Name{"", failpoint.IngestDone} {
		t.Run(fmt.Sprintf("crash=%s", crashAt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				tinyLogs(c)
				c.enableIndexes()
				c.create(record(2, wholeRing, 1, 2, 3))
				leader, behind := c.leader(2), c.nodes[nodeID(3)]
				c.isolate(behind.id, true)
				keys := fill(t, leader, "k", 200)
				cutLogs(c, leader, 50)
				cut := behind.cutPowerAt(crashAt, 0, 1)
				c.isolate(behind.id, false)
				if crashAt != "" {
					c.await("the crash", time.Minute, cut.happened)
					cut.restart()
				}
				c.agree(2)
				behind.wantIndexOf(keys)
			})
		})
	}
}

func TestANewShardIsIndexedAtOnceAndSweptAfterItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.enableIndexes()
		c.create(record(2, wholeRing, 1))
		n := c.nodes[nodeID(1)]
		if n.group(2).Indexing() {
			t.Error("a new shard has to wait for the builder")
		}
		n.wantIndexOf(fill(t, c.leader(2), "k", 10))
		if err := n.store.Retire(context.Background(), 2, n.group(2).replica); err != nil {
			t.Fatal(err)
		}
		n.crash()
		n.start()
		c.await("the entries are swept", time.Minute, func() bool { return len(n.indexEntries()) == 0 })
	})
}

func TestTheIndexIsNotBuiltOnADiskThatIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		keys := fill(t, c.leader(2), "k", 10)
		c.agree(2)
		fillAll(c, disks, 12<<20, diskspace.Low)
		c.enableIndexes()
		time.Sleep(5 * time.Second)
		n := c.nodes[nodeID(1)]
		if got := n.indexEntries(); len(got) > 0 || !n.group(2).Indexing() {
			t.Errorf("the builder has written %d entries", len(got))
		}
		for _, d := range disks {
			d.Fill(0)
		}
		n.wantIndexOf(keys)
	})
}

func TestIX2_ADamagedIndexTableIsRebuiltAndQuarantinesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.enableIndexes()
		c.create(record(2, wholeRing, 1))
		n := c.nodes[nodeID(1)]
		keys := make(map[string]string)
		for i := range 40 { // long random keys make tables of many blocks
			keys[incompressible(i, 3000)] = "v"
			mustPut(t, c.leader(2), incompressible(i, 3000), "v")
		}
		tables := indexTables(t, n.store.state)
		n.crash()
		for _, name := range tables {
			if content, large := largeTables(t, n.fs)[name]; large {
				rewrite(t, n.fs, name, flipped(content, len(content)/2))
			}
		}
		n.start()
		g, id := c.leader(2), state.VerifyID{1}
		wait := expect(t, n, 2, id)
		mark(t, g, id)
		if got := received(t, wait.Done()); got.Err != nil || got.Keys < 40 || !pebble.IsCorruptionError(got.IndexDamage) {
			t.Fatalf("the verification found %+v", got)
		}
		n.wantIndexOf(keys)
		if held := n.store.Quarantined(); len(held) > 0 || n.store.Counters().IndexRebuilds == 0 {
			t.Errorf("%d rebuilds, and quarantined: %+v", n.store.Counters().IndexRebuilds, held)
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
		c, disks := withSmallDisks(t)
		c.enableIndexes()
		c.create(record(2, lowerHalf, 1, 2, 3), record(3, upperHalf, 1, 2, 3))
		n, disk := c.nodes[nodeID(3)], disks[2]
		for _, shard := range []shardmap.ShardID{2, 3} {
			mustPut(t, c.leader(shard), keyIn(n.group(shard).Record().Arc), "v")
			c.agree(shard)
		}
		for _, g := range n.store.Groups() { // as if the node had crashed after each tombstone
			n.store.unregister(g)
			if err := errors.Join(n.store.stopUnregistered(g), n.store.log.Retire(uint64(g.shard), uint64(g.replica))); err != nil {
				t.Fatal(err)
			}
		}
		n.stop()
		disk.FillUp(1 << 20)
		n.listen()
		rescue := time.AfterFunc(time.Minute, func() { disk.FillUp(50 << 20) })
		if n.start(); !rescue.Stop() {
			t.Error("the boot waited for space")
		}
		if keys := n.keysOf(wholeRing); keys != 0 {
			t.Errorf("%d keys are left", keys)
		}
		disk.FillUp(50 << 20)
		c.await("the entries are swept", time.Minute, func() bool { return len(n.indexEntries()) == 0 })
	})
}
