package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// leaseRig is a cluster of two shards, in which node 1 leads shard 3 under a lease. The setting is off
// on the other nodes.
type leaseRig struct {
	*testCluster
	holder *Group
	key    string
}

func withLeaderLease(t *testing.T, test func(*testing.T, leaseRig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newLeaseRig(t, newTestCluster(t, 3))) })
}

func newLeaseRig(t *testing.T, c *testCluster) leaseRig {
	r := leaseRig{testCluster: c, key: keyIn(upper)}
	r.createHalves()
	r.must(r.leader(3).TransferLeadership(t.Context(), nodeID(1)))
	r.holder = r.leader(3)
	r.holder.store.SetLeaderLeases(true)
	mustPut(t, r.holder, r.key, "old")
	r.leased()
	if time.Sleep(time.Second); r.holder.leaseRecorded() {
		t.Fatal("the switch was written at an old cluster version")
	}
	for _, n := range r.nodes {
		r.must(n.store.RaiseLevel(shardmap.LeaderLeaseLevel))
	}
	r.await("a leased read", time.Second, r.leased)
	return r
}

func (r leaseRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// leased starts a read at the holder, and reports whether the lease covers it.
func (r leaseRig) leased() bool {
	read := &replica.Read{Keys: [][]byte{[]byte(r.key)}, AllowLease: true, Deadline: time.Now().Add(time.Second), Done: func([]replica.Value, uint64, error) {}}
	r.holder.Get(read)
	return read.Leased
}

// deafen keeps the holder from learning what becomes of its entries.
func (r leaseRig) deafen() {
	r.lose(func(_, to shardmap.NodeID, _ *peerv1.Message) bool { return to == nodeID(1) })
}

// usurp has another node elected at once, without the holder's knowledge.
func (r leaseRig) usurp(node int) *Group {
	time.Sleep(5 * time.Millisecond)
	r.isolate(nodeID(1), true)
	g := r.nodes[nodeID(node)].group(3)
	g.trans.Campaign()
	r.await("the election", 50*time.Millisecond, g.Leads)
	time.Sleep(5 * time.Millisecond)
	return g
}

func (r leaseRig) mustNotHaveWaited() {
	for id, n := range r.nodes {
		if n.store.Counters().LeaseWaits > 0 {
			r.t.Errorf("node %s waited for a lease", id)
		}
	}
}

func TestLL1_ReadsRenewTheLeaseAndAnIdleShardSendsNothing(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.slowDown(distantRoundTrip / 2)
		rounds := r.holder.store.rounds
		before := rounds.Begun()
		for i := range 1000 {
			if time.Sleep(time.Millisecond); !r.leased() {
				t.Fatalf("read %d needed a round", i)
			}
		}
		synctest.Wait()
		busy := rounds.Begun()
		time.Sleep(time.Second)
		if idle := rounds.Begun() - busy; busy-before > 20 || idle > 0 {
			t.Errorf("%d rounds in a busy second, and %d in an idle one", busy-before, idle)
		}
	})
}

func TestLL1_ALeaseCountsFromTheBeginningOfItsRound(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.slowDown(50 * time.Millisecond)
		expires := time.Now().Add(leaderlease.Duration)
		mustGet(t, r.holder, r.key, "old")
		if time.Sleep(time.Until(expires)); r.leased() {
			t.Error("the lease outlasted its duration")
		}
	})
}

func TestLL1_ALeaseExpiresWhileTheMachineSleeps(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		if r.nodes[nodeID(1)].boot.Add(int64(leaderlease.Duration)); r.leased() {
			t.Error("the lease outlasted its duration")
		}
	})
}

func TestLL3_TheWaitAllowsForASlowClock(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		renewed := time.Now()
		mustGet(t, r.holder, r.key, "old")
		mustPut(t, r.usurp(2), r.key, "new")
		lost := time.Since(renewed) / 6 // by a clock at the slowest rate that is allowed
		if r.nodes[nodeID(1)].boot.Add(-int64(lost)); r.leased() {
			t.Error("a write was acknowledged during the predecessor's lease")
		}
	})
}

func TestLL3_GetsWaitWithTheSuccessor(t *testing.T) {
	for _, deposed := range []bool{false, true} {
		withLeaderLease(t, func(t *testing.T, r leaseRig) {
			successor, answer := r.usurp(2), make(chan error, 1)
			successor.Get(&replica.Read{
				Keys: [][]byte{[]byte(r.key)}, AllowLease: true, Deadline: time.Now().Add(time.Minute),
				Done: func(_ []replica.Value, _ uint64, err error) { answer <- err },
			})
			if time.Sleep(leaderlease.Hold / 2); len(answer) > 0 {
				t.Fatalf("the get ended during the wait: %v", <-answer)
			}
			if deposed {
				r.usurp(3)
			}
			if time.Sleep(leaderlease.Hold / 2); len(answer) == 0 {
				t.Fatal("the get outlasted the wait")
			}
			if err := <-answer; (err != nil) != deposed {
				t.Errorf("deposed is %t, and the get returned %v", deposed, err)
			}
		})
	}
}

