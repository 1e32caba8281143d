package store

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// pushBulk is putBulk for a list.
func pushBulk(t *testing.T, g *group.Group) {
	job, random := make([]byte, storetest.BulkValueBytes), rand.NewChaCha8([32]byte{})
	for range storetest.BulkKeys {
		_, _ = random.Read(job)
		if _, err := storetest.Do(g, storetest.OnJobs("rpush", job)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAD3_PutsDoNotFillTheFollowersThatTheQuorumNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for i, disk := range disks {
			if storetest.NodeID(i+1) != g.Node() {
				storetest.MustPut(t, g, "a", "1")
				disk.FillUp(12 << 20)
				time.Sleep(5 * time.Second)
			}
		}
		if err := <-storetest.ProposeOne(g, "a"); kverr.KindOf(err) != kverr.NoSpace || !strings.Contains(err.Error(), "followers") {
			t.Errorf("a put: %v", err)
		}
		if err := <-storetest.Del(g, "a"); err != nil {
			t.Errorf("a delete: %v", err)
		}
		storetest.FillAll(c, disks, 60<<20, diskspace.OK)
		time.Sleep(2 * time.Second)
		storetest.MustPut(t, g, "a", "2")
	})
}

func TestAD4_DeletedDataIsReclaimedInTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		pushBulk(t, g)
		for _, n := range c.Nodes {
			storetest.MustCompact(t, n.Store)
		}
		storetest.KeepFull(c, disks, 3<<20, diskspace.Critical)
		if err := <-storetest.Del(g, "jobs"); err != nil || !g.Engine().Space().InReserve() {
			t.Fatalf("a delete with %d bytes free: %v", disks[0].Free(), err)
		}
		c.Await("the list's space is free", 30*time.Second, func() bool { return disks[0].Free() > storetest.BulkKeys*storetest.BulkValueBytes })
	})
}

func TestMT4_CompactionWaitsForDeletedCollections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		for id, n := range c.Nodes { // the leader and its followers
			g := c.Leader(2)
			pushBulk(t, g)
			if err := <-storetest.Del(g, "jobs"); err != nil {
				t.Fatal(err)
			}
			if done := storetest.MustCompact(t, n.Store); done.After.State.Total().TablesSize > storetest.BulkValueBytes {
				t.Errorf("node %s still has %d bytes, and warns: %q", id.Short(), done.After.State.Total().TablesSize, done.Warnings)
			}
		}
	})
}

func TestCO5_AFaultyCommandStopsNoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "other", "value")
		// This head counts an element that the store does not have.
		list := collection.Open(collection.Head{}, nil)
		if _, _, err := list.Run(collection.NewCommand("rpush", nil), 1, new(collection.Cost)); err != nil {
			t.Fatal(err)
		}
		head := state.Value{Version: 1, Collection: true, Data: list.Head().Encode()}
		if err := g.Engine().State().Set(state.DataKey(nil, shardmap.SlotOf(storetest.JobsKey), storetest.JobsKey), head.AppendTo(nil), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		if res, err := storetest.Do(g, storetest.OnJobs("lpop")); err != nil || res.Verdict != state.Faulted {
			t.Errorf("the pop got %q, %v", res.Verdict, err)
		}
		read := make(chan struct{})
		g.Get(&replica.Read{
			Keys: [][]byte{storetest.JobsKey, storetest.JobsKey}, Commands: [][]byte{storetest.OnJobs("lindex", []byte("0")).Value, storetest.OnJobs("llen").Value},
			Deadline: time.Now().Add(time.Second),
			Done: func(values []replica.Value, _ uint64, err error) {
				defer close(read)
				if err != nil || values[0].Verdict != state.Faulted || values[1].Verdict != state.Applied {
					t.Errorf("a faulty read and its neighbor got %+v, %v", values, err)
				}
			},
		})
		<-read
		if problem := g.Status().Problem; !strings.Contains(problem, "failed internally") {
			t.Errorf("the replica reports %q", problem)
		}
		storetest.MustPut(t, g, "jobs", "replaced")
		storetest.MustGet(t, g, "jobs", "replaced")
	})
}
