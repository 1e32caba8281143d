package raftstore

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var jobsKey = []byte("jobs")

func onJobs(name string, args ...[]byte) state.Op {
	return state.Op{Kind: state.OpCollection, Key: jobsKey, Value: collection.NewCommand(name, args...).Encode()}
}

// pushBulk is putBulk for a list.
func pushBulk(t *testing.T, g *Group) {
	job, random := make([]byte, bulkValueBytes), rand.NewChaCha8([32]byte{})
	for range bulkKeys {
		_, _ = random.Read(job)
		if _, err := do(g, onJobs("rpush", job)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAD3_PutsDoNotFillTheFollowersThatTheQuorumNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		for i, disk := range disks {
			if nodeID(i+1) != g.store.opts.Self {
				mustPut(t, g, "a", "1")
				disk.FillUp(12 << 20)
				time.Sleep(5 * time.Second)
			}
		}
		if err := <-proposeOne(g, "a"); kverr.KindOf(err) != kverr.NoSpace || !strings.Contains(err.Error(), "followers") {
			t.Errorf("a put: %v", err)
		}
		if err := <-del(g, "a"); err != nil {
			t.Errorf("a delete: %v", err)
		}
		fillAll(c, disks, 60<<20, diskspace.OK)
		time.Sleep(2 * time.Second)
		mustPut(t, g, "a", "2")
	})
}

func TestAD4_DeletedDataIsReclaimedInTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		pushBulk(t, g)
		for _, n := range c.nodes {
			mustCompact(t, n.store)
		}
		keepFull(c, disks, 3<<20, diskspace.Critical)
		if err := <-del(g, "jobs"); err != nil || !g.store.space.InReserve() {
			t.Fatalf("a delete with %d bytes free: %v", disks[0].Free(), err)
		}
		c.await("the list's space is free", 30*time.Second, func() bool { return disks[0].Free() > bulkKeys*bulkValueBytes })
	})
}

func TestMT4_CompactionWaitsForDeletedCollections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		for id, n := range c.nodes { // the leader and its followers
			g := c.leader(2)
			pushBulk(t, g)
			if err := <-del(g, "jobs"); err != nil {
				t.Fatal(err)
			}
			if done := mustCompact(t, n.store); done.After.State.Total().TablesSize > bulkValueBytes {
				t.Errorf("node %s still has %d bytes, and warns: %q", id.Short(), done.After.State.Total().TablesSize, done.Warnings)
			}
		}
	})
}

func TestCO5_AFaultyCommandStopsNoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		mustPut(t, g, "other", "value")
		// This head counts an element that the store does not have.
		list := collection.Open(collection.Head{}, nil)
		if _, _, err := list.Run(collection.NewCommand("rpush", nil), 1, new(collection.Cost)); err != nil {
			t.Fatal(err)
		}
		head := state.Value{Version: 1, Collection: true, Data: list.Head().Encode()}
		if err := g.store.state.Set(state.DataKey(nil, shardmap.SlotOf(jobsKey), jobsKey), head.AppendTo(nil), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		if res, err := do(g, onJobs("lpop")); err != nil || res.Verdict != state.Faulted {
			t.Errorf("the pop got %q, %v", res.Verdict, err)
		}
		read := make(chan struct{})
		g.Get(&replica.Read{
			Keys: [][]byte{jobsKey, jobsKey}, Commands: [][]byte{onJobs("lindex", []byte("0")).Value, onJobs("llen").Value},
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
		mustPut(t, g, "jobs", "replaced")
		mustGet(t, g, "jobs", "replaced")
	})
}
