package groups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// busyShard has a follower that nobody reads from, and whose apply loop is in a pause.
type busyShard struct {
	*storetest.Cluster
	leading, follower *group.Group
}

func withBusyShard(t *testing.T, test func(*testing.T, busyShard)) {
	synctest.Test(t, func(t *testing.T) {
		s := busyShard{Cluster: storetest.NewCluster(t, 3)}
		s.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		s.leading = s.Leader(2)
		for _, n := range s.Nodes {
			if g, _ := n.Store.Group(2); g != s.leading {
				s.follower = g
			}
		}
		for range 2 { // the election has suspended batching
			time.Sleep(2 * applybatch.SuspendFor)
			s.write(4)
		}
		if s.unapplied() == 0 {
			t.Fatal("the follower applies each entry at once")
		}
		test(t, s)
	})
}

// write commits entries without any time passing, and returns in how many batches the follower applies them.
func (s busyShard) write(entries int) (batches int) {
	for i := range entries {
		before := s.follower.Applied().Current()
		storetest.MustPut(s.T, s.leading, fmt.Sprint("key", i), "value")
		if synctest.Wait(); s.follower.Applied().Current() != before {
			batches++
		}
	}
	return batches
}

func (s busyShard) unapplied() uint64 {
	synctest.Wait()
	status := s.follower.Status()
	return status.Commit - status.Applied
}

func TestAB1_ABusyFollowerAppliesEntriesTogether(t *testing.T) {
	withBusyShard(t, func(t *testing.T, s busyShard) {
		if batches := s.write(200); batches != 6 || s.follower.Role().Transport().Deferring() {
			t.Errorf("200 entries took %d batches, want 6; deferring: %t", batches, s.follower.Role().Transport().Deferring())
		}
		s.Agree(2)
	})
}

func TestAFollowersPauseIsNoApplyTime(t *testing.T) {
	withBusyShard(t, func(t *testing.T, s busyShard) {
		time.Sleep(2 * applybatch.Interval)
		if busy := s.follower.Status().ApplyTime; s.unapplied() > 0 || busy >= applybatch.Interval {
			t.Errorf("the apply loop was busy for %s, and %d entries wait", busy, s.unapplied())
		}
	})
}

func TestAB2_ReadersEndAFollowersPause(t *testing.T) {
	local := replica.ReadSpec{Level: replica.Any}
	for name, read := range map[string]func(*testing.T, *group.Group) error{
		"get": func(t *testing.T, g *group.Group) error {
			_, err := g.Reads().Await(t.Context(), local)
			return err
		},
		"scan": func(t *testing.T, g *group.Group) error {
			spec := &replica.NodeReadSpec{ReadSpec: local, Slots: []shardmap.Arc{storetest.WholeRing}}
			spec.Range = &replica.KeyRange{}
			view, err := storetest.StoreOf(g).Scans().NodeView(t.Context(), spec, func(*shardmap.Record) bool { return true })
			if err == nil {
				view.Close()
			}
			return err
		},
		"watch": func(_ *testing.T, g *group.Group) error {
			_, err := g.Tail()
			return err
		},
	} {
		withBusyShard(t, func(t *testing.T, s busyShard) {
			if err := read(t, s.follower); err != nil || s.unapplied() > 0 {
				t.Errorf("after a %s, %d entries still wait: %v", name, s.unapplied(), err)
			}
		})
	}
}

func TestAB2_AWatchedFollowerNeverPauses(t *testing.T) {
	withBusyShard(t, func(t *testing.T, s busyShard) {
		w, err := s.follower.Tail()
		for i := 0; i < 3 && err == nil; i++ {
			if s.write(4); s.unapplied() > 0 {
				t.Fatalf("entries wait in round %d", i)
			}
			time.Sleep(2 * applybatch.SuspendFor)
			_, err = w.Take(1 << 20)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestAB2_AnElectionEndsAFollowersPause(t *testing.T) {
	withBusyShard(t, func(t *testing.T, s busyShard) {
		s.Isolate(s.follower.Node(), true)
		s.follower.Role().Transport().Campaign()
		if n := s.unapplied(); n > 0 {
			t.Errorf("a candidate has not applied %d committed entries", n)
		}
	})
}
