package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A removal takes nothing along of a neighbouring shard whose data beside the cut is
// damaged: the neighbour is found damaged and quarantined, and what it has stays. The
// node starts again, although the removal cannot be finished.
func TestARemovalBesideDamageTakesNothingAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
		c.Create(storetest.Record(2, low, 1, 2, 3), storetest.Record(3, high, 1, 2, 3))
		n := c.Nodes[storetest.NodeID(3)]
		for i := range 300 {
			key := fmt.Sprint("key", i)
			shard := shardmap.ShardID(3)
			if low.Contains(shardmap.SlotOf([]byte(key))) {
				shard = 2
			}
			storetest.MustPut(t, c.Leader(shard), key, storetest.Incompressible(i, 1024))
		}
		// The last value before the cut fills a block of its own.
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(shardmap.Arc{From: 7999, To: 8000}), storetest.Incompressible(1000, 16<<10))
		c.Agree(2)
		c.Agree(3)
		if err := n.Store.Engine().State().Flush(); err != nil {
			t.Fatal(err)
		}
		last := lastValueBefore(n, 8000)
		n.Crash()
		damage := 0
		for name, content := range largeTables(t, n.FS) {
			for at := range len(content) - len(last) {
				if string(content[at:at+16]) == string(last[len(last)-500:len(last)-484]) {
					rewrite(t, n.FS, name, flipped(content, at))
					damage++
				}
			}
		}
		if damage == 0 {
			t.Fatal("the last value was found in no table")
		}
		n.Start()
		if _, runs := n.Store.Group(3); !runs {
			t.Fatalf("a sound replica is lost for its neighbour's damage: %+v", n.Store.Quarantined())
		}
		keys := keysOf(n, low)
		if err := n.Store.Retire(context.Background(), 3, 302); !storage.Damaged(err) {
			t.Errorf("the removal that meets damage: %v", err)
		}
		c.Await("the damaged neighbour is quarantined", time.Minute, func() bool {
			held := n.Store.Quarantined()
			return len(held) == 1 && held[0].Shard == 2
		})
		n.Crash()
		n.Start()
		if got := keysOf(n, low); got != keys || keys < 10 {
			t.Errorf("the neighbour has %d readable keys of %d", got, keys)
		}
		if _, runs := n.Store.Group(3); runs {
			t.Error("the retired replica runs")
		}
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(low), "w")
	})
}

// lastValueBefore is the last value before a slot.
func lastValueBefore(n *storetest.Node, slot shardmap.Slot) []byte {
	n.Cluster.T.Helper()
	from, _ := state.Span(shardmap.Arc{From: slot, To: slot + 1})
	it, err := n.Store.Engine().State().NewIter(&pebble.IterOptions{UpperBound: from})
	if err != nil || !it.Last() {
		n.Cluster.T.Fatalf("no value before slot %d: %v", slot, err)
	}
	defer it.Close()
	v, err := it.ValueAndErr()
	if err != nil {
		n.Cluster.T.Fatal(err)
	}
	return append([]byte(nil), v...)
}

// keysOf counts the keys of an arc up to the first that cannot be read.
func keysOf(n *storetest.Node, arc shardmap.Arc) (keys int) {
	from, to := state.Span(arc)
	it, err := n.Store.Engine().State().NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		n.Cluster.T.Fatal(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		keys++
	}
	return keys
}

// corruptingFS is a disk that flips a bit in the first block of each table of the state
// while it is told to, but not for ever: who tries again and again comes to an end.
type corruptingFS struct {
	vfs.FS
	left atomic.Int64 // so many reads
}

type corruptingFile struct {
	vfs.File
	fs *corruptingFS
}

func (fs *corruptingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.Contains(name, "/state/") || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return corruptingFile{f, fs}, nil
}

func (f corruptingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if off == 0 && n > 10 && f.fs.left.Add(-1) >= 0 {
		p[5] ^= 0x10
	}
	return n, err
}

// A compaction that met damage is not tried again at once and for ever.
func TestDamageDoesNotMakeCompactionsSpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const enough = 300
		c := storetest.NewCluster(t, 1)
		disk := new(corruptingFS)
		s := c.OnDisk(func(n *storetest.Node) vfs.FS {
			disk.FS = n.FS
			return disk
		}).Store
		for i := range 8 { // no shard's: what quarantines replicas is not in the way
			if i == 3 {
				disk.left.Store(enough)
			}
			err := s.Engine().State().Set(state.DataKey(nil, 7, []byte("a")), fmt.Append(nil, i, strings.Repeat("x", 100)), pebble.NoSync)
			if err := errors.Join(err, s.Engine().Flush()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		synctest.Wait()
		left := disk.left.Swap(0)
		_, events := s.DatabaseEvents()
		if events.BackgroundErrors == 0 {
			t.Fatal("no background work met the damage; nothing is proved")
		}
		if left <= 0 || events.BackgroundErrors > 100 {
			t.Errorf("in half a minute %d pieces of background work failed, with %d of %d reads left", events.BackgroundErrors, left, enough)
		}
	})
}
