package store

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// What package admission allows on a critical disk.
const reserveBurst, reserveRate, deleteCost = 512 << 10, 32 << 10, 512

// With all disks full, reads go on, also under leaders that are elected then: their
// first entries, and what was proposed before, is taken from the reserve.
func TestReadsGoOnWhereAllDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		storetest.FillAll(c, disks, 1<<20, diskspace.Critical)
		for range 3 {
			if err := <-storetest.ProposeOne(g, "a"); kverr.KindOf(err) != kverr.NoSpace {
				t.Fatalf("a put with %d bytes free: %v", disks[0].Free(), err)
			}
			storetest.MustGet(t, g, "a", "1")
			self := g.Node()
			c.Isolate(self, true)
			c.Await("another leads", 10*time.Second, func() bool {
				next := c.Ready(2)
				return next != nil && next.Node() != self
			})
			g = c.Leader(2, self) // the former leader may not have noticed yet
			storetest.MustGet(t, g, "a", "1")
			c.Isolate(self, false)
			time.Sleep(5 * time.Second)
			g = c.Leader(2)
		}
		if d := storetest.StoreOf(g).Disk(); d.Space.Level != diskspace.Critical {
			t.Errorf("the disk is told as %+v", d)
		}
		storetest.FillAll(c, disks, 60<<20, diskspace.OK)
		storetest.MustPut(t, c.Leader(2), "a", "2")
		c.Agree(2)
	})
}

// With all disks full, a few deletes go on, and the nodes outlive those who
// want more.
func TestSomeDeletesGoOnWhereAllDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		storetest.FillAll(c, disks, 0, diskspace.Critical)
		g := c.Leader(2)
		remove := func(times int) (done int) {
			for range times {
				switch err := <-storetest.ProposeKind(g, state.OpDelete, "a"); {
				case err == nil:
					done++
				case kverr.KindOf(err) != kverr.NoSpace:
					t.Fatalf("a delete: %v", err)
				}
			}
			return done
		}
		most := reserveBurst/deleteCost + 10
		if done := remove(5000); done < 300 || done > most {
			t.Errorf("%d of 5000 deletes went on; want 300 to %d", done, most)
		}
		if err := <-storetest.ProposeOne(g, "b"); kverr.KindOf(err) != kverr.NoSpace {
			t.Errorf("a put: %v", err)
		}
		time.Sleep(time.Minute)
		if done := remove(1000); done < 60 || done > 60*reserveRate/deleteCost {
			t.Errorf("a minute later %d of 1000 deletes went on", done)
		}
		if v, err := storetest.Get(g, "a"); err != nil || v.Found {
			t.Errorf("get a: found %t, %v", v.Found, err)
		}
		storetest.FillAll(c, disks, 60<<20, diskspace.OK)
		storetest.MustPut(t, g, "a", "2")
		c.Agree(2)
	})
}

// A sweep goes on where a delete does. Where it does not, the read of a due key goes on
// all the same, and shows the key that is there until its expiry can be applied.
func TestDueKeysAreReadWhereAllDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.LeaveSweepsToReads()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for key, ttl := range map[string]time.Duration{"at critical": 20 * time.Second, "in a rush": 21 * time.Second, "at the last": time.Minute} {
			if _, err := storetest.Do(g, storetest.PutTTL(key, ttl)); err != nil {
				t.Fatal(err)
			}
		}
		found := func(when, key string, want bool) {
			t.Helper()
			if v, err := storetest.Get(g, key); err != nil || v.Found != want {
				t.Errorf("%s: get %q: found %t, %v", when, key, v.Found, err)
			}
		}
		storetest.FillAll(c, disks, 0, diskspace.Critical)
		g = c.Leader(2)
		time.Sleep(20 * time.Second)
		found("critical", "at critical", false)
		time.Sleep(time.Second)
		for <-storetest.Del(g, "other") == nil { // until the limiter refuses
		}
		found("the limiter refuses", "in a rush", true)
		for _, d := range disks {
			d.FillUp(1 << 20)
		}
		time.Sleep(time.Minute)
		if !g.Engine().Space().ReserveSpent() {
			t.Fatalf("the ballast is there: %+v; nothing is proved", g.Engine().Space().Status())
		}
		found("at the last", "at the last", true)
		storetest.FillAll(c, disks, 60<<20, diskspace.OK)
		found("with space", "at the last", false)
		found("with space", "in a rush", false)
		c.Agree(2)
	})
}

// A refused write is told what still goes on at this moment, whose disk it is, and
// where.
func TestARefusalForSpaceTellsTheTruth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		refused := func(when, goesOn string) {
			t.Helper()
			err := <-storetest.ProposeOne(g, "a")
			where := fmt.Sprintf("free disk space on node %s (directory data)", storetest.StoreOf(g).Options().Name)
			if want := "no space left: " + goesOn + "; " + where; kverr.KindOf(err) != kverr.NoSpace || err.Error() != want {
				t.Errorf("%s: %v; want %s", when, err, want)
			}
		}
		storetest.FillAll(c, disks, 12<<20, diskspace.Low)
		refused("low", "reads and deletes still work")
		if err := <-storetest.Del(g, "b"); err != nil {
			t.Errorf("a delete at low: %v", err)
		}
		storetest.FillAll(c, disks, 0, diskspace.Critical)
		refused("critical", "reads still work, and deletes are limited to a few per second")
		if err := <-storetest.Del(g, "b"); err != nil {
			t.Errorf("a delete at critical: %v", err)
		}
		// That has thrown off the ballast; others take most of what it gave.
		for _, d := range disks {
			d.FillUp(1 << 20)
		}
		time.Sleep(2 * time.Second)
		if !g.Engine().Space().ReserveSpent() {
			t.Fatalf("the ballast is there: %+v; nothing is proved", g.Engine().Space().Status())
		}
		refused("at the last", "reads still work")
		if err := <-storetest.Del(g, "b"); kverr.KindOf(err) != kverr.NoSpace {
			t.Errorf("a delete at the last: %v", err)
		}
		storetest.MustGet(t, g, "a", "1")
	})
}

