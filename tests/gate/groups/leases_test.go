package groups

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// leasedPrefix covers the keys of KeyIn.
const leasedPrefix = "key"

// silentHolder never acknowledges a revocation.
func silentHolder() *lease.Holder {
	return lease.NewRegistry(1<<20).NewHolder(lease.Client{}, func(*kvv1.LeaseNotice) {})
}

// promptHolder acknowledges every revocation at once.
func promptHolder() (h *lease.Holder) {
	h = lease.NewRegistry(1<<20).NewHolder(lease.Client{}, func(n *kvv1.LeaseNotice) { go h.Acknowledge(n.Id, n.Sequence) })
	return h
}

func askForLease(g *group.Group, h *lease.Holder, key string) kvv1.LeaseResult {
	claim := g.Leases().Claim(h, leasedPrefix, []byte(key))
	var read *replica.Value
	if v, err := storetest.Get(g, key); err == nil {
		read = &v
	}
	result, _, _ := claim.Settle(read)
	return result
}

// grantLease returns when the lease that it obtains from the shard's leader expires.
func grantLease(c *storetest.Cluster, shard shardmap.ShardID, h *lease.Holder, key string) (expires time.Time) {
	c.T.Helper()
	c.Await("a lease on "+key, time.Minute, func() bool {
		g := c.Leader(shard)
		expires = time.Now().Add(lease.Hold)
		return askForLease(g, h, key) == kvv1.LeaseResult_LEASE_RESULT_GRANTED
	})
	return expires
}

func mustBeBlocked(t *testing.T, g *group.Group, key string) {
	t.Helper()
	if r, err := storetest.Put(g, key, "blocked"); err != nil || r.Verdict != replica.Blocked {
		t.Fatalf("put %s: %v, %v; want it blocked", key, r.Verdict, err)
	}
}

func mustHaveExpired(t *testing.T, expires time.Time) {
	t.Helper()
	if left := time.Until(expires); left > 0 {
		t.Fatalf("the key is writable %v before its lease expires", left)
	}
}

func TestCL5_ResultsAreMappedAroundBlockedOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		grantLease(c, 2, silentHolder(), "key1")
		g := c.Leader(2)
		c.SlowDown(time.Millisecond) // so that the calls share entries
		calls := [][]string{{"a"}, {"key1", "b", "key1", "key2"}, {"key1"}, {"c", "key1"}}
		results := make([][]state.Result, len(calls))
		for i, keys := range calls {
			w := &replica.Write{Deadline: time.Now().Add(time.Second), Done: func(r []state.Result, _ uint64, _ error) { results[i] = slices.Clone(r) }}
			for _, key := range keys {
				w.Ops = append(w.Ops, state.Op{Kind: state.OpPut, Key: []byte(key)})
			}
			g.Propose(w)
		}
		storetest.MustPut(t, g, "last", "")
		for i, keys := range calls {
			for k, key := range keys {
				v, err := storetest.Get(g, key)
				if r := results[i][k]; err != nil || (r.Verdict == replica.Blocked) != (key == "key1") || r.Version != v.Version {
					t.Errorf("%s has the result %+v and the version %d: %v", key, r, v.Version, err)
				}
			}
		}
	})
}

func TestCL5_WaitEndsAsSoonAsTheWriteMayPass(t *testing.T) {
	const after, id = 100 * time.Millisecond, 1 // a holder's first lease
	for name, tc := range map[string]struct {
		event func(*lease.Table, *lease.Holder)
		took  time.Duration
	}{
		"acknowledged": {func(_ *lease.Table, h *lease.Holder) { h.Acknowledge(id, 1) }, after},
		"released":     {func(_ *lease.Table, h *lease.Holder) { h.Release(id) }, after},
		"closed":       {func(table *lease.Table, _ *lease.Holder) { table.Close() }, after},
		"expired":      {func(*lease.Table, *lease.Holder) {}, lease.Hold},
		"renewed":      {func(_ *lease.Table, h *lease.Holder) { h.Renew(id) }, after + lease.Hold},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 1)
			c.Create(storetest.Record(2, storetest.WholeRing, 1))
			h := silentHolder()
			grantLease(c, 2, h, "key1")
			g, began := c.Leader(2), time.Now()
			mustBeBlocked(t, g, "key1")
			time.AfterFunc(after, func() { tc.event(g.Leases(), h) })
			if err := g.Leases().Wait(t.Context(), &state.Op{Kind: state.OpPut, Key: []byte("key1")}); err != nil || time.Since(began) != tc.took {
				t.Errorf("%s: waited %v (%v), want %v", name, time.Since(began), err, tc.took)
			}
		})
	}
}

func TestCL2_AWriteIsInFlightBeyondItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		h := silentHolder()
		grantLease(c, 2, h, "key1")
		g := c.Leader(2)
		c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool { return len(m.GetAppend().GetEntries()) > 0 })
		g.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpPut, Key: []byte("key2")}}, Deadline: time.Now().Add(50 * time.Millisecond),
			Done: func([]state.Result, uint64, error) {},
		})
		time.Sleep(200 * time.Millisecond)
		if got := askForLease(g, h, "key2"); got != kvv1.LeaseResult_LEASE_RESULT_WRITTEN {
			t.Fatalf("a key whose write may still commit: %v", got)
		}
		c.Lose(nil)
		grantLease(c, 2, h, "key2")
	})
}

