package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// replace moves a replica of the shard from one node to another.
func replace(c *storetest.Cluster, shard shardmap.ShardID, from, to shardmap.NodeID, id shardmap.ReplicaID) {
	c.T.Helper()
	ctx := c.T.Context()
	rec := c.Leader(shard).Record()
	old, ok := rec.On(from)
	if !ok {
		c.T.Fatalf("no replica on %s: %+v", from.Short(), rec)
	}
	if err := c.Nodes[to].Store.CreateBlank(ctx, rec, id); err != nil {
		c.T.Fatal(err)
	}
	c.Change(shard, group.MemberChange{Learn: shardmap.Replica{ID: id, Node: to}})
	c.Change(shard, group.MemberChange{Promote: id})
	if g := c.Leader(shard); g.Replica() == old.ID {
		if err := g.TransferLeadership(ctx, to); err != nil {
			c.T.Fatal(err)
		}
	}
	c.Change(shard, group.MemberChange{Remove: old.ID})
	if err := c.Nodes[from].Store.Retire(ctx, shard, old.ID); err != nil {
		c.T.Fatal(err)
	}
}

// One replica is moved round four nodes while others write. Nothing that was acknowledged
// is lost, and nothing is left where it was.
func TestAReplicaMovesRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		storetest.TinyLogs(c)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		next := shardmap.ReplicaID(1000)
		for round := range 8 {
			storetest.Fill(t, c.Leader(2), fmt.Sprintf("r%d-", round), 50)
			from, to := storetest.NodeID(round%4+1), storetest.NodeID((round+3)%4+1)
			next++
			replace(c, 2, from, to, next)
			if left := c.Nodes[from].Traces(2, storetest.WholeRing); left != nil {
				t.Fatalf("round %d: left on %s: %v", round, from.Short(), left)
			}
			rec := c.Leader(2).Record()
			if _, here := rec.On(to); !here || len(rec.Replicas) != 3 {
				t.Fatalf("round %d: %+v", round, rec)
			}
		}
		storetest.MustPut(t, c.Leader(2), "after", "it")
		c.MembersAgree(2)
	})
}

// A blank replica answers nobody, whatever is asked, until it has the shard's data.
func TestABlankReplicaServesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		n := c.Nodes[storetest.NodeID(4)]
		for range 2 { // also after a crash
			if err := n.Store.CreateBlank(t.Context(), c.Leader(2).Record(), 900); err != nil {
				t.Fatal(err)
			}
			if _, err := n.Group(2).Watch(t.Context(), 0, false); err == nil {
				t.Error("it can be watched")
			}
			if a := <-storetest.Ask(n.Group(2), replica.ReadSpec{Level: replica.Any}, "a", time.Second); kverr.KindOf(a.Err) != kverr.Unavailable {
				t.Errorf("it answers a read: %+v", a)
			}
			time.Sleep(time.Minute)
			if n.Group(2).Leads() {
				t.Error("it leads")
			}
			n.Crash()
			n.Start()
		}
	})
}

// Changes that were planned on other members, or would cost the shard something, are
// refused; one that is done already is not.
func TestChangesOfMembersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		epoch := g.Record().MemberEpoch
		for name, bad := range map[string]group.MemberChange{
			"another epoch":      {Epoch: epoch + 1, Remove: otherThan(g)},
			"a node that has it": {Epoch: epoch, Learn: shardmap.Replica{ID: 900, Node: storetest.NodeID(1)}},
			"the leader":         {Epoch: epoch, Remove: g.Replica()},
			"nobody":             {Epoch: epoch, Promote: 900},
		} {
			if rec, err := g.ChangeMembers(t.Context(), bad); kverr.KindOf(err) != kverr.Conflict || rec.MemberEpoch != epoch {
				t.Errorf("%s: %+v, %v", name, rec, err)
			}
		}
		if _, err := g.ChangeMembers(t.Context(), group.MemberChange{Remove: 900}); err != nil {
			t.Errorf("the removal of nobody: %v", err)
		}
	})
}

// otherThan is a voter that is not the group's own.
func otherThan(g *group.Group) shardmap.ReplicaID {
	for _, r := range g.Record().Replicas {
		if r.ID != g.Replica() {
			return r.ID
		}
	}
	return 0
}