// A leader with space whose followers have none refuses writes too: they could not be
// committed, and would be in doubt in the end. One that was under way is.
func TestALeaderRefusesWhatAMajorityHasNoRoomFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "0")
		var without atomic.Int32
		var full []*storetest.Node
		for _, n := range c.Nodes {
			if n.ID != g.Node() {
				full = append(full, n)
			}
		}
		for i, n := range full {
			n.Network.OnEntries(func(uint64, int) bool { return int32(i) >= without.Load() })
		}
		without.Store(1)
		for range 20 { // one of them is not needed
			storetest.MustPut(t, g, "a", "1")
			time.Sleep(200 * time.Millisecond)
		}
		without.Store(2)
		stuck := storetest.ProposeOne(g, "b")
		time.Sleep(2 * time.Second)
		if err := <-storetest.ProposeOne(g, "c"); kverr.KindOf(err) != kverr.NoSpace {
			t.Errorf("a write that nobody has room for: %v", err)
		}
		storetest.MustGet(t, g, "a", "1")
		without.Store(0)
		if err := <-stuck; err != nil {
			t.Errorf("the write that was under way: %v", err)
		}
		time.Sleep(time.Second)
		storetest.MustPut(t, g, "a", "2")
		c.Agree(2)
	})
}

// A follower that has no room for all that it lacks may have room for some of it.
func TestDeclinedEntriesAreOfferedOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		behind := storetest.NodeID(3)
		if behind == g.Node() {
			behind = storetest.NodeID(2)
		}
		c.Isolate(behind, true)
		for i := range 8 {
			storetest.MustPut(t, g, fmt.Sprint(i), strings.Repeat("x", 50_000))
		}
		most := 0
		c.Nodes[behind].Network.OnEntries(func(_ uint64, bytes int) bool {
			most = max(most, bytes)
			return bytes < 100_000
		})
		c.Isolate(behind, false)
		c.Await("it catches up", 30*time.Second, func() bool {
			return c.Nodes[behind].Group(2).Status().Applied == g.Status().Applied
		})
		if most < 100_000 {
			t.Errorf("at most %d bytes were offered; nothing is proved", most)
		}
		c.Agree(2)
	})
}

// A follower whose disk is critical takes a few entries only, so that it outlives others
// that go on writing.
func TestAFullFollowerTakesAFewEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		s := c.Nodes[storetest.NodeID(1)].Store
		take := func(n int) (taken int) {
			for range n {
				if s.TestHooks().TakesEntries(2, 10_000) {
					taken += 10_000
				}
			}
			return taken
		}
		if got := take(1000); got != 10_000_000 {
			t.Errorf("with room it took %d bytes", got)
		}
		disks[0].FillUp(0)
		c.Await("critical", 5*time.Second, func() bool { return s.Engine().Space().Level() == diskspace.Critical })
		first := take(1000)
		if first == 0 || first > reserveBurst {
			t.Errorf("at once it took %d bytes; want up to %d", first, reserveBurst)
		}
		time.Sleep(time.Minute)
		if later := take(1000); later == 0 || later > 60*reserveRate {
			t.Errorf("in a minute it took %d bytes; want up to %d", later, 60*reserveRate)
		}
	})
}

// Whoever deletes as fast as a full node lets him must not keep it from following: what
// leaders had proposed before would stay in doubt.
func TestDeletesLeaveRoomToFollow(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.FillAll(c, disks, 0, diskspace.Critical)
		g, taken := c.Leader(2), 0
		for start := time.Now(); time.Since(start) < time.Minute; {
			for refused := false; !refused; {
				refused = <-storetest.ProposeKind(g, state.OpDelete, "a") != nil
			}
			if storetest.StoreOf(g).TestHooks().TakesEntries(2, 5000) {
				taken++
			}
			time.Sleep(50 * time.Millisecond)
		}
		if taken < 100 {
			t.Errorf("in a minute it took %d entries of others", taken)
		}
	})
}

// A disk that finds out at a sync that it is full costs neither the node nor a write
// that was acknowledged.
func TestP1_SyncsThatMeetAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		var syncs, refused atomic.Int64
		n := c.OnDisk(func(n *storetest.Node) vfs.FS {
			disk, err := quotafs.New(n.FS, "data", 400<<20)
			if err != nil {
				t.Fatal(err)
			}
			disk.Behave(quotafs.Behaviour{DenySync: func(name string) bool {
				if strings.HasSuffix(name, ".sst") || syncs.Add(1)%3 > 0 {
					return false
				}
				refused.Add(1)
				return true
			}})
			return disk
		})
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		for i := range 100 {
			storetest.MustPut(t, c.Leader(2), fmt.Sprint("k", i), "v")
		}
		if refused.Load() < 30 {
			t.Fatalf("%d of %d syncs were refused", refused.Load(), syncs.Load())
		}
		n.Crash()
		n.Tune = nil // what it left is on a disk with space
		n.Start()
		for i := range 100 {
			storetest.MustGet(t, c.Leader(2), fmt.Sprint("k", i), "v")
		}
	})
}
