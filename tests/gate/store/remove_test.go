package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Random runs come to all other places; these must be come to here.
func TestEveryPlaceOnOrderIsComeTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
		c.Create(storetest.Record(2, low, 1, 2, 3), storetest.Record(3, high, 1, 2, 3))
		c.Leader(2)
		n := c.Nodes[c.Leader(3).Node()]
		n.Store.Quarantine(n.Group(3), errors.New("a test says so"))
		if err := n.Store.Retire(context.Background(), 2, n.Group(2).Replica()); err != nil {
			t.Fatal(err)
		}
		hits := n.Fail.Hits()
		for _, at := range failpoint.OnOrder() {
			if hits[at] == 0 {
				t.Errorf("never at %s", at)
			}
		}
	})
}

// A crash at any step of a removal is finished by the next start, and nothing of
// the replica is left. Its id stays retired for ever.
func TestL2_ARemovalSurvivesACrashAtAnyStep(t *testing.T) {
	steps := []failpoint.Name{
		failpoint.RemovalStopped, failpoint.RemovalTombstoned, failpoint.RemovalExcised, failpoint.RemovalNoted,
	}
	for _, at := range steps {
		for _, percent := range []int{0, 50, 100} {
			t.Run(fmt.Sprintf("%s/%d", at, percent), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := storetest.NewCluster(t, 3)
					low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
					c.Create(storetest.Record(2, low, 1, 2, 3), storetest.Record(3, high, 1, 2, 3))
					key := storetest.KeyIn(low)
					storetest.MustPut(t, c.Leader(2), key, "v")
					c.Leader(3)
					n := c.Nodes[storetest.NodeID(3)]
					cut := n.CutPowerAt(at, percent, uint64(percent))
					if err := n.Store.Retire(context.Background(), 2, 202); err != nil {
						t.Fatal(err)
					}
					if !cut.Happened() {
						t.Fatal("the failpoint was not visited")
					}
					cut.Restart()
					if at == failpoint.RemovalStopped { // nothing was promised yet
						if err := n.Store.Retire(context.Background(), 2, 202); err != nil {
							t.Fatal(err)
						}
					}
					if left := n.Traces(2, low); left != nil {
						t.Errorf("left of the replica: %v", left)
					}
					if _, runs := n.Store.Group(3); !runs {
						t.Error("the other shard does not run")
					}
					for range 2 {
						err := n.Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, low, 1, 2, 3)})
						if kverr.KindOf(err) != kverr.Conflict {
							t.Fatalf("a retired replica was created again: %v", err)
						}
						n.Crash()
						n.Start()
					}
					storetest.MustPut(t, c.Leader(2), key, "w") // the two others go on
				})
			})
		}
	}
}

// F3: an order for a replica that never was here counts as well.
func TestF3_AReplicaCanBeRetiredBeforeItExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		if err := n.Store.Retire(context.Background(), 2, 200); err != nil {
			t.Fatal(err)
		}
		n.Crash()
		n.Start()
		if err := n.Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("it was created: %v", err)
		}
		if left := n.Traces(2, storetest.WholeRing); left != nil {
			t.Errorf("the refused creation left %v", left)
		}
		// Another replica of the shard is another matter.
		rec := storetest.Record(2, storetest.WholeRing, 1)
		rec.Replicas[0].ID = 999
		if err := n.Store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2), "a", "1")
	})
}

// A replica may be replaced by another one of the same shard on the same node: it
// has none of its predecessor's votes, log or data.
func TestARetiredReplicasSuccessorStartsBlank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		if err := n.Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2), "a", "1")
		if err := n.Store.Retire(context.Background(), 2, 200); err != nil {
			t.Fatal(err)
		}
		rec := storetest.Record(2, storetest.WholeRing, 1)
		rec.Replicas[0].ID = 999
		if err := n.Store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
			t.Fatal(err)
		}
		if v, err := storetest.Get(c.Leader(2), "a"); err != nil || v.Found {
			t.Errorf("the successor answers %+v, %v", v, err)
		}
		storetest.MustPut(t, c.Leader(2), "b", "2")
		if err := n.Store.RetireMember(context.Background(), rec, 200); err != nil { // who else was told, late
			t.Fatal(err)
		}
		if v, err := storetest.Get(c.Leader(2), "b"); err != nil || !v.Found {
			t.Errorf("the successor has lost a write to its predecessor's second retirement: %+v, %v", v, err)
		}
		n.Crash()
		n.Start()
		if g := c.Leader(2); g.Replica() != 999 {
			t.Errorf("replica %d runs", g.Replica())
		}
	})
}

// While a removal runs, callers of the replica are answered.
func TestARemovalAnswersWhoWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		self := c.Nodes[g.Node()]
		for id := range c.Nodes {
			c.Isolate(id, true)
		}
		answered := make(chan error, 1)
		go func() {
			_, err := storetest.Put(g, "a", "1")
			answered <- err
		}()
		synctest.Wait()
		if err := self.Store.Retire(context.Background(), 2, g.Replica()); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if err := <-answered; kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the writer was told %v; want outcome unknown", err)
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("the writer waited %v longer", took)
		}
	})
}

// A removal on a full disk waits for space no longer than its caller does, and keeps
// nobody else from their work after that. Repeated with space it is finished.
func TestARemovalOnAFullDiskEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
		n := c.Nodes[storetest.NodeID(3)]
		n.Stop()
		disk, err := quotafs.New(n.FS, "data", 100<<20)
		if err != nil {
			t.Fatal(err)
		}
		n.Tune = func(o *raftstore.Options) { o.FS, o.BallastBytes = disk, -1 } // a ballast would allow the flush
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, low, 1, 2, 3), storetest.Record(3, high, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(low), "v")
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(high), "v")
		c.Agree(2)
		disk.FillUp(1 << 20)
		time.Sleep(2 * time.Second)
		if !n.Store.Engine().Space().InReserve() {
			t.Fatal("there is space; nothing is proved")
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- n.Store.Retire(ctx, 2, 202) }()
		select {
		case err := <-ended:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("ended with: %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("it waits on after its caller has gone")
			disk.FillUp(50 << 20)
			<-ended
		}
		if err := n.Store.Restart(n.Group(3), "a test says so"); err != nil {
			t.Errorf("another replica's restart: %v", err)
		}
		disk.FillUp(50 << 20)
		time.Sleep(2 * time.Second)
		if err := n.Store.Retire(context.Background(), 2, 202); err != nil {
			t.Errorf("with space: %v", err)
		}
		if left := n.Traces(2, low); left != nil {
			t.Errorf("left: %v", left)
		}
	})
}

// A creation waits for a removal or a restart no longer than its caller does.
func TestACreationEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		s := c.Nodes[storetest.NodeID(1)].Store
		s.TestHooks().Lifecycle() <- struct{}{} // something else is under way
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- s.Create(ctx, []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}) }()
		select {
		case err := <-ended:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("ended with: %v", err)
			}
			<-s.TestHooks().Lifecycle()
		case <-time.After(time.Minute):
			t.Error("it waits on after its caller has gone")
			<-s.TestHooks().Lifecycle()
			<-ended
		}
	})
}