// applyRest stores and applies the rest of the leader's log, as if the replica had been sent it and
// told that it is committed.
func applyRest(t *testing.T, g, leader *group.Group) {
	t.Helper()
	var logs []*raft.Log
	for i := g.Status().Applied + 1; i <= leader.Role().Raft().LastIndex(); i++ {
		l := new(raft.Log)
		if err := leader.Log().GetLog(i, l); err != nil {
			t.Fatal(err)
		}
		if i > g.Role().Raft().LastIndex() {
			if err := g.Log().StoreLog(l); err != nil {
				t.Fatal(err)
			}
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			logs = append(logs, l)
		}
	}
	g.ApplyBatch(logs)
}

// A replica that was removed is told nothing, but by the log if it still gets that. It
// starts again, serves nobody and sends them to the others, until it is retired.
func TestARemovedReplicaStartsAgain(t *testing.T) {
	for _, told := range []bool{true, false} {
		t.Run(fmt.Sprintf("told=%t", told), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				storetest.MustPut(t, c.Leader(2), "a", "1")
				c.Agree(2)
				removed := otherThan(c.Leader(2))
				var n *storetest.Node
				for _, r := range c.Leader(2).Record().Replicas {
					if r.ID == removed {
						n = c.Nodes[r.Node]
					}
				}
				c.Isolate(n.ID, !told)
				c.Change(2, group.MemberChange{Remove: removed})
				if told {
					synctest.Wait() // The replica may still be storing entries.
					applyRest(t, n.Group(2), c.Leader(2))
					if _, member := n.Group(2).Record().On(n.ID); member {
						t.Fatal("the removal is not in its log")
					}
					if err := n.Store.Engine().Flush(); err != nil {
						t.Fatal(err)
					}
				}
				n.Crash()
				n.Start()
				c.Isolate(n.ID, false)
				term := c.Leader(2).Status().Term
				time.Sleep(time.Minute)
				g := n.Group(2)
				if a := <-storetest.Ask(g, replica.ReadSpec{}, "a", time.Second); kverr.KindOf(a.Err) != kverr.NotLeader && kverr.KindOf(a.Err) != kverr.Unavailable {
					t.Errorf("it answers: %+v", a)
				}
				if now := c.Leader(2).Status().Term; now != term {
					t.Errorf("it cost the shard an election: term %d, then %d", term, now)
				}
				if err := n.Store.Retire(t.Context(), 2, removed); err != nil {
					t.Fatal(err)
				}
				if left := n.Traces(2, storetest.WholeRing); left != nil {
					t.Errorf("left: %v", left)
				}
			})
		})
	}
}

// A crash at any step of a blank replica's creation leaves nothing, or something that a
// repeated creation, or the next start, makes whole.
func TestL2_ABlankReplicaSurvivesACrashAtAnyStep(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.CreateWritten, failpoint.CreateFlushed, failpoint.CreateLogged} {
		for _, percent := range []int{0, 50, 100} {
			t.Run(fmt.Sprintf("%s/%d", at, percent), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := storetest.NewCluster(t, 4)
					c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
					storetest.MustPut(t, c.Leader(2), "a", "1")
					n := c.Nodes[storetest.NodeID(4)]
					cut := n.CutPowerAt(at, percent, uint64(percent))
					_ = n.Store.CreateBlank(t.Context(), c.Leader(2).Record(), 900) // its power is cut
					if !cut.Happened() {
						t.Fatal("the failpoint was not visited")
					}
					cut.Restart()
					if err := n.Store.CreateBlank(t.Context(), c.Leader(2).Record(), 900); err != nil {
						t.Fatal(err)
					}
					c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.ID}})
					c.Change(2, group.MemberChange{Promote: 900})
					c.Agree(2)
				})
			})
		}
	}
}

// Nobody repeats the call of a move that was abandoned, and a node looks for the leftovers of such moves
// only among its running replicas.
func TestABlankReplicaStartsAlthoughItsCallerHasGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 2)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1))
		store := c.Nodes[storetest.NodeID(2)].Store
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		c.Nodes[storetest.NodeID(2)].Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.CreateFlushed {
				giveUp()
			}
		})
		err := store.CreateBlank(ctx, c.Leader(2).Record(), 900)
		if err := errors.Join(err, store.Unowned()); err != nil || ctx.Err() == nil {
			t.Errorf("got %v; the caller's context: %v", err, ctx.Err())
		}
	})
}

