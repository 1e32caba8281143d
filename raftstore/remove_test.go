package raftstore

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/quotafs"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// traces says what is left of a shard on a node.
func (n *testNode) traces(shard shardmap.ShardID, arc shardmap.Arc) []string {
	var left []string
	if _, runs := n.store.Group(shard); runs {
		left = append(left, "it runs")
	}
	if info := n.store.log.Info(uint64(shard)); info.Exists {
		left = append(left, fmt.Sprintf("log %+v", info))
	}
	from, to := state.Span(arc)
	it, err := n.store.state.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	defer it.Close()
	if it.First() {
		left = append(left, fmt.Sprintf("key %x", it.Key()))
	}
	return left
}

// Random runs come to all other places; these must be come to here.
func TestEveryPlaceOnOrderIsComeTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
		c.create(record(2, low, 1, 2, 3), record(3, high, 1, 2, 3))
		c.leader(2)
		n := c.nodes[c.leader(3).store.opts.Self]
		n.store.Quarantine(n.group(3), errors.New("a test says so"))
		if err := n.store.Retire(context.Background(), 2, n.group(2).replica); err != nil {
			t.Fatal(err)
		}
		hits := n.fail.Hits()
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
					c := newTestCluster(t, 3)
					low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
					c.create(record(2, low, 1, 2, 3), record(3, high, 1, 2, 3))
					key := keyIn(low)
					mustPut(t, c.leader(2), key, "v")
					c.leader(3)
					n := c.nodes[nodeID(3)]
					cut := n.cutPowerAt(at, percent, uint64(percent))
					if err := n.store.Retire(context.Background(), 2, 202); err != nil {
						t.Fatal(err)
					}
					if !cut.happened() {
						t.Fatal("the failpoint was not visited")
					}
					cut.restart()
					if at == failpoint.RemovalStopped { // nothing was promised yet
						if err := n.store.Retire(context.Background(), 2, 202); err != nil {
							t.Fatal(err)
						}
					}
					if left := n.traces(2, low); left != nil {
						t.Errorf("left of the replica: %v", left)
					}
					if _, runs := n.store.Group(3); !runs {
						t.Error("the other shard does not run")
					}
					for range 2 {
						err := n.store.Create(context.Background(), []shardmap.Record{record(2, low, 1, 2, 3)})
						if kverr.KindOf(err) != kverr.Conflict {
							t.Fatalf("a retired replica was created again: %v", err)
						}
						n.crash()
						n.start()
					}
					mustPut(t, c.leader(2), key, "w") // the two others go on
				})
			})
		}
	}
}

// F3: an order for a replica that never was here counts as well.
func TestF3_AReplicaCanBeRetiredBeforeItExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		if err := n.store.Retire(context.Background(), 2, 200); err != nil {
			t.Fatal(err)
		}
		n.crash()
		n.start()
		if err := n.store.Create(context.Background(), []shardmap.Record{record(2, wholeRing, 1)}); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("it was created: %v", err)
		}
		if left := n.traces(2, wholeRing); left != nil {
			t.Errorf("the refused creation left %v", left)
		}
		// Another replica of the shard is another matter.
		rec := record(2, wholeRing, 1)
		rec.Replicas[0].ID = 999
		if err := n.store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2), "a", "1")
	})
}

// A replica may be replaced by another one of the same shard on the same node: it
// has none of its predecessor's votes, log or data.
func TestARetiredReplicasSuccessorStartsBlank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[nodeID(1)]
		if err := n.store.Create(context.Background(), []shardmap.Record{record(2, wholeRing, 1)}); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2), "a", "1")
		if err := n.store.Retire(context.Background(), 2, 200); err != nil {
			t.Fatal(err)
		}
		rec := record(2, wholeRing, 1)
		rec.Replicas[0].ID = 999
		if err := n.store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
			t.Fatal(err)
		}
		if v, err := get(c.leader(2), "a"); err != nil || v.Found {
			t.Errorf("the successor answers %+v, %v", v, err)
		}
		mustPut(t, c.leader(2), "b", "2")
		if err := n.store.RetireMember(context.Background(), rec, 200); err != nil { // who else was told, late
			t.Fatal(err)
		}
		if v, err := get(c.leader(2), "b"); err != nil || !v.Found {
			t.Errorf("the successor has lost a write to its predecessor's second retirement: %+v, %v", v, err)
		}
		n.crash()
		n.start()
		if g := c.leader(2); g.replica != 999 {
			t.Errorf("replica %d runs", g.replica)
		}
	})
}

// While a removal runs, callers of the replica are answered.
func TestARemovalAnswersWhoWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		self := c.nodes[g.store.opts.Self]
		for id := range c.nodes {
			c.isolate(id, true)
		}
		answered := make(chan error, 1)
		go func() {
			_, err := put(g, "a", "1")
			answered <- err
		}()
		synctest.Wait()
		if err := self.store.Retire(context.Background(), 2, g.replica); err != nil {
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
		c := newTestCluster(t, 3)
		low, high := shardmap.Arc{From: 0, To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}
		n := c.nodes[nodeID(3)]
		n.stop()
		disk, err := quotafs.New(n.fs, "data", 100<<20)
		if err != nil {
			t.Fatal(err)
		}
		n.opts = func(o *Options) { o.FS, o.BallastBytes = disk, -1 } // a ballast would allow the flush
		n.listen()
		n.start()
		c.create(record(2, low, 1, 2, 3), record(3, high, 1, 2, 3))
		mustPut(t, c.leader(2), keyIn(low), "v")
		mustPut(t, c.leader(3), keyIn(high), "v")
		c.agree(2)
		disk.FillUp(1 << 20)
		time.Sleep(2 * time.Second)
		if !n.store.space.InReserve() {
			t.Fatal("there is space; nothing is proved")
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- n.store.Retire(ctx, 2, 202) }()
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
		if err := n.store.restart(n.group(3), "a test says so"); err != nil {
			t.Errorf("another replica's restart: %v", err)
		}
		disk.FillUp(50 << 20)
		time.Sleep(2 * time.Second)
		if err := n.store.Retire(context.Background(), 2, 202); err != nil {
			t.Errorf("with space: %v", err)
		}
		if left := n.traces(2, low); left != nil {
			t.Errorf("left: %v", left)
		}
	})
}

// A creation waits for a removal or a restart no longer than its caller does.
func TestACreationEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		s := c.nodes[nodeID(1)].store
		s.lifecycle <- struct{}{} // something else is under way
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- s.Create(ctx, []shardmap.Record{record(2, wholeRing, 1)}) }()
		select {
		case err := <-ended:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("ended with: %v", err)
			}
			<-s.lifecycle
		case <-time.After(time.Minute):
			t.Error("it waits on after its caller has gone")
			<-s.lifecycle
			<-ended
		}
	})
}
