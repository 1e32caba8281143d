package raftstore

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// laggingShard has a follower whose state database is so slow that it has fallen far behind.
type laggingShard struct {
	*testCluster
	g                    *Group
	first, healthy, slow *testNode // the first one leads
	tables               *slowTables
}

// otherFollower returns the node that neither leads nor is the given one.
func (c *testCluster) otherFollower(leader *Group, not *testNode) *testNode {
	for _, n := range c.nodes {
		if n != not && n.store != leader.store {
			return n
		}
	}
	return nil
}

func withLaggingShard(t *testing.T, test func(*testing.T, *laggingShard)) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, tables := slowFollower(t, 8*time.Second)
		c := slow.cluster
		for range 2 {
			fillMemTables(t, g, 50*time.Millisecond)
		}
		test(t, &laggingShard{c, g, c.nodes[g.store.opts.Self], c.otherFollower(g, slow), slow, tables})
	})
}

func wantPutWithin(t *testing.T, g *Group, limit time.Duration) {
	t.Helper()
	if err := <-submitPuts(g, 1, limit)[0]; err != nil {
		t.Fatalf("a put with %v of virtual time: %v", limit, err)
	}
}

func TestFC4_ANeededFollowerStoresItsBacklogAndAppliesItLater(t *testing.T) {
	for name, fail := range map[string]func(*laggingShard){
		"the other follower stops": func(s *laggingShard) { s.healthy.stop() },
		"the other follower answers but stores nothing": func(s *laggingShard) {
			s.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
				return to == s.healthy.id && len(m.GetAppend().GetEntries()) > 0
			})
		},
		"the leader stops": func(s *laggingShard) {
			s.first.stop()
			s.g = s.leader(2, s.first.id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLaggingShard(t, func(t *testing.T, s *laggingShard) {
				fail(s)
				wantPutWithin(t, s.g, 5*time.Second)
				for i := range 20 {
					time.Sleep(time.Second)
					mustPut(t, s.g, "small", fmt.Sprint(i))
					mustGet(t, s.g, "small", fmt.Sprint(i))
				}
				f := s.g.store.Flow()
				if len(f.Exempt) > 0 || len(f.Backlogs) != 1 || f.Backlogs[0].Node != s.slow.id || f.Backlogs[0].Unapplied < 4<<20 {
					t.Errorf("the leader reports %+v; want the backlog of %s", f, s.slow.id)
				}
				_, events := s.slow.store.DatabaseEvents()
				if restarts := s.slow.store.Counters().GroupRestarts; events.Stalls > 0 || restarts > 0 {
					t.Errorf("the follower had %d write stalls and %d restarts", events.Stalls, restarts)
				}
				s.lose(nil)
				s.tables.heal()
				s.await("the backlog is applied", 2*time.Minute, func() bool {
					return s.slow.store.Groups()[0].Status().Applied == s.g.Status().Applied
				})
			})
		})
	}
}

func TestFC4_ALeaderStaysWhileItsQuorumCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		behind := c.otherFollower(g, nil)
		c.isolate(behind.id, true)
		for range 40 * 64 { // forty appends
			mustPut(t, g, "a", "1")
		}
		c.slowDown(200 * time.Millisecond)
		c.isolate(behind.id, false)
		time.Sleep(3 * time.Second)
		c.otherFollower(g, behind).stop()
		began, write := time.Now(), submitPuts(g, 1, time.Minute)
		for unanswered(write) > 0 {
			mustGet(t, g, "a", "1")
			time.Sleep(time.Second)
		}
		if err := <-write[0]; err != nil || g.store.counters.commitStalls.Load() > 0 {
			t.Errorf("the put ended with %v, or the watchdog acted", err)
		}
		within(t, "the put", time.Since(began), 12*time.Second, 21*time.Second)
	})
}

// Raft stops answering when 128 batches wait for the apply loop.
func TestFC4_AHungApplyLoopDoesNotBlockANeededFollowersLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		hung := c.otherFollower(g, nil)
		c.otherFollower(g, hung).stop()
		time.Sleep(3 * time.Second)
		hung.apply.Begin()
		defer hung.apply.End()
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
			if _, err := put(g, fmt.Sprint("k", i), incompressible(i, 60<<10)); err != nil {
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
		s.isolate(s.healthy.id, true)
		wantPutWithin(t, s.g, 5*time.Second)
		if _, err := s.g.fitVoter(s.g.leadership.Load(), successor{to: s.slow.id}, false); err == nil {
			t.Error("the follower is eligible for a leadership transfer")
		}
		for range 8 {
			s.isolate(s.first.id, true)
			time.Sleep(3 * time.Second)
			s.isolate(s.first.id, false)
			if s.leader(2) != s.g {
				t.Fatal("the follower was elected")
			}
		}
		mustPut(t, s.g, "last", "1")
		s.first.stop()
		s.tables.heal()
		s.isolate(s.healthy.id, false)
		time.Sleep(10 * time.Second)
		mustGet(t, s.leader(2, s.first.id), "last", "1")
	})
}

func TestFC4_ASnapshotThatTheQuorumNeedsHasNoRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		g.store.snapshotRate.SetRate(16 << 10)
		behind := c.otherFollower(g, nil)
		c.isolate(behind.id, true)
		for i := range 32 {
			mustPut(t, g, fmt.Sprint("k", i), incompressible(i, 64<<10))
		}
		if err := errors.Join(g.store.flush(), g.truncate(0, 1)); err != nil {
			t.Fatal(err)
		}
		c.isolate(behind.id, false)
		time.Sleep(10 * time.Second)
		if !behind.store.Groups()[0].trans.Receiving() {
			t.Fatal("the follower is not receiving a snapshot")
		}
		c.otherFollower(g, behind).stop()
		wantPutWithin(t, g, 5*time.Second)
	})
}