// A learner that gets nowhere, since its disk is full, costs nobody the leadership.
func TestALearnerThatIsStuckCostsNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		storetest.TinyLogs(c)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.Fill(t, g, "k", 100)
		n := c.Nodes[storetest.NodeID(4)]
		if err := n.Store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.Mu.Lock()
		c.Gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool { return true } // no snapshot ever arrives
		c.Mu.Unlock()
		term := g.Status().Term
		c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.ID}})
		for range 10 {
			storetest.MustPut(t, c.Leader(2), "more", "1")
			time.Sleep(30 * time.Second)
		}
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := g.ChangeMembers(ctx, group.MemberChange{Epoch: g.Record().MemberEpoch, Promote: 900}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a learner without data was made a voter: %v", err)
		}
	})
}

// While a learner is awaited the shard has to go on taking writes.
func TestWritesGoOnWhileALearnerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		storetest.TinyLogs(c)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.Fill(t, g, "k", 100)
		n := c.Nodes[storetest.NodeID(4)]
		if err := n.Store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.Mu.Lock()
		c.Gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool { return true }
		c.Mu.Unlock()
		c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.ID}})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		done := make(chan error, 1)
		go func() {
			_, err := g.ChangeMembers(ctx, group.MemberChange{Epoch: g.Record().MemberEpoch, Promote: 900})
			done <- err
		}()
		time.Sleep(time.Minute)
		if _, err := storetest.Put(g, "during", "1"); err != nil {
			t.Errorf("a write while a learner is awaited: %v", err)
		}
		if err := g.TransferLeadership(t.Context(), ""); err != nil {
			t.Errorf("a transfer while a learner is awaited: %v", err)
		}
		cancel()
		<-done
	})
}

// What is acknowledged between a learner's snapshot and its promotion is there when it leads.
func TestALearnerMissesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, n := c.Leader(2), c.Nodes[storetest.NodeID(4)]
		if err := n.Store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.ID}})
		c.Await("it has its snapshot", time.Minute, func() bool { return !n.Group(2).Blank() })
		storetest.MustPut(t, g, "meanwhile", "1")
		c.Change(2, group.MemberChange{Promote: 900})
		if err := g.TransferLeadership(t.Context(), n.ID); err != nil {
			t.Fatal(err)
		}
		c.Await("it leads", time.Minute, func() bool { return n.Group(2).Status().Ready })
		storetest.MustGet(t, n.Group(2), "meanwhile", "1")
	})
}

// Removing a sound voter while another is down leaves two of which one is down.
func TestAChangeOfMembersKeepsAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		var others []shardmap.Replica
		for _, r := range g.Record().Replicas {
			if r.ID != g.Replica() {
				others = append(others, r)
			}
		}
		c.Isolate(others[0].Node, true)
		time.Sleep(5 * time.Second)
		storetest.MustPut(t, g, "a", "2") // two of three
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := g.ChangeMembers(ctx, group.MemberChange{Epoch: g.Record().MemberEpoch, Remove: others[1].ID}); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("the removal of a sound voter: %v", err)
		}
		storetest.MustPut(t, c.Leader(2), "a", "3")
		if _, err := g.ChangeMembers(ctx, group.MemberChange{Epoch: g.Record().MemberEpoch, Remove: others[0].ID}); err != nil {
			t.Errorf("the removal of the one that is down: %v", err)
		}
	})
}

// The removal of a replica whose admission is still on its way waits for that: otherwise it
// would be answered as done, and the replica be a member a moment later.
func TestARemovalWaitsForTheAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		holds := make(map[shardmap.NodeID]func() func())
		for id, n := range c.Nodes {
			holds[id] = c.Holdable(n)
		}
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		epoch := g.Record().MemberEpoch
		release := holds[g.Node()]()
		defer release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		learn := group.MemberChange{Epoch: epoch, Learn: shardmap.Replica{ID: 900, Node: storetest.NodeID(4)}}
		if _, err := g.ChangeMembers(ctx, learn); kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Fatal(err)
		}
		if _, err := g.ChangeMembers(t.Context(), group.MemberChange{Epoch: epoch, Remove: 900}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the removal: %v", err)
		}
	})
}

