package clients

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestRG5_ATransactionWithManySmallScansCommitsBesideWrites(t *testing.T) {
	const records = 2000
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 6, Latency: 500 * time.Microsecond, WrapDisk: nodetest.BenchmarkDisk})
		app, other := openApplication(t, c), openApplication(t, c)
		attribute := func(i int) string { return account(i) + "/name" }
		app.fill(records, attribute, "")
		var writer sync.WaitGroup
		defer writer.Wait()
		done := make(chan struct{})
		defer close(done)
		writer.Go(func() {
			for rng, tick := nodetest.Rand(1), time.Tick(500*time.Millisecond); ; {
				select {
				case <-tick:
					other.put(attribute(rng.IntN(records)), "new")
				case <-done:
					return
				}
			}
		})
		var e client.Explanation
		err := app.Update(t.Context(), func(tx *client.Tx) error {
			for i := range records {
				if _, err := tx.DeleteRange(client.Prefix(account(i) + "/")); err != nil {
					return err
				}
			}
			return nil
		}, client.Explain(&e))
		t.Logf("%d runs have taken %v", e.Runs, e.Total)
		if err != nil || e.Runs < 2 {
			t.Errorf("after %d runs: %v", e.Runs, err)
		}
	})
}

// The session expires just before the second run, and before its shard has removed it.
func TestRG6_AViewOnSnapshotsGetsNoExpiredKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		for i := range 5 {
			session, ttl := fmt.Sprint("session/", i), time.Second+time.Duration(i)*37*time.Millisecond
			if _, err := app.Put(t.Context(), session, nil, client.WithTTL(ttl)); err != nil {
				t.Fatal(err)
			}
			runs := 0
			err := app.View(t.Context(), func(tx *client.Tx) error {
				runs++
				countIn(tx)
				_, err := tx.Get(session)
				if runs == 1 {
					app.put("d/a", "")
					time.Sleep(ttl + time.Millisecond)
					countIn(tx) // which ends the run
				}
				return err
			})
			if !errors.Is(err, client.ErrNotFound) {
				t.Errorf("run %d has got %s after its expiration: %v", runs, session, err)
			}
		}
	})
}

func TestRG5_AViewOfKeysThatKeepExpiringFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 3, WrapDisk: nodetest.BenchmarkDisk}))
		for _, opts := range [][]client.ReadOption{nil, {client.ConsistentReads()}} {
			var keys []string
			for i := range 300 {
				keys = append(keys, account(i))
				if _, err := app.Put(t.Context(), keys[i], nil, client.WithTTL(time.Duration(i+1)*7*time.Millisecond)); err != nil {
					t.Fatal(err)
				}
			}
			runs := 0
			err := app.View(t.Context(), func(tx *client.Tx) error {
				runs++
				countIn(tx)
				time.Sleep(143 * time.Millisecond)
				_, err := tx.GetMany(keys...)
				time.Sleep(37 * time.Millisecond)
				return err
			}, opts...)
			if err != nil || runs > 3 {
				t.Errorf("after %d runs: %v", runs, err)
			}
		}
	})
}
