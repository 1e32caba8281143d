package raftstore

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
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// createMembers makes a shard on its members only.
func (c *testCluster) createMembers(rec shardmap.Record) {
	c.t.Helper()
	for _, r := range rec.Replicas {
		if err := c.nodes[r.Node].store.Create(c.t.Context(), []shardmap.Record{rec}); err != nil {
			c.t.Fatal(err)
		}
	}
}

// change has whoever leads change the members, as a controller would: again and again,
// on what the record says, until it is done.
func (c *testCluster) change(shard shardmap.ShardID, of MemberChange) shardmap.Record {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for {
		g := c.leader(shard)
		of.Epoch = g.Record().MemberEpoch
		rec, err := g.ChangeMembers(ctx, of)
		if err == nil {
			return rec
		}
		if ctx.Err() != nil {
			c.t.Fatalf("%+v: %v", of, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// membersAgree waits until the members of a shard have the same state.
func (c *testCluster) membersAgree(shard shardmap.ShardID) {
	c.t.Helper()
	c.await("the members agree", time.Minute, func() bool {
		seen := make(map[[2]uint64]bool)
		for _, r := range c.leader(shard).Record().Replicas {
			g, runs := c.nodes[r.Node].store.Group(shard)
			if !runs { // a follower may have yet to apply the split that creates the shard
				return false
			}
			index, hash, err := g.Hash()
			if err != nil {
				return false
			}
			seen[[2]uint64{index, hash}] = true
		}
		return len(seen) == 1
	})
}

// replace moves a replica of the shard from one node to another.
func (c *testCluster) replace(shard shardmap.ShardID, from, to shardmap.NodeID, id shardmap.ReplicaID) {
	c.t.Helper()
	ctx := c.t.Context()
	rec := c.leader(shard).Record()
	old, ok := rec.On(from)
	if !ok {
		c.t.Fatalf("no replica on %s: %+v", from.Short(), rec)
	}
	if err := c.nodes[to].store.CreateBlank(ctx, rec, id); err != nil {
		c.t.Fatal(err)
	}
	c.change(shard, MemberChange{Learn: shardmap.Replica{ID: id, Node: to}})
	c.change(shard, MemberChange{Promote: id})
	if g := c.leader(shard); g.replica == old.ID {
		if err := g.TransferLeadership(ctx, to); err != nil {
			c.t.Fatal(err)
		}
	}
	c.change(shard, MemberChange{Remove: old.ID})
	if err := c.nodes[from].store.Retire(ctx, shard, old.ID); err != nil {
		c.t.Fatal(err)
	}
}

// One replica is moved round four nodes while others write. Nothing that was acknowledged
// is lost, and nothing is left where it was.
func TestAReplicaMovesRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		tinyLogs(c)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		next := shardmap.ReplicaID(1000)
		for round := range 8 {
			fill(t, c.leader(2), fmt.Sprintf("r%d-", round), 50)
			from, to := nodeID(round%4+1), nodeID((round+3)%4+1)
			next++
			c.replace(2, from, to, next)
			if left := c.nodes[from].traces(2, wholeRing); left != nil {
				t.Fatalf("round %d: left on %s: %v", round, from.Short(), left)
			}
			rec := c.leader(2).Record()
			if _, here := rec.On(to); !here || len(rec.Replicas) != 3 {
				t.Fatalf("round %d: %+v", round, rec)
			}
		}
		mustPut(t, c.leader(2), "after", "it")
		c.membersAgree(2)
	})
}

// A blank replica answers nobody, whatever is asked, until it has the shard's data.
func TestABlankReplicaServesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		mustPut(t, c.leader(2), "a", "1")
		n := c.nodes[nodeID(4)]
		for range 2 { // also after a crash
			if err := n.store.CreateBlank(t.Context(), c.leader(2).Record(), 900); err != nil {
				t.Fatal(err)
			}
			if _, err := n.group(2).Watch(t.Context(), 0, false); err == nil {
				t.Error("it can be watched")
			}
			if a := <-ask(n.group(2), replica.ReadSpec{Level: replica.Any}, "a", time.Second); kverr.KindOf(a.err) != kverr.Unavailable {
				t.Errorf("it answers a read: %+v", a)
			}
			time.Sleep(time.Minute)
			if n.group(2).Leads() {
				t.Error("it leads")
			}
			n.crash()
			n.start()
		}
	})
}

