package clients

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
)

// putInBothHalves writes a value in each of two shards, in one transaction.
func putInBothHalves(u *leaseUser, value string, orElse ...client.Op) error {
	_, err := u.Txn().Then(client.OpPut(leasedKeyIn(false), []byte(value)), client.OpPut(leasedKeyIn(true), []byte(value))).
		Else(orElse...).Commit(u.t.Context(), client.CrossSlot())
	return err
}

// commitLate starts putInBothHalves, which takes its locks at once and commits after a delay.
func commitLate(t *testing.T, c *nodetest.Cluster, value string, delay time.Duration) (wait func()) {
	t.Helper()
	writer := newLeaseUser(t, c)
	writer.write("warm", "up")
	for _, s := range c.Servers {
		if err := s.Node().Parts().KV.Coordinator().PauseCommits(t.Context(), [16]byte{}, delay); err != nil {
			t.Fatal(err)
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		if err := putInBothHalves(writer, value, client.OpDelete(leasedKeyIn(false))); err != nil { // so that both shards lock
			t.Error(err)
		}
	})
	nodetest.Await(t, "the lock in the second shard", func() bool {
		g, _ := c.Leader(3).Node().Store().Group(3)
		return g.Locks().Stats().Keys > 0
	})
	return running.Wait
}

func TestATransactionRevokesCacheLeasesAndKeepsNewOnesWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		holder, keys := newLeaseHolder(t, c), []string{leasedKeyIn(false), leasedKeyIn(true)}
		for _, key := range keys {
			holder.hold(key, "")
		}
		wait := commitLate(t, c, "first", 3*time.Second)
		for _, key := range keys {
			if holder.hits(key) {
				t.Errorf("%s is served from the cache while it is locked", key)
			}
		}
		holder.read(keys[1], "first")
		wait()

		for _, key := range keys {
			holder.hold(key, "first")
		}
		holder.deaf.Store(true) // it never learns of the revocation, so its leases must run out
		if err := putInBothHalves(newLeaseUser(t, c), "second"); err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			if holder.hits(key) {
				t.Errorf("%s is served from the cache after the transaction has returned", key)
			}
		}
	})
}

func TestAStuckLockFailsOnlyItsOwnKeyOfAGetMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		locked := leasedKeyIn(true)
		free := fmt.Sprintf("{%s}free", locked)
		u := newLeaseUser(t, c)
		u.write(free, "before")
		defer commitLate(t, c, "txn", 4*time.Second)()
		ctx, cancel := context.WithTimeout(t.Context(), 3200*time.Millisecond) // long enough to wait together at first
		defer cancel()
		if got, _ := u.GetMany(ctx, []string{locked, free}); string(got[1].Item.Value) != "before" {
			t.Errorf("got %+v", got)
		}
	})
}

func TestALockDelaysOnlyTheOperationsOnItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		locked := leasedKeyIn(true)
		free := fmt.Sprintf("{%s}free", locked)
		u := newLeaseUser(t, c)
		u.write(free, "before")
		wait := commitLate(t, c, "txn", 3*time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if got, _ := u.GetMany(ctx, []string{locked, free}); got[0].Err == nil || string(got[1].Item.Value) != "before" {
			t.Errorf("the reads of one frame got %+v", got)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, _ := u.DeleteMany(ctx, []string{locked, free}); got[0].Err == nil || got[1].Err != nil {
			t.Errorf("the writes of one frame got %+v", got)
		}
		if n, err := u.Count(t.Context(), client.Prefix("b/")); n != 0 || err != nil {
			t.Errorf("a scan of other keys got %d, %v", n, err)
		}
		if g, _ := c.Leader(3).Node().Store().Group(3); !g.Locks().Busy() {
			t.Error("the scan of other keys has waited for the lock")
		}
		if n, err := u.Count(t.Context(), client.Prefix("a/")); n != 2 || err != nil {
			t.Errorf("a scan of the locked keys got %d, %v", n, err)
		}
		wait()
		u.read(locked, "txn")
	})
}

func TestTX6_APauseHoldsBackCommitsAndDoesNotWaitForBlockedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		points := new(failpoint.Set)
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2, Failpoints: func(int) *failpoint.Set { return points }})
		u, resume := newLeaseUser(t, c), make(chan struct{})
		u.write("warm", "up")
		points.Hook(func(n failpoint.Name) {
			if n == failpoint.TxnPrepared {
				<-resume
			}
		})
		var running sync.WaitGroup
		var answered atomic.Int32
		start := func(x, y string) {
			running.Go(func() {
				if _, err := putBoth(u.Txn(), x, y, "v").Commit(t.Context(), client.CrossSlot()); err != nil {
					t.Error(err)
				}
				answered.Add(1)
			})
			time.Sleep(20 * time.Millisecond)
		}
		start("{bar}1", "{foo}1")
		start("{bar}2", "{foo}1") // it waits for the first
		for _, s := range c.Servers {
			if err := s.Node().Parts().KV.Coordinator().PauseCommits(t.Context(), [16]byte{}, 100*time.Millisecond); err != nil {
				t.Error(err)
			}
		}
		close(resume)
		start("{bar}3", "{foo}3")
		if n := answered.Load(); n != 0 {
			t.Errorf("%d transactions committed during the pause", n)
		}
		running.Wait()
	})
}

func TestAnyNodeTakesAUnaryCrossShardTransactionOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 8})
		request := &kvv1.TxnRequest{Txn: &kvv1.Txn{CrossSlot: true}, RequestId: &kvv1.RequestId{
			ClientId: []byte("0123456789abcdef"), Number: 1, NotAfterUs: uint64(time.Now().Add(time.Minute).UnixMicro()),
		}}
		for i := range 64 {
			request.Txn.Then = append(request.Txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: fmt.Append(nil, "key", i), Delta: 1})
		}
		for node := range c.Servers {
			r, err := c.Client(t, node).Txn(t.Context(), request)
			if repeated := node > 0; err != nil || r.Repeated != repeated || r.VersionsLost != repeated || r.Version != 0 || len(r.Versions) != 8 {
				t.Fatalf("node %d: %v, %v", node, r, err)
			}
			for i, l := range r.Leaves {
				got, err := c.Client(t, node).Get(t.Context(), &kvv1.GetRequest{Key: request.Txn.Then[i].Key})
				if err != nil || l.Counter != 1 || string(got.Value) != "1" || node == 0 && got.Version != l.Version {
					t.Fatalf("node %d, key %d: the answer has %v, and a get %v, %v", node, i, l, got, err)
				}
			}
		}
	})
}
