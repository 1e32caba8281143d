package readsnapshots

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// fakeSnapshot is also the scan's view, and any later one.
type fakeSnapshot struct {
	replica.NodeView
	info replica.NodeViewInfo
}

func (f *fakeSnapshot) Info() *replica.NodeViewInfo                          { return &f.info }
func (f *fakeSnapshot) View(*replica.NodeReadSpec) (replica.NodeView, error) { return f, nil }
func (f *fakeSnapshot) Close()                                               {}

func (t *Table) open(user string) (uint64, replica.NodeView, replica.NoSnapshot) {
	f := new(fakeSnapshot)
	f.info.Snapshot = f
	return t.Add(user, keyrange.Range{}, MaxIdle, f)
}

// abandon adds snapshots whose scans have ended, and returns their IDs.
func (t *Table) abandon(user string, n int) (ids []uint64) {
	for range n {
		id, view, _ := t.open(user)
		view.Close()
		ids = append(ids, id)
	}
	return ids
}

func (t *Table) read(id uint64) error {
	view, err := t.View(id, keyrange.Range{}, nil)
	if err == nil {
		view.Close()
	}
	return err
}

func (t *Table) countReadable(ids []uint64) (n int) {
	for _, id := range ids {
		if t.read(id) == nil {
			n++
		}
	}
	return n
}

func TestRG6_AFinishedListingGivesWayFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		ids := table.abandon("ann", MaxPerUser)
		table.Spare(ids[5])
		table.Spare(ids[6])
		_ = table.read(ids[5]) // it is needed after all
		table.abandon("ann", 1)
		if table.read(ids[6]) != errUserLimit || table.countReadable(ids) != MaxPerUser-1 || table.Stats().Evicted != 0 {
			t.Errorf("at the user's limit, got %+v", table.Stats())
		}
		table.abandon("bob", MaxPerUser-1)
		finished := table.abandon("cleo", 1)[0]
		table.Spare(finished)
		table.abandon("dan", 1)
		if table.read(finished) != errNodeLimit || table.Stats().Evicted != 0 {
			t.Errorf("at the node's limit, got %+v", table.Stats())
		}
	})
}

func TestRG6_ASnapshotWithAnOpenViewNeverGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		opening, _, _ := table.open("ann")
		later := table.abandon("ann", 1)[0]
		view, _ := table.View(later, keyrange.Range{}, nil)
		_ = table.read(later) // a second view comes and goes
		for _, id := range table.abandon("ann", MaxPerUser) {
			_ = table.read(id)
		}
		time.Sleep(MaxIdle + time.Second)
		for range MaxPerUser - 2 {
			table.open("ann")
		}
		if id, _, refusal := table.open("ann"); id != 0 || refusal != errUserBusy || table.Stats().Refused != 1 {
			t.Errorf("got the ID %d and the refusal %q", id, refusal)
		}
		if n := table.countReadable([]uint64{opening, later}); n != 2 {
			t.Errorf("%d of 2 snapshots are left", n)
		}
		view.Close()
		if table.open("ann"); table.read(later) != errUserLimit {
			t.Error("the snapshot has not given way after its view was closed")
		}
		time.Sleep(MaxAge + time.Second)
		if err := table.read(opening); err != errAge || table.units != 0 || len(table.owners) != 0 {
			t.Errorf("in the end, got %v, with %d units of %d users", err, table.units, len(table.owners))
		}
	})
}

func TestRG6_UsersKeepAnEqualShareOfSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		const share = MaxPerNode / 4
		modest, greedy := table.abandon("ann", share), table.abandon("bob", MaxPerUser)
		table.abandon("cleo", 3*MaxPerNode)
		late := table.abandon("dan", share)
		table.abandon("cleo", 3*MaxPerNode)
		for name, ids := range map[string][]uint64{"ann": modest, "bob": greedy, "dan": late} {
			if n := table.countReadable(ids); n != share {
				t.Errorf("%s has %d snapshots left, want %d", name, n, share)
			}
		}
	})
}

func TestRG6_AUserWhoseSnapshotsAreAllInUseTakesNoOtherShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		modest := table.abandon("ann", 10)
		var refusal replica.NoSnapshot
		for range MaxPerUser {
			table.open("bob")
			_, _, refusal = table.open("cleo")
		}
		if n := table.countReadable(modest); n != len(modest) || refusal != errNodeBusy {
			t.Errorf("%d snapshots are left, and the refusal is %q", n, refusal)
		}
	})
}

func TestRG6_TheCausesOfEndedSnapshotsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		evicted := table.abandon("ann", MaxPerUser+1)[0]
		for range 2 * maxCauses {
			table.Release(table.abandon("bob", 1)[0])
		}
		if err := table.read(evicted); err != errUserLimit {
			t.Errorf("after many releases, got %v", err)
		}
		table.abandon("ann", maxCauses)
		if err := table.read(evicted); err != errUnknown || len(table.lost.byID) != maxCauses || len(table.closed.byID) != maxCauses {
			t.Errorf("got %v, with %d and %d causes", err, len(table.lost.byID), len(table.closed.byID))
		}
	})
}

func BenchmarkAddAtTheLimit(b *testing.B) {
	for _, users := range []int{1, 16, 1024} {
		b.Run(fmt.Sprint("users=", users), func(b *testing.B) {
			var table Table
			for i := range MaxPerNode {
				table.abandon(fmt.Sprint(i%users), 1)
			}
			for b.Loop() {
				table.abandon("0", 1)
			}
		})
	}
}