// Changes that were planned on other members, or would cost the shard something, are
// refused; one that is done already is not.
func TestChangesOfMembersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		epoch := g.Record().MemberEpoch
		for name, bad := range map[string]MemberChange{
			"another epoch":      {Epoch: epoch + 1, Remove: otherThan(g)},
			"a node that has it": {Epoch: epoch, Learn: shardmap.Replica{ID: 900, Node: nodeID(1)}},
			"the leader":         {Epoch: epoch, Remove: g.replica},
			"nobody":             {Epoch: epoch, Promote: 900},
		} {
			if rec, err := g.ChangeMembers(t.Context(), bad); kverr.KindOf(err) != kverr.Conflict || rec.MemberEpoch != epoch {
				t.Errorf("%s: %+v, %v", name, rec, err)
			}
		}
		if _, err := g.ChangeMembers(t.Context(), MemberChange{Remove: 900}); err != nil {
			t.Errorf("the removal of nobody: %v", err)
		}
	})
}

// otherThan is a voter that is not the group's own.
func otherThan(g *Group) shardmap.ReplicaID {
	for _, r := range g.Record().Replicas {
		if r.ID != g.replica {
			return r.ID
		}
	}
	return 0
}

// applyRest applies what is in the log, as if the replica had been told that it is
// committed.
func (g *Group) applyRest(t *testing.T) {
	t.Helper()
	var logs []*raft.Log
	for i := g.Status().Applied + 1; i <= g.raft.LastIndex(); i++ {
		l := new(raft.Log)
		if err := g.log.GetLog(i, l); err != nil {
			t.Fatal(err)
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			logs = append(logs, l)
		}
	}
	(*fsm)(g).ApplyBatch(logs)
}

// A replica that was removed is told nothing, but by the log if it still gets that. It
// starts again, serves nobody and sends them to the others, until it is retired.
func TestARemovedReplicaStartsAgain(t *testing.T) {
	for _, told := range []bool{true, false} {
		t.Run(fmt.Sprintf("told=%t", told), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.create(record(2, wholeRing, 1, 2, 3))
				mustPut(t, c.leader(2), "a", "1")
				c.agree(2)
				removed := otherThan(c.leader(2))
				var n *testNode
				for _, r := range c.leader(2).Record().Replicas {
					if r.ID == removed {
						n = c.nodes[r.Node]
					}
				}
				c.isolate(n.id, !told)
				c.change(2, MemberChange{Remove: removed})
				if told {
					synctest.Wait() // the other two may commit the removal before this replica has stored it
					n.group(2).applyRest(t)
					if _, member := n.group(2).Record().On(n.id); member {
						t.Fatal("the removal is not in its log")
					}
					if err := n.store.flush(); err != nil {
						t.Fatal(err)
					}
				}
				n.crash()
				n.start()
				c.isolate(n.id, false)
				term := c.leader(2).Status().Term
				time.Sleep(time.Minute)
				g := n.group(2)
				if a := <-ask(g, replica.ReadSpec{}, "a", time.Second); kverr.KindOf(a.err) != kverr.NotLeader && kverr.KindOf(a.err) != kverr.Unavailable {
					t.Errorf("it answers: %+v", a)
				}
				if now := c.leader(2).Status().Term; now != term {
					t.Errorf("it cost the shard an election: term %d, then %d", term, now)
				}
				if err := n.store.Retire(t.Context(), 2, removed); err != nil {
					t.Fatal(err)
				}
				if left := n.traces(2, wholeRing); left != nil {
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
					c := newTestCluster(t, 4)
					c.createMembers(record(2, wholeRing, 1, 2, 3))
					mustPut(t, c.leader(2), "a", "1")
					n := c.nodes[nodeID(4)]
					cut := n.cutPowerAt(at, percent, uint64(percent))
					_ = n.store.CreateBlank(t.Context(), c.leader(2).Record(), 900) // its power is cut
					if !cut.happened() {
						t.Fatal("the failpoint was not visited")
					}
					cut.restart()
					if err := n.store.CreateBlank(t.Context(), c.leader(2).Record(), 900); err != nil {
						t.Fatal(err)
					}
					c.change(2, MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.id}})
					c.change(2, MemberChange{Promote: 900})
					c.agree(2)
				})
			})
		}
	}
}

