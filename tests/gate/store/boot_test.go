package store

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A power cut between the record's flush and the log's boundary leaves a record
// without a log; the next start finishes the creation.
func TestL2_CreateIsFinishedAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		rec := storetest.Record(2, storetest.WholeRing, 1, 2, 3)
		conf := raft.EncodeConfiguration(transport.ConfigurationOf(rec))
		for _, n := range c.Nodes {
			batch := n.Store.Engine().State().NewBatch()
			if err := state.Create(batch, rec, storage.InitialIndex, storage.InitialTerm, conf); err != nil {
				t.Fatal(err)
			}
			if err := batch.Commit(); err != nil {
				t.Fatal(err)
			}
			if err := n.Store.Engine().State().Flush(); err != nil {
				t.Fatal(err)
			}
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		storetest.MustPut(t, c.Leader(2), "a", "1")
	})
}

// A crash at any moment of a creation leaves either nothing or something that the
// next start makes whole: never a log without its record.
func TestL2_RecordIsDurableBeforeTheLogExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		rec := storetest.Record(2, storetest.WholeRing, 1, 2, 3)
		c.Create(rec)
		for _, n := range c.Nodes {
			n.Crash() // only synced bytes survive; nothing was ever written to the shard
		}
		for _, n := range c.Nodes {
			n.Start()
			if len(n.Store.Groups()) != 1 {
				t.Fatal("the group's record was not durable although its log was")
			}
		}
		storetest.MustPut(t, c.Leader(2), "a", "1")
	})
}

func TestL2_ALogWithoutARecordIsNeverCleaned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		if err := n.Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2), "a", "1")
		n.Stop()
		if err := n.FS.RemoveAll("data/state"); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second start must find the log as the first did
			n.Listen()
			n.Start()
			held := n.Store.Quarantined()
			if len(held) != 1 || held[0].Shard != 2 || held[0].Replica != 200 {
				t.Fatalf("quarantined: %+v", held)
			}
			if _, runs := n.Store.Group(2); runs {
				t.Fatal("a replica without its record runs")
			}
			if err := n.Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); kverr.KindOf(err) != kverr.Conflict {
				t.Fatalf("it was created again: %v", err)
			}
			if info := n.Store.Engine().Log().Info(2); info.LastIndex <= storage.InitialIndex {
				t.Fatalf("its log was cleaned: %+v", info)
			}
			n.Stop()
		}
	})
}

// What a newer build wrote is no damage: this build does not start on it, and the
// newer one finds its replica as it was.
func TestBootQuarantinesNoReplicaForANewerFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		n := c.Nodes[storetest.NodeID(2)]
		ours, found, err := statedb.Read(n.Store.Engine().State()).Get(state.AppliedKey(0))
		if err != nil || !found {
			t.Fatalf("found %t: %v", found, err)
		}
		newer := append([]byte{ours[0] + 1}, ours[1:]...)
		rewriteState(n, state.AppliedKey(0), newer)
		n.Crash()
		if err := opensOn(n, n.FS); kverr.KindOf(err) != kverr.Format {
			t.Fatalf("it started, or says: %v", err)
		}
		db, err := pebble.Open("data/state", &pebble.Options{FS: n.FS, FormatMajorVersion: pebble.FormatNewest, DisableWAL: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.Set(state.AppliedKey(0), ours, pebble.NoSync), db.Flush(), db.Close()); err != nil {
			t.Fatal(err)
		}
		n.Start()
		if _, runs := n.Store.Group(2); !runs {
			t.Errorf("the newer build's replica is lost: %+v", n.Store.Quarantined())
		}
		c.Agree(2)
	})
}

// replaceLogWithPebble gives a stopped node an empty log of an earlier release, with a store format.
func replaceLogWithPebble(t *testing.T, n *storetest.Node, format byte) {
	t.Helper()
	if err := n.FS.RemoveAll("data/log"); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open("data/log/db", &pebble.Options{FS: n.FS, FormatMajorVersion: pebble.FormatNewest})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Set([]byte{0}, []byte{0, 0, 0, format}, pebble.Sync), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// Entries and request tables of earlier builds are noticed before any group starts. A
// group that met one when it applied would end its node, at every start again.
func TestBootRefusesTheDirectoryOfAnEarlierBuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		n := c.Nodes[storetest.NodeID(2)]
		n.Crash()
		replaceLogWithPebble(t, n, 2) // the last build whose entries and request tables were of format 2
		if err := opensOn(n, n.FS); kverr.KindOf(err) != kverr.Format {
			t.Errorf("it started, or says: %v", err)
		}
	})
}

