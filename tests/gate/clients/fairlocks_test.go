package clients

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// busyCluster has three shards, and links that take virtual time so that transactions overlap.
func busyCluster(t *testing.T) *nodetest.Cluster {
	return nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 3, Latency: 5 * time.Millisecond})
}

// keyAt returns a key in the first, second or third shard.
func keyAt(c *nodetest.Cluster, shard int, name any) string {
	return fmt.Sprintf("{%s}%v", c.KeyOf(homeShard+shardmap.ShardID(shard%3)), name)
}

// keepBusy has n workers repeat a call until stop, which returns how many calls have succeeded.
func keepBusy(n int, call func(worker int) error) (stop func() int64) {
	var running sync.WaitGroup
	var stopped atomic.Bool
	var succeeded atomic.Int64
	for i := range n {
		running.Go(func() {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			for !stopped.Load() {
				if call(i) == nil {
					succeeded.Add(1)
				}
			}
		})
	}
	return func() int64 {
		stopped.Store(true)
		running.Wait()
		return succeeded.Load()
	}
}

// keepComparing runs transactions that compare a key in one shard, and write in one or both of the others.
func keepComparing(c *nodetest.Cluster, u *leaseUser, shard int, guard func(worker int) client.Compare) (stop func() int64) {
	return keepBusy(24, func(i int) error {
		txn := u.Txn().If(guard(i)).Then(client.OpPut(keyAt(c, shard+1+i%2, i), nil))
		if i%3 == 0 {
			txn.Then(client.OpPut(keyAt(c, shard+2-i%2, i), nil))
		}
		_, err := txn.Commit(u.t.Context(), client.CrossSlot())
		return err
	})
}

func TestTX9_FencedWritesShareALockAndLetItBeRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 2 * time.Second
		c := busyCluster(t)
		u := newLeaseUser(t, c)
		stop := keepComparing(c, u, 1, func(i int) client.Compare { return client.KeyAbsent(keyAt(c, 1, -i-1)) })
		time.Sleep(ttl)
		unrelated := stop()
		for shard := range 3 {
			held, err := lock.Lock(t.Context(), u.Client, keyAt(c, shard, "lock"), lock.WithTTL(ttl))
			if err != nil {
				t.Fatal(err)
			}
			stop := keepComparing(c, u, shard, func(int) client.Compare { return held.Guard() })
			time.Sleep(ttl)
			if fenced := stop(); fenced < unrelated/2 {
				t.Errorf("shard %d: %d fenced writes, and %d unrelated ones in the same time", shard, fenced, unrelated)
			}
			if err := errors.Join(held.Err(), held.Unlock(t.Context())); err != nil {
				t.Errorf("shard %d: %v", shard, err)
			}
		}
	})
}

func TestTX9_ComparingAKeyDoesNotKeepItAlive(t *testing.T) {
	const ttl = 2 * time.Second
	for name, expiry := range map[string]*kvv1.PutRequest{
		"ephemeral": {Expiry: kvv1.Expiry_EXPIRY_WITH_OWNER, Owner: []byte("0123456789abcdef")},
		"ttl":       {Expiry: kvv1.Expiry_EXPIRY_AFTER},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := busyCluster(t)
				u, key := newLeaseUser(t, c), keyAt(c, 0, "worker")
				expiry.Key, expiry.TtlUs = []byte(key), uint64(ttl.Microseconds())
				if _, err := c.Client(t, 0).Put(t.Context(), expiry); err != nil {
					t.Fatal(err)
				}
				time.Sleep(ttl * 3 / 4)
				defer keepComparing(c, u, 0, func(int) client.Compare { return client.KeyPresent(key) })()
				time.Sleep(ttl/4 + time.Second)
				if _, err := u.Get(t.Context(), key, client.Any()); !errors.Is(err, client.ErrNotFound) {
					t.Errorf("a second after its TTL, reading the key returns %v", err)
				}
			})
		})
	}
}

// Each put leaves an entry in the expiration index, and a sweep reads only the first 512 of a slot.
func TestTX9_OldDeadlinesOfASharedKeyDoNotDelayOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := busyCluster(t)
		u, busy, other := newLeaseUser(t, c), keyAt(c, 0, "busy"), keyAt(c, 0, "other")
		put := func(key string, ttl time.Duration) {
			if _, err := u.Put(t.Context(), key, nil, client.WithTTL(ttl)); err != nil {
				t.Error(err)
			}
		}
		var puts sync.WaitGroup
		for i := range time.Duration(600) {
			puts.Go(func() { put(busy, time.Second+i*time.Microsecond) })
		}
		puts.Wait()
		put(busy, time.Hour)
		put(other, time.Second)
		defer keepComparing(c, u, 0, func(int) client.Compare { return client.KeyPresent(busy) })()
		time.Sleep(2 * time.Second)
		if _, err := u.Get(t.Context(), other, client.Any()); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a second after its TTL, reading the other key returns %v", err)
		}
	})
}

func TestTX10_AnUpdateGetsItsTurnAmongPlainWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := busyCluster(t)
		u := newLeaseUser(t, c)
		for _, row := range []struct {
			reads  []int
			writes int
		}{{[]int{1}, 1}, {[]int{0}, 1}, {[]int{2}, 1}, {[]int{0, 1, 2}, 1}} {
			var counters []string
			for _, shard := range row.reads {
				counters = append(counters, keyAt(c, shard, "counter"))
			}
			stop := keepBusy(6, func(i int) error {
				_, err := u.Add(t.Context(), counters[i%len(counters)], 1)
				return err
			})
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			runs := 0
			err := u.Update(ctx, func(tx *client.Tx) error {
				runs++
				_, err := tx.GetMany(counters...)
				time.Sleep(50 * time.Millisecond)
				tx.Put(keyAt(c, row.writes, runs), nil) // a key that it has not reserved
				return err
			})
			cancel()
			stop()
			if err != nil || runs == 1 || runs > 8 {
				t.Errorf("%+v: %v after %d runs", row, err, runs)
			}
		}
	})
}
