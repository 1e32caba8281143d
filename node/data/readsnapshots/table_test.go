package readsnapshots

import (
	"context"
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

func (t *Table) open(user string) (id uint64, leave func(), _ replica.NoSnapshot) {
	f := new(fakeSnapshot)
	f.info.Snapshot = f
	return t.Add(user, keyrange.Range{}, MaxIdle, &f.info)
}

// abandon adds snapshots whose scans have ended, and returns their IDs.
func (t *Table) abandon(user string, n int) (ids []uint64) {
	for range n {
		id, leave, _ := t.open(user)
		if id != 0 {
			leave()
		}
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

func TestRG10_OnlyAnIdleSnapshotExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		streamed, leave, _ := table.open("ann")
		ids := table.abandon("ann", 2)
		for range 2 * MaxLongIdle / (MaxIdle / 2) {
			time.Sleep(MaxIdle / 2)
			table.Renew(ids[0])
		}
		if table.read(streamed) != nil || table.read(ids[0]) != nil || table.read(ids[1]) != errIdle {
			t.Errorf("got %+v", table.Stats())
		}
		leave()
		time.Sleep(MaxIdle + time.Second)
		if err := table.read(streamed); err != errIdle || table.units != 0 || len(table.owners) != 0 {
			t.Errorf("in the end, got %v, with %d units of %d users", err, table.units, len(table.owners))
		}
	})
}

func TestRG10_ADrainWaitsOnlyForSnapshotsInUse(t *testing.T) {
	const limit = 8 * time.Second
	for name, c := range map[string]struct {
		use  func(*Table, uint64)
		want time.Duration
	}{
		"an old first page":    {func(*Table, uint64) { time.Sleep(firstPageWait) }, 0},
		"a new first page":     {func(*Table, uint64) {}, firstPageWait},
		"a renewed first page": {(*Table).Renew, firstPageWait},
		"a slow first page":    {func(t *Table, id uint64) { time.Sleep(2 * time.Second); t.Renew(id) }, nextReadWait},
		"a second page":        {func(t *Table, id uint64) { _ = t.read(id) }, nextReadWait},
		"a last page":          {func(t *Table, id uint64) { _ = t.read(id); t.Spare(id) }, 0},
		"an open view":         {func(t *Table, id uint64) { _, _ = t.View(id, keyrange.Range{}, nil) }, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			c.use(&table, table.abandon("ann", 1)[0])
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			left := table.Drain(ctx)
			if took := time.Since(began); took != c.want || (left > 0) != (took == limit) {
				t.Errorf("with %s, it has waited for %v and left %d", name, took, left)
			}
			if _, _, refusal := table.open("ann"); refusal != replica.ErrStopping {
				t.Errorf("a new snapshot has the refusal %q", refusal)
			}
		})
	}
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
