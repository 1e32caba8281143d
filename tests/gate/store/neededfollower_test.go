package store

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// laggingShard has a follower whose state database is so slow that it has fallen far behind.
type laggingShard struct {
	*storetest.Cluster
	g                    *group.Group
	first, healthy, slow *storetest.Node // the first one leads
	tables               *slowTables
}

func withLaggingShard(t *testing.T, test func(*testing.T, *laggingShard)) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, tables := slowFollower(t, 8*time.Second)
		c := slow.Cluster
		for range 2 {
			storetest.FillMemTables(t, g, 50*time.Millisecond)
		}
		test(t, &laggingShard{c, g, c.Nodes[g.Node()], c.OtherFollower(g, slow), slow, tables})
	})
}

func wantPutWithin(t *testing.T, g *group.Group, limit time.Duration) {
	t.Helper()
	if err := <-storetest.SubmitPuts(g, 1, limit)[0]; err != nil {
		t.Fatalf("a put with %v of virtual time: %v", limit, err)
	}
}

func TestFC4_ANeededFollowerStoresItsBacklogAndAppliesItLater(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, fail := range map[string]func(*laggingShard){
		"the other follower stops": func(s *laggingShard) { s.healthy.Stop() },
		"the other follower answers but stores nothing": func(s *laggingShard) {
			s.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
				return to == s.healthy.ID && len(m.GetAppend().GetEntries()) > 0
			})
		},
		"the leader stops": func(s *laggingShard) {
			s.first.Stop()
			s.g = s.Leader(2, s.first.ID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLaggingShard(t, func(t *testing.T, s *laggingShard) {
				fail(s)
				wantPutWithin(t, s.g, 5*time.Second)
				for i := range 20 {
					time.Sleep(time.Second)
					storetest.MustPut(t, s.g, "small", fmt.Sprint(i))
					storetest.MustGet(t, s.g, "small", fmt.Sprint(i))
				}
				f := storetest.StoreOf(s.g).Flow()
				if len(f.Exempt) > 0 || len(f.Backlogs) != 1 || f.Backlogs[0].Node != s.slow.ID || f.Backlogs[0].Unapplied < 4<<20 {
					t.Errorf("the leader reports %+v; want the backlog of %s", f, s.slow.ID)
				}
				_, events := s.slow.Store.DatabaseEvents()
				if restarts := s.slow.Store.Counters().GroupRestarts; events.Stalls > 0 || restarts > 0 {
					t.Errorf("the follower had %d write stalls and %d restarts", events.Stalls, restarts)
				}
				s.Lose(nil)
				s.tables.heal()
				s.Await("the backlog is applied", 2*time.Minute, func() bool {
					return s.slow.Store.Groups()[0].Status().Applied == s.g.Status().Applied
				})
			})
		})
	}
}

func TestFC4_ALeaderStaysWhileItsQuorumCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes { // As in a real node, heartbeats are paced by the store's election timeout.
			n.Network.SetTiming(electiontimer.Timing{Wait: 500 * time.Millisecond, Pace: 500 * time.Millisecond})
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		behind := c.OtherFollower(g, nil)
		c.Isolate(behind.ID, true)
		for range 80 * 64 { // eighty appends
			storetest.MustPut(t, g, "a", "1")
		}
		c.SlowDown(100 * time.Millisecond) // A round trip and the pause between heartbeats must fit in the election timeout.
		c.Isolate(behind.ID, false)
		time.Sleep(3 * time.Second)
		c.OtherFollower(g, behind).Stop()
		began, write := time.Now(), storetest.SubmitPuts(g, 1, time.Minute)
		for storetest.Unanswered(write) > 0 {
			storetest.MustGet(t, g, "a", "1")
			time.Sleep(time.Second)
		}
		if err := <-write[0]; err != nil || storetest.StoreOf(g).Counters().CommitStalls > 0 {
			t.Errorf("the put ended with %v, or the watchdog acted", err)
		}
		within(t, "the put", time.Since(began), 12*time.Second, 21*time.Second)
	})
}

// Raft stops answering when 128 batches wait for the apply loop.
func TestFC4_AHungApplyLoopDoesNotBlockANeededFollowersLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		hung := c.OtherFollower(g, nil)
		c.OtherFollower(g, hung).Stop()
		time.Sleep(3 * time.Second)
		hung.Apply.Begin()
		defer hung.Apply.End()
		for range 300 {
			wantPutWithin(t, g, time.Second)
		}
	})
}

func TestFC4_TwoSlowFollowersKeepCommitting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, _ := slowFollowers(t, 2, 8*time.Second)
		failed := 0
		for i := range 100 {
			if _, err := storetest.Put(g, fmt.Sprint("k", i), storetest.Incompressible(i, 60<<10)); err != nil {
				failed++
			}
			time.Sleep(50 * time.Millisecond)
		}
		if failed > 3 { // the leader notices only at its next look that they no longer decline
			t.Errorf("%d of 100 puts failed", failed)
		}
	})
}

func TestFC4_AFollowerWithABacklogLeadsOnlyIfNoOtherCan(t *testing.T) {
	withLaggingShard(t, func(t *testing.T, s *laggingShard) {
		s.Isolate(s.healthy.ID, true)
		wantPutWithin(t, s.g, 5*time.Second)
		if _, err := s.g.Role().FitVoter(s.g.Role().Leadership(), role.Successor{To: s.slow.ID}, false); err == nil {
			t.Error("the follower is eligible for a leadership transfer")
		}
		for range 8 {
			s.Isolate(s.first.ID, true)
			time.Sleep(3 * time.Second)
			s.Isolate(s.first.ID, false)
			if s.Leader(2) != s.g {
				t.Fatal("the follower was elected")
			}
		}
		storetest.MustPut(t, s.g, "last", "1")
		s.first.Stop()
		s.tables.heal()
		s.Isolate(s.healthy.ID, false)
		time.Sleep(10 * time.Second)
		storetest.MustGet(t, s.Leader(2, s.first.ID), "last", "1")
	})
}

func TestFC4_ASnapshotThatTheQuorumNeedsHasNoRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		g.Engine().SnapshotRate().SetRate(16 << 10)
		behind := c.OtherFollower(g, nil)
		c.Isolate(behind.ID, true)
		for i := range 32 {
			storetest.MustPut(t, g, fmt.Sprint("k", i), storetest.Incompressible(i, 64<<10))
		}
		if err := errors.Join(g.Engine().Flush(), g.Truncate(0, 1)); err != nil {
			t.Fatal(err)
		}
		c.Isolate(behind.ID, false)
		time.Sleep(10 * time.Second)
		if !behind.Store.Groups()[0].Role().Transport().Receiving() {
			t.Fatal("the follower is not receiving a snapshot")
		}
		c.OtherFollower(g, behind).Stop()
		wantPutWithin(t, g, 5*time.Second)
	})
}