// The successor has a write in its queue before it has applied the prefix.
func TestCL6_WritesQueuedBeforeALeaderIsReadyAreGated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, slow := c.Leader(2), c.Nodes[storetest.NodeID(3)]
		c.Agree(2)
		slow.Apply.Begin()
		expires := grantLease(c, 2, silentHolder(), "key1")
		if err := g.TransferLeadership(t.Context(), slow.ID); err != nil {
			t.Fatal(err)
		}
		next := slow.Group(2)
		c.Await("the successor leads", time.Second, func() bool { return next.Leases() != nil })
		time.AfterFunc(100*time.Millisecond, slow.Apply.End)
		mustBeBlocked(t, next, "key1")
		storetest.MustPut(t, next, "other", "v")
		if err := next.Leases().Wait(t.Context(), &state.Op{Kind: state.OpPut, Key: []byte("key1")}); err != nil {
			t.Fatal(err)
		}
		mustHaveExpired(t, expires)
		storetest.MustPut(t, next, "key1", "v")
	})
}

func TestCL6_ATransferReleasesLeasesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		grantLease(c, 2, promptHolder(), "key1")
		g := c.Leader(2)
		if err := g.TransferLeadership(t.Context(), storetest.NodeID(3)); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2, g.Node()), "key1", "v")
	})
}

func TestCL1_PrefixesArriveWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g, behind := c.Leader(2), c.Nodes[storetest.NodeID(3)]
		behind.Crash()
		grantLease(c, 2, silentHolder(), "key1")
		storetest.Fill(t, g, "other", 400)
		storetest.CutLogs(c, g, 100)
		behind.Start()
		c.Agree(2)
		synctest.Wait() // The sender counts the snapshot only when the answer has arrived.
		if storetest.StoreOf(g).Options().Network.Stats().SnapshotsSent == 0 {
			t.Fatal("the replica caught up without a snapshot")
		}
		if got := behind.Group(2).Applied().Current().LeasePrefixes; !slices.Equal(got, []string{leasedPrefix}) {
			t.Errorf("the replica has the prefixes %q", got)
		}
	})
}

func TestCL8_ASplitWaitsForLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		expires := grantLease(c, 2, silentHolder(), storetest.KeyIn(storetest.Upper))
		c.Split(2, 3, storetest.Half)
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "v")
		mustHaveExpired(t, expires)
		grantLease(c, 2, silentHolder(), storetest.KeyIn(storetest.Lower))
	})
}

func TestCL8_AMergeWaitsForTheLeasesOfTheRightShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		expires := grantLease(c, 3, silentHolder(), storetest.KeyIn(storetest.Upper))
		c.MergeNow(2, 3)
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Upper), "v")
		mustHaveExpired(t, expires)
	})
}

// The majority grants a lease just before it is lost, under a prefix that the survivor never heard of.
func TestCL6_RecoveryWaitsForLeasesThatItCannotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		survivor := c.Nodes[storetest.NodeID(3)]
		c.Await("the survivor knows the leader", time.Minute, func() bool { _, led := survivor.Group(2).Leader(); return led })
		c.Isolate(survivor.ID, true)
		c.Await("the survivor knows no leader", time.Minute, func() bool { _, led := survivor.Group(2).Leader(); return !led })
		expires := grantLease(c, 2, silentHolder(), "key1")
		c.Nodes[storetest.NodeID(1)].Crash()
		c.Nodes[storetest.NodeID(2)].Crash()
		if _, err := survivor.Recover(t, 2, group.Recovery{MemberEpoch: 100, Term: 100}); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2), "key1", "v")
		mustHaveExpired(t, expires)
	})
}

func TestCL6_ARecreatedShardWaitsForTheLeasesOfTheLostOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		expires := time.Now().Add(lease.Hold)
		if err := c.Nodes[storetest.NodeID(1)].Store.Seed(t.Context(), storetest.Record(2, storetest.WholeRing, 1), state.Seed{Version: 1}); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2), "key1", "v")
		mustHaveExpired(t, expires)
	})
}

func TestRecoveryStopsIfALeaderReturnsWhileItWaitsForLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		survivor := c.Nodes[storetest.NodeID(3)]
		c.Await("the survivor knows the leader", time.Minute, func() bool { _, led := survivor.Group(2).Leader(); return led })
		c.Isolate(survivor.ID, true)
		c.Await("the survivor knows no leader", time.Minute, func() bool { _, led := survivor.Group(2).Leader(); return !led })
		c.Leader(2)
		time.AfterFunc(time.Millisecond, func() { c.Isolate(survivor.ID, false) })
		if rec, err := survivor.Recover(t, 2, group.Recovery{MemberEpoch: 100, Term: 100}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the shard was forced to %v: %v", rec.Replicas, err)
		}
	})
}