func TestLL3_EverySuccessorWaitsForTheLease(t *testing.T) {
	for _, chain := range [][]int{{2}, {2, 3}} {
		withLeaderLease(t, func(t *testing.T, r leaseRig) {
			var successor *Group
			for _, node := range chain {
				successor = r.usurp(node)
			}
			if !r.leased() {
				t.Fatal("the test needs a deposed leader with a lease")
			}
			if mustPut(t, successor, r.key, "new"); r.leased() {
				t.Error("a write was acknowledged during the predecessor's lease")
			}
			r.await("the successor applies its own setting", time.Second, func() bool { return !successor.leaseRecorded() })
		})
	}
}

func TestLL3_TheSwitchSurvivesARestart(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.agree(3)
		n := r.nodes[nodeID(2)]
		n.stop()
		n.listen()
		if n.start(); !n.group(3).leaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL3_TheSwitchArrivesWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		r, behind := leaseRig{testCluster: c, holder: c.leader(2), key: "key"}, c.nodes[nodeID(3)]
		for _, n := range c.nodes {
			r.must(n.store.RaiseLevel(shardmap.LeaderLeaseLevel))
		}
		behind.crash()
		r.holder.store.SetLeaderLeases(true)
		r.await("a leased read", time.Second, r.leased)
		fill(t, r.holder, "other", 400)
		cutLogs(c, r.holder, 100)
		behind.start()
		c.agree(2)
		if synctest.Wait(); r.holder.store.opts.Network.Stats().SnapshotsSent == 0 {
			t.Fatal("the replica caught up without a snapshot")
		}
		if !behind.group(2).leaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL3_ASwitchFromAnEarlierTermHasNoEffect(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.holder.raft.Apply(state.LeaseSwitch{Term: r.holder.raft.CurrentTerm() - 1}.AppendTo(nil), 0)
		if mustPut(t, r.holder, r.key, "new"); !r.holder.leaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL4_PlannedChangesDoNotWait(t *testing.T) {
	for name, change := range map[string]func(leaseRig){
		"transfer": func(r leaseRig) { r.must(r.holder.TransferLeadership(r.t.Context(), nodeID(2))) },
		"split":    func(r leaseRig) { r.split(3, 4, upper.From+1) },
		"merge": func(r leaseRig) {
			r.mergeNow(2, 3)
			r.split(2, 4, upper.From) // it would find a switch that the merge had left behind
		},
		"turned off": func(r leaseRig) {
			r.holder.store.SetLeaderLeases(false)
			r.usurp(2)
			r.isolate(nodeID(1), false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeaderLease(t, func(t *testing.T, r leaseRig) {
				change(r)
				time.Sleep(2 * time.Second)
				r.must(r.putAnywhere(r.key, "new", 2, 3, 4))
				r.mustNotHaveWaited()
			})
		})
	}
}

func TestLL4_OnlyTheSuccessorWaitsWhenTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		r := newLeaseRig(t, c)
		disks[0].FillUp(0)
		r.await("a full disk", 5*time.Second, func() bool { return r.holder.store.space.Level() == diskspace.Critical })
		go func() { _ = r.holder.TransferLeadership(t.Context(), nodeID(2)) }() // the store may begin one first
		r.await("the transfer", leaderlease.Hold/2, func() bool { return !r.holder.Leads() })
		if r.leader(3, nodeID(1)).store.Counters().LeaseWaits == 0 {
			t.Error("the successor did not wait")
		}
	})
}

// A successor could commit each of these entries without the holder's knowledge.
func TestLL4_LL5_EntriesInFlightEndLeasedReads(t *testing.T) {
	for name, propose := range map[string]func(leaseRig){
		"write":    func(r leaseRig) { _, _ = put(r.holder, r.key, "new") },
		"transfer": func(r leaseRig) { _ = r.holder.TransferLeadership(r.t.Context(), nodeID(2)) },
		"split": func(r leaseRig) {
			_ = r.holder.Split(r.t.Context(), r.holder.Record(), childOf(r.holder.Record(), 4, upper.From+1))
		},
		"freeze": func(r leaseRig) {
			_, _ = r.holder.Merge(r.t.Context(), state.Merge{Step: state.MergeFreeze, Left: r.leader(2).Record(), Right: r.holder.Record()})
		},
		"off and on": func(r leaseRig) {
			r.holder.store.SetLeaderLeases(false)
			time.Sleep(time.Millisecond)
			r.holder.store.SetLeaderLeases(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeaderLease(t, func(t *testing.T, r leaseRig) {
				r.deafen()
				go propose(r)
				for range 3 {
					if time.Sleep(10 * time.Millisecond); r.leased() {
						t.Fatal("the lease still covers the key")
					}
				}
				if r.key += "-other"; name == "write" && !r.leased() {
					t.Error("a write holds up the reads of another key")
				}
			})
		})
	}
}

func TestLL6_OtherReadsStillNeedAQuorum(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.usurp(2)
		if _, err := get(r.holder, r.key); err == nil {
			t.Error("a deposed leader served a read that did not allow the lease")
		}
	})
}
