package clients

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/nodetest"
)

// bulkKeys returns keys of 50 bytes under "a/".
func bulkKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("a/%048d", i)
	}
	return keys
}

// putAll creates all keys or none.
func putAll(u *leaseUser, keys []string, value string, opts ...client.WriteOption) (client.TxnResult, error) {
	txn := u.Txn()
	for _, key := range keys {
		txn.If(client.KeyAbsent(key)).Then(client.OpPut(key, []byte(value), client.WithTTL(time.Hour)))
	}
	ctx, cancel := context.WithTimeout(u.t.Context(), time.Minute)
	defer cancel()
	return txn.Commit(ctx, append(opts, client.CrossSlot())...)
}

func TestALargeTransactionSurvivesASplitAFailoverAndRestarts(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		u, keys, value := newLeaseUser(t, c), bulkKeys(10_000), strings.Repeat("v", 256)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var running sync.WaitGroup
		running.Go(func() {
			seen := make(map[string]bool)
			for ch, err := range u.Watch(ctx, client.Prefix("a/")) {
				for _, e := range ch.Events {
					seen[e.Key] = true
				}
				if err != nil {
					t.Errorf("the watch ended after %d keys: %v", len(seen), err)
				}
				if len(seen) == len(keys) {
					return
				}
			}
		})
		time.Sleep(time.Second) // the watch has started
		for _, s := range c.Servers {
			if err := s.Node().Parts().KV.Coordinator().PauseCommits(ctx, [16]byte{}, 3*time.Second); err != nil {
				t.Fatal(err)
			}
		}
		id := client.WithRequestID(u.NewRequestID())
		commit := func() {
			if r, err := putAll(u, keys, value, id); err != nil || !r.Succeeded || len(r.Results) != len(keys) {
				t.Errorf("succeeded %t with %d results: %v", r.Succeeded, len(r.Results), err)
			}
		}
		running.Go(commit)
		nodetest.Await(t, "the locks in the home shard", func() bool {
			g, _ := c.Leader(2).Node().Store().Group(2)
			return g.Locks().Stats().Keys > txnsize.SmallParts
		})
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil {
			t.Error(err)
		}
		coordinator := c.Leader(2)
		coordinator.Crash(0, nil)
		running.Wait()
		if err := coordinator.Start(); err != nil {
			t.Fatal(err)
		}
		for _, s := range c.Servers {
			nodetest.Restart(t, s)
		}
		commit() // the stored result answers it; a second run would find the keys present

		results, err := u.GetAtomic(ctx, keys)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range results {
			if string(r.Item.Value) != value {
				t.Fatalf("%s is %q", r.Item.Key, r.Item.Value)
			}
		}
	})
}

func TestALargeUpdateCommitsAmongSmallOnesAndRevokesLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2, Latency: 5 * time.Millisecond})
		u, keys, value := newLeaseUser(t, c), bulkKeys(10_000), strings.Repeat("v", 256)
		holder := newLeaseUser(t, c, client.WithCache(64<<20), client.WithLeases("a/"))
		holder.hold(keys[0], "")
		_, _ = holder.GetMany(t.Context(), keys) // they are all absent
		last := keys[len(keys)-1]
		holder.hold(last, "")

		ctx, cancel := context.WithCancel(t.Context())
		var small sync.WaitGroup
		defer small.Wait()
		defer cancel()
		for i := range 8 {
			small.Go(func() {
				in := func(upper bool) client.Op { return client.OpPut(fmt.Sprintf("{%s}%d", leasedKeyIn(upper), i), nil) }
				for time.Sleep(time.Duration(i) * 7 * time.Millisecond); ctx.Err() == nil; {
					_, _ = u.Txn().Then(in(false), in(true)).Commit(ctx, client.CrossSlot()) // only load
				}
			})
		}
		if err := u.Update(ctx, func(tx *client.Tx) error {
			_, err := tx.GetMany(keys...)
			for _, key := range keys {
				tx.Put(key, []byte(value))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		holder.read(last, value)
	})
}