// A replica that voted does not come back blank, without its log and votes.
func TestAVoterIsNotMadeAgainBlank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		n := c.Nodes[storetest.NodeID(3)]
		n.Stop()
		n.FS = vfs.NewCrashableMem() // its disk is replaced by an empty one
		n.Listen()
		n.Start()
		rec := c.Leader(2, n.ID).Record()
		lost, _ := rec.On(n.ID)
		for _, id := range []shardmap.ReplicaID{lost.ID, 900} {
			if err := n.Store.CreateBlank(t.Context(), rec, id); kverr.KindOf(err) != kverr.Conflict {
				t.Errorf("as replica %d: %v", id, err)
			}
		}
	})
}

// A follower misses a move, and then the other old voter fails. Only the new voter has the whole log,
// and it needs the vote of a follower that knows it as a learner or not at all.
func TestS5_AFollowerVotesForAMemberThatItHasNotHeardOf(t *testing.T) {
	for name, knowsLearner := range map[string]bool{"unknown": false, "known as a learner": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 4)
				c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				leader := c.Leader(2)
				followers := slices.DeleteFunc(slices.Clone(leader.Record().Replicas), func(r shardmap.Replica) bool { return r.ID == leader.Replica() })
				lagging, leaving, joining := followers[0], followers[1], shardmap.Replica{ID: 1000, Node: storetest.NodeID(4)}
				if err := c.Nodes[joining.Node].Store.CreateBlank(t.Context(), leader.Record(), joining.ID); err != nil {
					t.Fatal(err)
				}
				if knowsLearner {
					c.Change(2, group.MemberChange{Learn: joining})
					c.MembersAgree(2)
				}
				c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
					return to == lagging.Node && len(m.GetAppend().GetEntries()) > 0
				})
				if !knowsLearner {
					c.Change(2, group.MemberChange{Learn: joining})
				}
				c.Change(2, group.MemberChange{Promote: joining.ID})
				c.Change(2, group.MemberChange{Remove: leaving.ID})
				storetest.MustPut(t, leader, "key", "value")

				failed := leader.Node()
				c.Isolate(failed, true)
				c.Isolate(leaving.Node, true)
				c.Lose(nil)
				storetest.MustGet(t, c.Leader(2, failed), "key", "value")
			})
		})
	}
}

// A replica that has missed its own removal keeps campaigning, but never raises the others' term.
func TestS5_ARemovedMemberWinsNoPreVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		leader := c.Leader(2)
		followers := slices.DeleteFunc(slices.Clone(leader.Record().Replicas), func(r shardmap.Replica) bool { return r.ID == leader.Replica() })
		removed := followers[0]
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool { return to == removed.Node && m.GetAppend() != nil })
		c.Change(2, group.MemberChange{Remove: removed.ID})
		remaining, _ := c.Nodes[followers[1].Node].Store.Group(2)
		term := remaining.Status().Term
		c.Isolate(leader.Node(), true) // a follower with a leader rejects every candidate
		time.Sleep(10 * time.Second)
		if now := remaining.Status().Term; now != term {
			t.Errorf("the term rose from %d to %d", term, now)
		}
	})
}

// The leader fails while it removes one of four voters. If only the leaving voter had the removal, that
// voter would neither campaign nor vote for the two others, who need its vote.
func TestS7_AShardOutlivesALeaderThatFailsWhileAMemberLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3, 4))
		leader := c.Leader(2)
		storetest.MustPut(t, leader, "key", "value")
		c.Agree(2)
		record := leader.Record()
		leaving := c.Follower(2)
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to != leaving.Node() && len(m.GetAppend().GetEntries()) > 0
		})

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err := leader.ChangeMembers(ctx, group.MemberChange{Epoch: record.MemberEpoch, Remove: leaving.Replica()})
		if kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Fatalf("the removal should have been appended but not committed: %v", err)
		}

		failed := leader.Node()
		c.Isolate(failed, true)
		c.Lose(nil)
		storetest.MustGet(t, c.Leader(2, failed), "key", "value")
	})
}
