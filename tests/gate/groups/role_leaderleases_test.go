package groups

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// leaseRig is a cluster of two shards, in which node 1 leads shard 3 under a lease. The setting is off
// on the other nodes.
type leaseRig struct {
	*storetest.Cluster
	holder *group.Group
	key    string
}

func withLeaderLease(t *testing.T, test func(*testing.T, leaseRig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newLeaseRig(t, storetest.NewCluster(t, 3))) })
}

func newLeaseRig(t *testing.T, c *storetest.Cluster) leaseRig {
	r := leaseRig{Cluster: c, key: storetest.KeyIn(storetest.Upper)}
	r.CreateHalves()
	r.must(r.Leader(3).TransferLeadership(t.Context(), storetest.NodeID(1)))
	r.holder = r.Leader(3)
	storetest.StoreOf(r.holder).SetLeaderLeases(true)
	storetest.MustPut(t, r.holder, r.key, "old")
	r.Agree(3) // a follower that lacks the put could not be elected
	r.Await("a leased read", time.Second, r.leased)
	return r
}

func (r leaseRig) must(err error) {
	r.T.Helper()
	if err != nil {
		r.T.Fatal(err)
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
	r.Lose(func(_, to shardmap.NodeID, _ *peerv1.Message) bool { return to == storetest.NodeID(1) })
}

// usurp has another node elected at once, without the holder's knowledge.
func (r leaseRig) usurp(node int) *group.Group {
	time.Sleep(5 * time.Millisecond)
	r.Isolate(storetest.NodeID(1), true)
	g := r.Nodes[storetest.NodeID(node)].Group(3)
	g.Role().Transport().Campaign()
	r.Await("the election", 50*time.Millisecond, g.Leads)
	time.Sleep(5 * time.Millisecond)
	return g
}

func (r leaseRig) mustNotHaveWaited() {
	for id, n := range r.Nodes {
		if n.Store.Counters().LeaseWaits > 0 {
			r.T.Errorf("node %s waited for a lease", id)
		}
	}
}

func TestLL1_ReadsRenewTheLeaseAndAnIdleShardSendsNothing(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.SlowDown(storetest.DistantRoundTrip / 2)
		store := storetest.StoreOf(r.holder)
		before := store.Counters().ReadRounds
		for i := range 1000 {
			if time.Sleep(time.Millisecond); !r.leased() {
				t.Fatalf("read %d needed a round", i)
			}
		}
		synctest.Wait()
		busy := store.Counters().ReadRounds
		time.Sleep(time.Second)
		if idle := store.Counters().ReadRounds - busy; busy-before > 20 || idle > 0 {
			t.Errorf("%d rounds in a busy second, and %d in an idle one", busy-before, idle)
		}
	})
}

func TestLL1_ALeaseCountsFromTheBeginningOfItsRound(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.SlowDown(50 * time.Millisecond)
		expires := time.Now().Add(leaderlease.Duration)
		storetest.MustGet(t, r.holder, r.key, "old")
		if time.Sleep(time.Until(expires)); r.leased() {
			t.Error("the lease outlasted its duration")
		}
	})
}

func TestLL1_ALeaseExpiresWhileTheMachineSleeps(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		if r.Nodes[storetest.NodeID(1)].Boot.Add(int64(leaderlease.Duration)); r.leased() {
			t.Error("the lease outlasted its duration")
		}
	})
}

func TestLL3_TheWaitAllowsForASlowClock(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		renewed := time.Now()
		storetest.MustGet(t, r.holder, r.key, "old")
		storetest.MustPut(t, r.usurp(2), r.key, "new")
		lost := time.Since(renewed) / 6 // by a clock at the slowest rate that is allowed
		if r.Nodes[storetest.NodeID(1)].Boot.Add(-int64(lost)); r.leased() {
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
			var successor *group.Group
			for _, node := range chain {
				successor = r.usurp(node)
			}
			if !r.leased() {
				t.Fatal("the test needs a deposed leader with a lease")
			}
			if storetest.MustPut(t, successor, r.key, "new"); r.leased() {
				t.Error("a write was acknowledged during the predecessor's lease")
			}
			r.Await("the successor applies its own setting", time.Second, func() bool { return !successor.Role().LeaseRecorded() })
		})
	}
}