// Nobody repeats the call of a move that was abandoned, and a node looks for the leftovers of such moves
// only among its running replicas.
func TestABlankReplicaStartsAlthoughItsCallerHasGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.createMembers(record(2, wholeRing, 1))
		store := c.nodes[nodeID(2)].store
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		store.opts.Failpoints.Hook(func(at failpoint.Name) {
			if at == failpoint.CreateFlushed {
				giveUp()
			}
		})
		err := store.CreateBlank(ctx, c.leader(2).Record(), 900)
		if err := errors.Join(err, store.Unowned()); err != nil || ctx.Err() == nil {
			t.Errorf("got %v; the caller's context: %v", err, ctx.Err())
		}
	})
}

// A learner that gets nowhere, since its disk is full, costs nobody the leadership.
func TestALearnerThatIsStuckCostsNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		tinyLogs(c)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		fill(t, g, "k", 100)
		n := c.nodes[nodeID(4)]
		if err := n.store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool { return true } // no snapshot ever arrives
		c.mu.Unlock()
		term := g.Status().Term
		c.change(2, MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.id}})
		for range 10 {
			mustPut(t, c.leader(2), "more", "1")
			time.Sleep(30 * time.Second)
		}
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := g.ChangeMembers(ctx, MemberChange{Epoch: g.Record().MemberEpoch, Promote: 900}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a learner without data was made a voter: %v", err)
		}
	})
}

// Nor does one that answers and gets no entries, for which a voter's leader would hand over.
func TestALearnerWithoutEntriesCostsNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g, n := c.leader(2), c.nodes[nodeID(4)]
		if err := n.store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.change(2, MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.id}})
		c.agree(2)
		c.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool { return to == n.id && isLogAppend(m) })
		term := g.Status().Term
		mustPut(t, g, "a", "1")
		time.Sleep(3 * stepDownAfter)
		if g.store.Counters().StuckFollowers == 0 {
			t.Error("the watchdog has not seen it")
		}
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
	})
}

// While a learner is awaited the shard has to go on taking writes.
func TestWritesGoOnWhileALearnerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		tinyLogs(c)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		fill(t, g, "k", 100)
		n := c.nodes[nodeID(4)]
		if err := n.store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.gag = func(_ shardmap.NodeID, m *peerv1.SnapshotAnswer) bool { return true }
		c.mu.Unlock()
		c.change(2, MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.id}})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		done := make(chan error, 1)
		go func() {
			_, err := g.ChangeMembers(ctx, MemberChange{Epoch: g.Record().MemberEpoch, Promote: 900})
			done <- err
		}()
		time.Sleep(time.Minute)
		if _, err := put(g, "during", "1"); err != nil {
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
		c := newTestCluster(t, 4)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g, n := c.leader(2), c.nodes[nodeID(4)]
		if err := n.store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.change(2, MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.id}})
		c.await("it has its snapshot", time.Minute, func() bool { return !n.group(2).Blank() })
		mustPut(t, g, "meanwhile", "1")
		c.change(2, MemberChange{Promote: 900})
		if err := g.TransferLeadership(t.Context(), n.id); err != nil {
			t.Fatal(err)
		}
		c.await("it leads", time.Minute, func() bool { return n.group(2).Status().Ready })
		mustGet(t, n.group(2), "meanwhile", "1")
	})
}

// Removing a sound voter while another is down leaves two of which one is down.
func TestAChangeOfMembersKeepsAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		c.agree(2)
		var others []shardmap.Replica
		for _, r := range g.Record().Replicas {
			if r.ID != g.replica {
				others = append(others, r)
			}
		}
		c.isolate(others[0].Node, true)
		time.Sleep(5 * time.Second)
		mustPut(t, g, "a", "2") // two of three
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := g.ChangeMembers(ctx, MemberChange{Epoch: g.Record().MemberEpoch, Remove: others[1].ID}); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("the removal of a sound voter: %v", err)
		}
		mustPut(t, c.leader(2), "a", "3")
		if _, err := g.ChangeMembers(ctx, MemberChange{Epoch: g.Record().MemberEpoch, Remove: others[0].ID}); err != nil {
			t.Errorf("the removal of the one that is down: %v", err)
		}
	})
}

