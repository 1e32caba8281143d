package store

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// P10: a leader whose disk answers reads with errors ends, and others serve.
func TestAReadErrorEndsTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		// The key in the middle of its slot lies in a block that no start reads into the cache.
		value := strings.Repeat("v", 8<<10)
		for _, key := range []string{"{a}1", "{a}2", "{a}3", "{a}4", "{a}5"} {
			storetest.MustPut(t, g, key, value)
		}
		c.Agree(2)
		n := c.Nodes[g.Node()]
		if err := n.Store.Engine().State().Flush(); err != nil {
			t.Fatal(err)
		}
		n.Stop()
		var bad atomic.Bool
		n.Tune = func(o *raftstore.Options) {
			o.FS = errorfs.Wrap(n.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if bad.Load() && op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") {
					return syscall.EIO
				}
				return nil
			}))
			o.CacheBytes = 1
		}
		n.Listen()
		n.Start()
		n.MayDie = true
		c.Leader(2)
		for c.Leader(2) != n.Group(2) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			err := c.Leader(2).TransferLeadership(ctx, n.ID)
			cancel()
			if err != nil {
				time.Sleep(time.Second)
			}
		}
		bad.Store(true)
		if _, err := storetest.Get(n.Group(2), "{a}3"); err == nil {
			t.Fatal("the read succeeded; nothing is proved")
		}
		if err := awaitDeath(n); !errors.Is(err, syscall.EIO) {
			t.Errorf("it died of: %v", err)
		}
		n.Crash()
		storetest.MustGet(t, c.Leader(2), "{a}3", value)
	})
}

// A flush that fails for ever holds the manifest's lock, which the end of a snapshot
// needs: of one that a leader was sending, for example.
func TestADeadStoreStopsWhileASnapshotIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		var bad atomic.Bool
		n.Tune = func(o *raftstore.Options) {
			o.FS = errorfs.Wrap(n.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if bad.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "MANIFEST-") {
					return syscall.EIO
				}
				return nil
			}))
		}
		n.Listen()
		n.Start()
		n.MayDie = true
		snapshot := n.Store.Engine().State().NewSnapshot()
		dirty(n)
		bad.Store(true)
		if _, err := n.Store.Engine().State().AsyncFlush(); err != nil {
			t.Fatal(err)
		}
		if err := awaitDeath(n); !errors.Is(err, syscall.EIO) {
			t.Fatalf("it died of: %v", err)
		}
		n.Store.TestHooks().Host().Go(func() { // a stop waits for it
			if err := snapshot.Close(); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		n.Crash()
	})
}

// Reads need nothing of the manifest: where its sync takes long, they go on, however many
// come meanwhile.
func TestReadsGoOnWhileTheManifestIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		var slow atomic.Bool
		begun, end := make(chan struct{}), make(chan struct{})
		n.Tune = func(o *raftstore.Options) {
			o.FS = errorfs.Wrap(n.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileSync && strings.Contains(op.Path, "state/MANIFEST-") && slow.CompareAndSwap(true, false) {
					close(begun)
					<-end
				}
				return nil
			}))
		}
		n.Listen()
		n.Start()
		g := c.Leader(2)
		storetest.MustGet(t, g, "a", "1")
		dirty(n)
		slow.Store(true)
		if _, err := n.Store.Engine().State().AsyncFlush(); err != nil {
			t.Fatal(err)
		}
		<-begun
		for i := range 3 * n.Store.Options().ReadWorkers {
			if a := <-storetest.Ask(g, replica.ReadSpec{}, "a", time.Second); a.Err != nil || storetest.ValuesOf(a) != "1" {
				t.Errorf("read %d: %s, %v", i, storetest.ValuesOf(a), a.Err)
			}
		}
		close(end)
	})
}

// dirty leaves something to flush in the state database.
func dirty(n *storetest.Node) {
	applied, _, err := statedb.Read(n.Store.Engine().State()).Get(state.AppliedKey(0))
	if err := errors.Join(err, n.Store.Engine().State().Set(state.AppliedKey(0), applied, pebble.NoSync)); err != nil {
		n.Cluster.T.Error(err)
	}
}

// What an unfinished creation left of another replica is not taken for this one's.
func TestACreationDoesNotTakeOverAnothers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		s := c.Nodes[storetest.NodeID(1)].Store
		rec := storetest.Record(2, storetest.WholeRing, 1)
		batch := s.Engine().State().NewBatch()
		if err := state.Create(batch, rec, storage.InitialIndex, storage.InitialTerm, raft.EncodeConfiguration(transport.ConfigurationOf(rec))); err != nil {
			t.Fatal(err)
		}
		if err := batch.Commit(); err != nil {
			t.Fatal(err)
		}
		other := storetest.Record(2, storetest.WholeRing, 1)
		other.Replicas[0].ID += 1000
		if err := s.Create(context.Background(), []shardmap.Record{other}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("a creation over another replica's: %v", err)
		}
		if err := s.Create(context.Background(), []shardmap.Record{rec}); err != nil {
			t.Errorf("the same creation again: %v", err)
		}
	})
}