func TestLL3_TheSwitchSurvivesARestart(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.Agree(3)
		n := r.Nodes[storetest.NodeID(2)]
		n.Stop()
		n.Listen()
		if n.Start(); !n.Group(3).Role().LeaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL3_TheSwitchArrivesWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		r, behind := leaseRig{Cluster: c, holder: c.Leader(2), key: "key"}, c.Nodes[storetest.NodeID(3)]
		behind.Crash()
		storetest.StoreOf(r.holder).SetLeaderLeases(true)
		r.Await("a leased read", time.Second, r.leased)
		storetest.Fill(t, r.holder, "other", 400)
		storetest.CutLogs(c, r.holder, 100)
		behind.Start()
		c.Agree(2)
		if synctest.Wait(); storetest.StoreOf(r.holder).Options().Network.Stats().SnapshotsSent == 0 {
			t.Fatal("the replica caught up without a snapshot")
		}
		if !behind.Group(2).Role().LeaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL3_ASwitchFromAnEarlierTermHasNoEffect(t *testing.T) {
	withLeaderLease(t, func(t *testing.T, r leaseRig) {
		r.holder.Role().Raft().Apply(state.LeaseSwitch{Term: r.holder.Role().Raft().CurrentTerm() - 1}.AppendTo(nil), 0)
		if storetest.MustPut(t, r.holder, r.key, "new"); !r.holder.Role().LeaseRecorded() {
			t.Error("the switch is off")
		}
	})
}

func TestLL4_PlannedChangesDoNotWait(t *testing.T) {
	for name, change := range map[string]func(leaseRig){
		"transfer": func(r leaseRig) { r.must(r.holder.TransferLeadership(r.T.Context(), storetest.NodeID(2))) },
		"split":    func(r leaseRig) { r.Split(3, 4, storetest.Upper.From+1) },
		"merge": func(r leaseRig) {
			r.MergeNow(2, 3)
			r.Split(2, 4, storetest.Upper.From) // it would find a switch that the merge had left behind
		},
		"turned off": func(r leaseRig) {
			storetest.StoreOf(r.holder).SetLeaderLeases(false)
			r.usurp(2)
			r.Isolate(storetest.NodeID(1), false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLeaderLease(t, func(t *testing.T, r leaseRig) {
				change(r)
				time.Sleep(2 * time.Second)
				r.must(r.PutAnywhere(r.key, "new", 2, 3, 4))
				r.mustNotHaveWaited()
			})
		})
	}
}

func TestLL4_OnlyTheSuccessorWaitsWhenTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		r := newLeaseRig(t, c)
		disks[0].FillUp(0)
		r.Await("a full disk", 5*time.Second, func() bool { return r.holder.Engine().Space().Level() == diskspace.Critical })
		go func() { _ = r.holder.TransferLeadership(t.Context(), storetest.NodeID(2)) }() // the store may begin one first
		r.Await("the transfer", leaderlease.Hold/2, func() bool { return !r.holder.Leads() })
		if storetest.StoreOf(r.Leader(3, storetest.NodeID(1))).Counters().LeaseWaits == 0 {
			t.Error("the successor did not wait")
		}
	})
}

// A successor could commit each of these entries without the holder's knowledge.
func TestLL4_LL5_EntriesInFlightEndLeasedReads(t *testing.T) {
	for name, propose := range map[string]func(leaseRig){
		"write":    func(r leaseRig) { _, _ = storetest.Put(r.holder, r.key, "new") },
		"transfer": func(r leaseRig) { _ = r.holder.TransferLeadership(r.T.Context(), storetest.NodeID(2)) },
		"split": func(r leaseRig) {
			_ = r.holder.Split(r.T.Context(), r.holder.Record(), storetest.ChildOf(r.holder.Record(), 4, storetest.Upper.From+1))
		},
		"freeze": func(r leaseRig) {
			_, _ = r.holder.Merge(r.T.Context(), state.Merge{Step: state.MergeFreeze, Left: r.Leader(2).Record(), Right: r.holder.Record()})
		},
		"off and on": func(r leaseRig) {
			storetest.StoreOf(r.holder).SetLeaderLeases(false)
			time.Sleep(time.Millisecond)
			storetest.StoreOf(r.holder).SetLeaderLeases(true)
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
		if _, err := storetest.Get(r.holder, r.key); err == nil {
			t.Error("a deposed leader served a read that did not allow the lease")
		}
	})
}
