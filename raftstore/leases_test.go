package raftstore

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// leasedPrefix covers the keys of keyIn.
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

func askForLease(g *Group, h *lease.Holder, key string) kvv1.LeaseResult {
	claim := g.Leases().Claim(h, leasedPrefix, []byte(key))
	var read *replica.Value
	if v, err := get(g, key); err == nil {
		read = &v
	}
	result, _, _ := claim.Settle(read)
	return result
}

// grantLease returns when the lease that it obtains from the shard's leader expires.
func (c *testCluster) grantLease(shard shardmap.ShardID, h *lease.Holder, key string) (expires time.Time) {
	c.t.Helper()
	c.await("a lease on "+key, time.Minute, func() bool {
		g := c.leader(shard)
		expires = time.Now().Add(lease.Hold)
		return askForLease(g, h, key) == kvv1.LeaseResult_LEASE_RESULT_GRANTED
	})
	return expires
}

func mustBeBlocked(t *testing.T, g *Group, key string) {
	t.Helper()
	if r, err := put(g, key, "blocked"); err != nil || r.Verdict != replica.Blocked {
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
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.grantLease(2, silentHolder(), "key1")
		g := c.leader(2)
		c.slowDown(time.Millisecond) // so that the calls share entries
		calls := [][]string{{"a"}, {"key1", "b", "key1", "key2"}, {"key1"}, {"c", "key1"}}
		results := make([][]state.Result, len(calls))
		for i, keys := range calls {
			w := &replica.Write{Deadline: time.Now().Add(time.Second), Done: func(r []state.Result, _ uint64, _ error) { results[i] = slices.Clone(r) }}
			for _, key := range keys {
				w.Ops = append(w.Ops, state.Op{Kind: state.OpPut, Key: []byte(key)})
			}
			g.Propose(w)
		}
		mustPut(t, g, "last", "")
		for i, keys := range calls {
			for k, key := range keys {
				v, err := get(g, key)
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
			c := newTestCluster(t, 1)
			c.create(record(2, wholeRing, 1))
			h := silentHolder()
			c.grantLease(2, h, "key1")
			g, began := c.leader(2), time.Now()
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
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		h := silentHolder()
		c.grantLease(2, h, "key1")
		g := c.leader(2)
		c.lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool { return len(m.GetAppend().GetEntries()) > 0 })
		g.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpPut, Key: []byte("key2")}}, Deadline: time.Now().Add(50 * time.Millisecond),
			Done: func([]state.Result, uint64, error) {},
		})
		time.Sleep(200 * time.Millisecond)
		if got := askForLease(g, h, "key2"); got != kvv1.LeaseResult_LEASE_RESULT_WRITTEN {
			t.Fatalf("a key whose write may still commit: %v", got)
		}
		c.lose(nil)
		c.grantLease(2, h, "key2")
	})
}

// The successor has a write in its queue before it has applied the prefix.
func TestCL6_WritesQueuedBeforeALeaderIsReadyAreGated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g, slow := c.leader(2), c.nodes[nodeID(3)]
		c.agree(2)
		slow.apply.Begin()
		expires := c.grantLease(2, silentHolder(), "key1")
		if err := g.TransferLeadership(t.Context(), slow.id); err != nil {
			t.Fatal(err)
		}
		next := slow.group(2)
		c.await("the successor leads", time.Second, func() bool { return next.Leases() != nil })
		time.AfterFunc(100*time.Millisecond, slow.apply.End)
		mustBeBlocked(t, next, "key1")
		mustPut(t, next, "other", "v")
		if err := next.Leases().Wait(t.Context(), &state.Op{Kind: state.OpPut, Key: []byte("key1")}); err != nil {
			t.Fatal(err)
		}
		mustHaveExpired(t, expires)
		mustPut(t, next, "key1", "v")
	})
}

func TestCL6_ATransferReleasesLeasesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.grantLease(2, promptHolder(), "key1")
		g := c.leader(2)
		if err := g.TransferLeadership(t.Context(), nodeID(3)); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2, g.store.opts.Self), "key1", "v")
	})
}

func TestCL1_PrefixesArriveWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g, behind := c.leader(2), c.nodes[nodeID(3)]
		behind.crash()
		c.grantLease(2, silentHolder(), "key1")
		fill(t, g, "other", 400)
		cutLogs(c, g, 100)
		behind.start()
		c.agree(2)
		synctest.Wait() // The sender counts the snapshot only when the answer has arrived.
		if g.store.opts.Network.Stats().SnapshotsSent == 0 {
			t.Fatal("the replica caught up without a snapshot")
		}
		if got := behind.group(2).applied.Load().leasePrefixes; !slices.Equal(got, []string{leasedPrefix}) {
			t.Errorf("the replica has the prefixes %q", got)
		}
	})
}

func TestCL8_ASplitWaitsForLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		expires := c.grantLease(2, silentHolder(), keyIn(upper))
		c.split(2, 3, half)
		mustPut(t, c.leader(3), keyIn(upper), "v")
		mustHaveExpired(t, expires)
		c.grantLease(2, silentHolder(), keyIn(lower))
	})
}

func TestCL8_AMergeWaitsForTheLeasesOfTheRightShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		expires := c.grantLease(3, silentHolder(), keyIn(upper))
		c.mergeNow(2, 3)
		mustPut(t, c.leader(2), keyIn(upper), "v")
		mustHaveExpired(t, expires)
	})
}

// The majority grants a lease just before it is lost, under a prefix that the survivor never heard of.
func TestCL6_RecoveryWaitsForLeasesThatItCannotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.leader(2)
		survivor := c.nodes[nodeID(3)]
		c.await("the survivor knows the leader", time.Minute, func() bool { _, led := survivor.group(2).Leader(); return led })
		c.isolate(survivor.id, true)
		c.await("the survivor knows no leader", time.Minute, func() bool { _, led := survivor.group(2).Leader(); return !led })
		expires := c.grantLease(2, silentHolder(), "key1")
		c.nodes[nodeID(1)].crash()
		c.nodes[nodeID(2)].crash()
		if _, err := survivor.recover(t, 2, Recovery{MemberEpoch: 100, Term: 100}); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2), "key1", "v")
		mustHaveExpired(t, expires)
	})
}

func TestCL6_ARecreatedShardWaitsForTheLeasesOfTheLostOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		expires := time.Now().Add(lease.Hold)
		if err := c.nodes[nodeID(1)].store.Seed(t.Context(), record(2, wholeRing, 1), state.Seed{Version: 1}); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2), "key1", "v")
		mustHaveExpired(t, expires)
	})
}

func TestRecoveryStopsIfALeaderReturnsWhileItWaitsForLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.leader(2)
		survivor := c.nodes[nodeID(3)]
		c.await("the survivor knows the leader", time.Minute, func() bool { _, led := survivor.group(2).Leader(); return led })
		c.isolate(survivor.id, true)
		c.await("the survivor knows no leader", time.Minute, func() bool { _, led := survivor.group(2).Leader(); return !led })
		c.leader(2)
		time.AfterFunc(time.Millisecond, func() { c.isolate(survivor.id, false) })
		if rec, err := survivor.recover(t, 2, Recovery{MemberEpoch: 100, Term: 100}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the shard was forced to %v: %v", rec.Replicas, err)
		}
	})
}