// The removal of a replica whose admission is still on its way waits for that: otherwise it
// would be answered as done, and the replica be a member a moment later.
func TestARemovalWaitsForTheAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		holds := make(map[shardmap.NodeID]func() func())
		for id, n := range c.nodes {
			holds[id] = c.holdable(n)
		}
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		epoch := g.Record().MemberEpoch
		release := holds[g.store.opts.Self]()
		defer release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		learn := MemberChange{Epoch: epoch, Learn: shardmap.Replica{ID: 900, Node: nodeID(4)}}
		if _, err := g.ChangeMembers(ctx, learn); kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Fatal(err)
		}
		if _, err := g.ChangeMembers(t.Context(), MemberChange{Epoch: epoch, Remove: 900}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the removal: %v", err)
		}
	})
}

// A replica that voted does not come back blank, without its log and votes.
func TestAVoterIsNotMadeAgainBlank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		mustPut(t, c.leader(2), "a", "1")
		c.agree(2)
		n := c.nodes[nodeID(3)]
		n.stop()
		n.fs = vfs.NewCrashableMem() // its disk is replaced by an empty one
		n.listen()
		n.start()
		rec := c.leader(2, n.id).Record()
		lost, _ := rec.On(n.id)
		for _, id := range []shardmap.ReplicaID{lost.ID, 900} {
			if err := n.store.CreateBlank(t.Context(), rec, id); kverr.KindOf(err) != kverr.Conflict {
				t.Errorf("as replica %d: %v", id, err)
			}
		}
	})
}

// Peers are served until after the store has stopped.
func TestCallsOfPeersAfterAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		rec := record(2, wholeRing, 1)
		c.create(rec)
		n := c.nodes[nodeID(1)]
		store := n.store
		g, _ := store.Group(rec.Shard)
		n.stop()
		if id, _, _ := store.Leftover(rec); id != 0 {
			t.Errorf("a stopped store names replica %d", id)
		}
		_, position := g.Position()
		_, merge := g.mayTakeIn(state.RequestStats{}, 0)
		_, snapshot := store.admitSnapshot(transport.SnapshotOffer{Group: uint64(rec.Shard)})
		for call, err := range map[string]error{
			"join": g.ScanLocal(nil), "recovery": position, "merge": merge, "snapshot offer": snapshot,
			"snapshot install": g.flushOwn(t.Context()), "flush": store.state.FlushUntil(t.Context(), nil),
		} {
			if kverr.KindOf(err) != kverr.Closed {
				t.Errorf("%s: %v", call, err)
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
				c := newTestCluster(t, 4)
				c.createMembers(record(2, wholeRing, 1, 2, 3))
				leader := c.leader(2)
				followers := slices.DeleteFunc(slices.Clone(leader.Record().Replicas), func(r shardmap.Replica) bool { return r.ID == leader.replica })
				lagging, leaving, joining := followers[0], followers[1], shardmap.Replica{ID: 1000, Node: nodeID(4)}
				if err := c.nodes[joining.Node].store.CreateBlank(t.Context(), leader.Record(), joining.ID); err != nil {
					t.Fatal(err)
				}
				if knowsLearner {
					c.change(2, MemberChange{Learn: joining})
					c.membersAgree(2)
				}
				c.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
					return to == lagging.Node && len(m.GetAppend().GetEntries()) > 0
				})
				if !knowsLearner {
					c.change(2, MemberChange{Learn: joining})
				}
				c.change(2, MemberChange{Promote: joining.ID})
				c.change(2, MemberChange{Remove: leaving.ID})
				mustPut(t, leader, "key", "value")

				failed := leader.store.opts.Self
				c.isolate(failed, true)
				c.isolate(leaving.Node, true)
				c.lose(nil)
				mustGet(t, c.leader(2, failed), "key", "value")
			})
		})
	}
}

// A replica that has missed its own removal keeps campaigning, but never raises the others' term.
func TestS5_ARemovedMemberWinsNoPreVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		leader := c.leader(2)
		followers := slices.DeleteFunc(slices.Clone(leader.Record().Replicas), func(r shardmap.Replica) bool { return r.ID == leader.replica })
		removed := followers[0]
		c.lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool { return to == removed.Node && m.GetAppend() != nil })
		c.change(2, MemberChange{Remove: removed.ID})
		remaining, _ := c.nodes[followers[1].Node].store.Group(2)
		term := remaining.Status().Term
		c.isolate(leader.store.opts.Self, true) // a follower with a leader rejects every candidate
		time.Sleep(10 * time.Second)
		if now := remaining.Status().Term; now != term {
			t.Errorf("the term rose from %d to %d", term, now)
		}
	})
}
