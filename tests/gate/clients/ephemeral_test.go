package clients

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// unrenewedPut creates an ephemeral key for which nobody sends keep-alives.
func unrenewedPut(key string) *kvv1.PutRequest {
	return &kvv1.PutRequest{Key: []byte(key), Expiry: kvv1.Expiry_EXPIRY_WITH_OWNER, TtlUs: 2e6, Owner: make([]byte, 16)}
}

func TestEK3_EK4_LiveEphemeralKeysSurvive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		owner := newLeaseUser(t, c)
		versions := make(map[string]uint64)
		for i := range 8 {
			r, err := owner.Register(t.Context(), fmt.Sprint("k", i), nil, client.MinEphemeralTTL, client.WithoutRestore())
			if err != nil {
				t.Fatal(err)
			}
			versions[r.Key()] = r.Version()
		}
		survives := func(what string, err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			time.Sleep(7 * time.Second) // longer than a new leader waits
			for key, version := range versions {
				if item, err := owner.Get(t.Context(), key); err != nil || item.Version != version || !item.Ephemeral {
					t.Fatalf("after %s, %s is %+v: %v", what, key, item, err)
				}
			}
		}
		with, without := c.Holders(2)
		if leader := c.Leader(2); leader != nil {
			with[0] = leader
		}
		_, err := c.Move(t, 2, with[0], without[0])
		survives("a move", err)
		_, err = c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
		survives("a split", err)
		_, err = c.Merge(t, &adminv1.MergeShardRequest{Shard: 2})
		survives("a merge", err)

		links := func(set func(a, b int)) {
			for a := range c.Servers {
				for b := range a {
					set(a, b)
				}
				set(a, nodetest.Outside)
			}
		}
		links(c.Network.CutBoth)
		time.Sleep(20 * time.Second)
		links(c.Network.HealBoth)
		survives("a partition of everything", nil)

		for _, s := range c.Servers {
			s.Crash(0, rand.New(rand.NewPCG(1, 1)))
		}
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			err = errors.Join(err, s.Start())
		}
		survives("a restart of all nodes", err)

		if _, err := c.Client(t, 0).Put(t.Context(), unrenewedPut("dead")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(client.MinEphemeralTTL + time.Second)
		if _, err := owner.Get(t.Context(), "dead"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a key without keep-alives: %v", err)
		}
	})
}

func TestEphemeralKeysAreRemovedFromAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk *quotafs.FS
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1,
			Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
			WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
				var err error
				if disk, err = quotafs.New(fs, "/data", nodetest.SmallDisk); err != nil {
					t.Error(err)
				}
				return disk
			},
		})
		owner, node := newLeaseUser(t, c), c.Client(t, 0)
		closed, err := owner.Register(t.Context(), "closed", nil, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := node.Put(t.Context(), unrenewedPut("dead")); err != nil {
			t.Fatal(err)
		}
		disk.FillUp(nodetest.LowSpace - 1<<20)
		nodetest.Await(t, "puts are refused", func() bool { // each accepted one restarts the TTL
			_, err := node.Put(t.Context(), unrenewedPut("dead"))
			return err != nil
		})
		if err := closed.Close(t.Context()); err != nil {
			t.Error(err)
		}
		nodetest.Await(t, "both keys are gone", func() bool {
			n, err := owner.Count(t.Context(), client.Prefix(""))
			return n == 0 && err == nil
		})
	})
}

func TestALockedEphemeralKeyExpiresAfterItsTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		points := &failpoint.Set{}
		c := nodetest.Start(t, nodetest.Options{
			Logger: nodetest.Logger(), Nodes: 1, Shards: 2, Configure: nodetest.WithAdmin, Failpoints: func(int) *failpoint.Set { return points },
		})
		user := newLeaseUser(t, c)
		counts := func() string {
			series, _ := c.Scrape(t, 0)
			return fmt.Sprint(series["ringfort_ephemeral_keys"], " left, ", series["ringfort_ephemeral_expired_total"], " expired")
		}
		for _, key := range []string{"{foo}locked", "{foo}free"} {
			if _, err := c.Client(t, 0).Put(t.Context(), unrenewedPut(key)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(client.MinEphemeralTTL - 200*time.Millisecond)
		prepared, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
		points.Hook(func(n failpoint.Name) {
			if n == failpoint.TxnPrepared {
				close(prepared)
				<-resume
			}
		})
		go func() {
			_, err := user.Txn().Then(client.OpPut("bar", nil), client.OpPut("{foo}locked", nil, client.KeepTTL())).
				Else(client.OpDelete("bar")). // makes both shards take locks
				Commit(t.Context(), client.CrossSlot())
			done <- err
		}()
		<-prepared
		time.Sleep(600 * time.Millisecond)
		if got := counts(); got != "1 left, 1 expired" {
			t.Errorf("while one key is locked: %s", got)
		}
		close(resume)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the unlocked key has expired", func() bool { return counts() == "0 left, 2 expired" })
		if _, err := user.Get(t.Context(), "{foo}locked"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("after its expiry: %v", err)
		}
	})
}

func TestEK5_OwnersBelongToTheirUser(t *testing.T) {
	hosts := nodetest.Hosts
	dir := testcert.Dir(t, hosts, []string{"root", "both"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, hosts, nil)
		table, _ := nodetest.SampleAccess(t)
		c.SetAccess(t, dir, table)
		leader := c.Leader(2).Index
		root := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, leader, false)
		both := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "both"}).Conn(c, leader, false)
		put := unrenewedPut("k")
		if _, err := kvv1.NewKVClient(root).Put(t.Context(), put); err != nil {
			t.Fatal(err)
		}
		want := func(as kvv1.EphemeralClient, onBehalfOf string, keys uint64, kind kverr.Kind) {
			t.Helper()
			response, err := as.KeepAlive(t.Context(), &kvv1.KeepAliveRequest{Owner: put.Owner, User: onBehalfOf})
			if response.GetKeys() != keys || kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != kind {
				t.Errorf("renewed %d keys (%v), want %d (%v)", response.GetKeys(), err, keys, kind)
			}
		}
		want(kvv1.NewEphemeralClient(root), "", 1, kverr.None)
		want(kvv1.NewEphemeralClient(both), "", 0, kverr.None)
		want(kvv1.NewEphemeralClient(both), "root", 0, kverr.Denied)
		table.GetUsers()[2].Disabled = true
		c.SetAccess(t, dir, table)
		want(kvv1.NewEphemeralClient(both), "", 0, kverr.Denied)
	})
}