// A disk that cannot be read now may be read tomorrow: whichever read of a start
// fails, the replica is not quarantined for it.
func TestBootQuarantinesNoReplicaForADiskError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		for i := range 200 { // the request table takes several blocks
			putNumbered(t, c.Leader(2), fmt.Sprint("k", i), uint64(i+1))
		}
		n := c.Nodes[storetest.NodeID(2)]
		if err := n.Store.Engine().State().Flush(); err != nil {
			t.Fatal(err)
		}
		n.Crash()
		var reads atomic.Int64
		for bad := int64(1); ; bad++ {
			reads.Store(0)
			disk := errorfs.Wrap(n.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt && strings.Contains(op.Path, "data/state/") && strings.HasSuffix(op.Path, ".sst") &&
					reads.Add(1) == bad {
					return syscall.EIO
				}
				return nil
			}))
			err := opensOn(n, disk)
			if reads.Load() < bad {
				if bad < 4 {
					t.Fatalf("only %d reads; nothing is proved", reads.Load())
				}
				break
			}
			if err != nil && !errors.Is(err, syscall.EIO) {
				t.Fatalf("when read %d fails: %v", bad, err)
			}
		}
		n.Start()
		if _, runs := n.Store.Group(2); !runs {
			t.Errorf("the replica is lost: %+v", n.Store.Quarantined())
		}
		c.Agree(2)
	})
}

// rewriteState puts a value into the state database, flushed.
func rewriteState(n *storetest.Node, key, value []byte) {
	n.Cluster.T.Helper()
	if err := errors.Join(n.Store.Engine().State().Set(key, value, pebble.NoSync), n.Store.Engine().State().Flush()); err != nil {
		n.Cluster.T.Fatal(err)
	}
}

// opensOn opens a store that is not running on a disk, and stops it again.
func opensOn(n *storetest.Node, disk vfs.FS) error {
	o := n.LastOptions
	o.FS = disk
	n.Nonce++
	o.Nonce = n.Nonce
	o.Network = transport.New(transport.Options{Self: n.ID, ClusterID: func() string { return "test" }, HeartbeatTimeout: time.Second,
		Dial: func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error) {
			return nil, errors.New("nobody is called")
		}})
	defer o.Network.Close()
	o.Fatal = func(error) {} // that Open fails is enough
	store, err := raftstore.Open(o)
	if err != nil {
		return err
	}
	return store.Stop(context.Background())
}

// putNumbered writes with a request identity of its own.
func putNumbered(t *testing.T, g *group.Group, key string, number uint64) {
	t.Helper()
	done := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte("v"), Request: state.RequestID{
			Client: state.ClientID{1}, Number: number, LowestOpen: 1, NotAfter: storetest.StoreOf(g).Options().Clock.WallMicros() + 60_000_000,
		}}},
		Deadline: time.Now().Add(5 * time.Second),
		Done:     func(_ []state.Result, _ uint64, err error) { done <- err },
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A node does not touch what a newer build has raised to another format, and says so in
// a way that has an exit code of its own.
func TestDatabasesOfANewerBuildAreRefused(t *testing.T) {
	for _, db := range []string{"log/db", "state"} {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 1)
			c.Create(storetest.Record(2, storetest.WholeRing, 1))
			n := c.Nodes[storetest.NodeID(1)]
			n.Stop()
			if db == "log/db" {
				replaceLogWithPebble(t, n, 3)
			}
			m, _, err := atomicfs.LocateMarker(n.FS, path.Join("data", db), "format-version")
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(m.Move("999"), m.Close()); err != nil {
				t.Fatal(err)
			}
			n.Listen()
			if err := n.TryStart(); !errors.Is(err, kverr.Format) {
				t.Errorf("%s: %v", db, err)
			}
		})
	}
}
