package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	loggedKeys = 6
	// idleLog is long enough for an idle node to have synced again, and to have emptied its cache of entries.
	idleLog = 12 * time.Second
)

func loggedValue(i int) string { return fmt.Sprintf("the value of key %d.", i) }

func putLoggedKeys(c *storetest.Cluster) {
	for i := range loggedKeys {
		storetest.MustPut(c.T, c.Leader(2), fmt.Sprint("k", i), loggedValue(i))
	}
}

// flipInLog flips one bit of the log entry that has a value.
func flipInLog(n *storetest.Node, value string) {
	t := n.Cluster.T
	t.Helper()
	const dir = "data/log/segments/"
	names, err := n.FS.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := n.FS.OpenReadWrite(dir+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		at := bytes.Index(content, []byte(value))
		if err == nil && at >= 0 {
			_, err = f.WriteAt([]byte{content[at] ^ 4}, int64(at))
		}
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
		if at >= 0 {
			return
		}
	}
	t.Fatalf("the log of node %s does not have %q", n.ID.Short(), value)
}

// wantUnharmed checks that all replicas run and are equal, and that the shard serves every key.
func wantUnharmed(c *storetest.Cluster) {
	c.T.Helper()
	c.Agree(2)
	for i := range loggedKeys {
		storetest.MustGet(c.T, c.Leader(2), fmt.Sprint("k", i), loggedValue(i))
	}
	storetest.MustPut(c.T, c.Leader(2), "later", "v")
	c.Agree(2)
	for _, n := range c.Nodes {
		if q := n.Store.Quarantined(); len(q) > 0 {
			c.T.Errorf("quarantined: %+v", q)
		}
	}
}

func TestLS5_ThreeNodesServeWithAFlippedBitInADifferentFlushedEntryEach(t *testing.T) {
	for name, stop := range map[string]func(*storetest.Node){
		"graceful stop": func(n *storetest.Node) {
			n.Stop()
			n.Listen()
		},
		"crash": (*storetest.Node).Crash,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				putLoggedKeys(c)
				c.Agree(2)
				for _, n := range c.Nodes {
					if err := n.Store.Engine().Flush(); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(idleLog)
				for i, key := range []int{0, 2, loggedKeys - 1} {
					n := c.Nodes[storetest.NodeID(i+1)]
					stop(n)
					flipInLog(n, loggedValue(key))
				}
				for range 2 {
					for _, n := range c.Nodes {
						n.Start()
					}
					wantUnharmed(c)
					for _, n := range c.Nodes {
						n.Crash()
					}
				}
			})
		})
	}
}

func TestLS5_AFollowerCatchesUpPastADamagedEntryOfItsLeader(t *testing.T) {
	for _, key := range []int{2, loggedKeys - 1} {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 3)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			leader := c.Nodes[c.Leader(2).Node()]
			behind := c.Nodes[c.Follower(2).Node()]
			c.Agree(2)
			behind.Crash()
			c.Isolate(behind.ID, true)
			putLoggedKeys(c)
			time.Sleep(idleLog)
			flipInLog(leader, loggedValue(key))
			behind.Start()
			c.Isolate(behind.ID, false)
			awaitDamageDropped(leader)
			wantUnharmed(c)
		})
	}
}

// awaitDamageDropped waits until a node has noticed damage, and its log begins after the logged keys.
func awaitDamageDropped(n *storetest.Node) {
	n.Cluster.T.Helper()
	n.Cluster.Await("the damaged entry is dropped", time.Minute, func() bool {
		events, _ := n.Store.DatabaseEvents()
		return events.Corruptions > 0 && n.Store.Engine().Log().Info(2).Boundary > 10+loggedKeys
	})
}

func TestLS5_VerificationAndTheCleanerFindADamagedEntry(t *testing.T) {
	verifyAt := func(rate uint64) func(*storetest.Node) error {
		return func(n *storetest.Node) error {
			w := storetest.ExpectVerify(n.Cluster.T, n, 2, state.VerifyID{1})
			w.Limit(rate)
			storetest.MarkVerify(n.Cluster.T, n.Group(2), state.VerifyID{1})
			return storetest.Received(n.Cluster.T, w.Done()).Err
		}
	}
	for name, find := range map[string]func(*storetest.Node) error{
		"command":    verifyAt(0),
		"background": verifyAt(1 << 20),
		"cleaner":    func(n *storetest.Node) error { return n.Store.Engine().Log().Compact(n.Cluster.T.Context(), true) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 1)
				c.Create(storetest.Record(2, storetest.WholeRing, 1))
				putLoggedKeys(c)
				n := c.Nodes[storetest.NodeID(1)]
				flipInLog(n, loggedValue(2))
				if err := find(n); err != nil {
					t.Fatal(err)
				}
				awaitDamageDropped(n)
				if restarts := c.Restarts(); restarts > 0 {
					t.Errorf("the replica was restarted %d times", restarts)
				}
				n.Crash()
				n.Start()
				wantUnharmed(c)
			})
		})
	}
}

// Raft reads the last entry whenever it starts, even if it has nothing to replay.
func TestLS5_ARestartInPlaceOutlastsADamagedLastEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		putLoggedKeys(c)
		c.Agree(2)
		const last = "the value of the last entry."
		storetest.MustPut(t, c.Leader(2), "last", last)
		time.Sleep(time.Second)
		n := c.Nodes[c.Follower(2).Node()]
		if err := n.Store.Engine().Flush(); err != nil {
			t.Fatal(err)
		}
		n.Crash() // empties the cache of entries
		n.Start()
		flipInLog(n, last)
		if err := n.Store.Restart(n.Group(2), "a test"); err != nil {
			t.Fatal(err)
		}
		wantUnharmed(c)
	})
}

func TestLS5_ADamagedEntryThatIsNeededQuarantinesOnlyItsReplica(t *testing.T) {
	for _, when := range []string{"before the start", "after the start", "after a split"} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				if when == "after a split" { // then the new shard's record is not durable either
					c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
					c.Leader(2)
					c.Split(2, 3, storetest.Half)
				} else {
					c.CreateHalves()
				}
				key := storetest.KeyIn(storetest.Upper)
				storetest.MustPut(t, c.Leader(3), key, loggedValue(0))
				c.Agree(3)
				time.Sleep(2 * time.Second)
				n := c.Nodes[c.Follower(3).Node()]
				n.Crash()
				if when == "after the start" {
					c.Isolate(n.ID, true)
					n.Start()
					flipInLog(n, loggedValue(0))
					c.Isolate(n.ID, false)
					c.Await("the replica has stopped", time.Minute, func() bool { return len(n.Store.Quarantined()) > 0 })
				} else {
					flipInLog(n, loggedValue(0))
					n.Start()
				}
				wantOnlyQuarantined(n, 3)
				n.Crash()
				n.Start()
				wantOnlyQuarantined(n, 3)
				storetest.MustGet(t, c.Leader(3), key, loggedValue(0))
				storetest.MustPut(t, c.Leader(2), storetest.KeyOf(c.Leader(2)), "v")
				c.Agree(2)
			})
		})
	}
}

func wantOnlyQuarantined(n *storetest.Node, shard shardmap.ShardID) {
	n.Cluster.T.Helper()
	q := n.Store.Quarantined()
	if _, runs := n.Store.Group(shard); runs || len(q) != 1 || q[0].Shard != shard || !strings.Contains(q[0].Reason, ".log is damaged") {
		n.Cluster.T.Fatalf("shard %d runs: %t; quarantined: %+v", shard, runs, q)
	}
}
