package userlimits

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/lockqueue"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	cacheLimit = 100_000
	entryBytes = 500
	// overflow is the number of entries that make ten times the limit.
	overflow = 10 * cacheLimit / entryBytes
)

var (
	entryText = strings.Repeat("x", entryBytes)
	forAnHour = client.WithTTL(time.Hour)
)

func (c *cluster) put(kv *client.Client, key string, options ...client.WriteOption) {
	c.t.Helper()
	if _, err := kv.Put(c.t.Context(), key, []byte(entryText), options...); err != nil {
		c.t.Error(err)
	}
}

func (c *cluster) exists(kv *client.Client, key string) bool {
	c.t.Helper()
	_, err := kv.Get(c.t.Context(), key)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		c.t.Fatal(err)
	}
	return err == nil
}

func (c *cluster) used(kv *client.Client, prefix string) uint64 {
	bytes, _ := c.sizes(kv, prefix, "", false)
	return bytes[""]
}

func (c *cluster) diagnosis() *health.Report {
	status, err := adminv1.NewAdminClient(c.ConnAs("ops", 0)).ClusterStatus(c.t.Context(), &adminv1.ClusterStatusRequest{})
	c.must(err)
	return health.Diagnose(status, time.Now())
}

// inParallel calls do for each number below n, from many goroutines.
func inParallel(n int, do func(i int)) {
	var next atomic.Int64
	var writers sync.WaitGroup
	for range 64 {
		writers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	writers.Wait()
}

// watchUsage follows the keys of a/, which all have an entry as their content. The result ends the watch.
func (c *cluster) watchUsage(kv *client.Client) func() (peak, last, deletes int) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var peak, used, deletes int
	var watching sync.WaitGroup
	watching.Go(func() {
		sizes := make(map[string]int)
		for changes := range kv.Watch(ctx, client.Prefix("a/"), client.FromNow(), client.AnyType()) {
			for _, e := range changes.Events {
				used -= sizes[e.Key]
				sizes[e.Key] = len(e.Key) + entryBytes
				if e.Type == client.EventDelete {
					sizes[e.Key] = 0
					deletes++
				}
				used += sizes[e.Key]
				peak = max(peak, used)
			}
		}
	})
	time.Sleep(time.Second)
	return func() (int, int, int) {
		time.Sleep(2 * time.Second)
		cancel()
		watching.Wait()
		return peak, used, deletes
	}
}

func TestQU9_TenTimesAnEvictingQuotaStayWithinATenthAboveIt(t *testing.T) {
	pipelines := func(c *cluster, format string) {
		redis := c.redisReplies()
		var commands []string
		for i := range overflow {
			commands = append(commands, strings.Split(fmt.Sprintf(format, i, entryText), ";")...)
		}
		for _, reply := range redis(commands...) {
			if reply.Code() != "" {
				c.t.Fatal(reply)
			}
		}
	}
	for name, write := range map[string]func(*cluster, *client.Client){
		"puts": func(c *cluster, kv *client.Client) {
			inParallel(overflow, func(i int) { c.put(kv, fmt.Sprint("a/", i), forAnHour) })
		},
		"one slot": func(c *cluster, kv *client.Client) {
			inParallel(overflow, func(i int) { c.put(kv, fmt.Sprint("a/{t}", i), forAnHour) })
		},
		"transactions": func(c *cluster, kv *client.Client) {
			inParallel(overflow/2, func(i int) {
				put := func(name string) client.Op { return client.OpPut(fmt.Sprint(name, i), []byte(entryText), forAnHour) }
				if _, err := kv.Txn().Then(put("a/x"), put("a/y")).Commit(c.t.Context(), client.CrossSlot()); err != nil {
					c.t.Error(err)
				}
			})
		},
		"a pipeline": func(c *cluster, _ *client.Client) { pipelines(c, "SET a/%d %s EX 3600") },
		"hashes":     func(c *cluster, _ *client.Client) { pipelines(c, "HSET a/%[1]d f %[2]s;EXPIRE a/%[1]d 3600") },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 3, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
				kv := c.client("app")
				for i, s := range c.Servers {
					c.LeadBy(t, shardmap.ShardID(2+i), s)
				}
				c.put(kv, "b/outside", client.WithTTL(time.Minute))
				c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
				end := c.watchUsage(kv)
				began := time.Now()
				write(c, kv)
				took := time.Since(began)
				peak, last, deletes := end()
				t.Logf("after %v: at most %d bytes, and %d in the end", took, peak, last)
				if peak > cacheLimit*11/10 || last < cacheLimit*3/4 || last > cacheLimit*9/10 {
					t.Errorf("the usage has reached %d, and is %d", peak, last)
				}
				if !c.exists(kv, "b/outside") {
					t.Error("a key outside the prefix is gone")
				}
				report := c.diagnosis()
				if len(report.Warnings) > 0 || report.Eviction == nil || *report.Eviction != (health.Eviction{Quotas: 1, Keys: uint64(deletes)}) {
					t.Errorf("after %d deletes, the status has %v and %v", deletes, report.Warnings, report.Eviction)
				}
			})
		})
	}
}

func TestAFullReadThroughCacheKeepsStoringLoadsAndMarks(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		kv, ctx := c.client("app"), t.Context()
		const limit = 8 * cacheLimit
		c.must(c.SetEvictingQuota(ctx, 0, "a/", limit))
		cache, err := readthrough.New(kv, readthrough.Config[string]{
			Prefix: "a/", TTL: time.Hour,
			Load: func(context.Context, string) (string, error) { return strings.Repeat(entryText, 8), nil },
		})
		c.must(err)
		defer cache.Close()
		inParallel(overflow, func(i int) {
			key := fmt.Sprint(i)
			_, first := cache.Get(ctx, key)
			_, second := cache.Get(ctx, key)
			var changed error
			if i%20 == 0 {
				changed = cache.Change(ctx, []string{key}, func(context.Context) error { return nil })
			}
			if err := errors.Join(first, second, changed); err != nil {
				t.Error(err)
			}
		})
		if stats, used := cache.Stats(), c.used(kv, "a/"); stats.Loads != overflow || used > limit*11/10 {
			t.Errorf("%d bytes are used after %+v", used, stats)
		}
	})
}

func TestRG4_AConsistentCountStartsWhileWritersWaitForEviction(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3, Latency: 5 * time.Millisecond}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit/5)) // each write takes all of a credit
		var counted atomic.Bool
		var writing sync.WaitGroup
		writing.Go(func() {
			inParallel(100*overflow, func(i int) {
				if !counted.Load() {
					c.put(kv, fmt.Sprint("a/", i), forAnHour)
				}
			})
		})
		for range 3 {
			time.Sleep(2 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := kv.Count(ctx, client.Prefix("a/"))
			cancel()
			if err != nil {
				t.Error(err)
			}
		}
		counted.Store(true)
		writing.Wait()
	})
}

func TestEvictionBeginsNearTheLimitWithTheKeysThatExpireSoonest(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 4}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
		const keys = 170
		for i := range keys {
			rank := i * 7 % keys
			c.put(kv, fmt.Sprint("a/", rank), client.WithTTL(time.Minute)) // this leaves a stale entry in the index
			c.put(kv, fmt.Sprint("a/", rank), client.WithTTL(time.Hour+time.Duration(rank)*time.Minute))
		}
		time.Sleep(quotaDelay)
		if n, err := kv.Count(t.Context(), client.Prefix("a/")); n != keys {
			t.Fatalf("%d keys are left below 90 %% of the limit: %v", n, err)
		}
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit/2))
		time.Sleep(quotaDelay)
		for rank := range keys {
			if exists := c.exists(kv, fmt.Sprint("a/", rank)); exists && rank < 80 || !exists && rank > 82 {
				t.Errorf("the key of rank %d exists: %v", rank, exists)
			}
		}
	})
}

// The quota covers the whole database, and is too small for anything, so all that may go does.
func TestQU8_LocksClaimsMarksAndKeysWithoutATTLAreNeverEvicted(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		kv, ctx := c.client("app"), t.Context()
		held, err := lock.Lock(ctx, kv, "lock", lock.WithTTL(time.Hour), lock.WithValue(entryText))
		c.must(err)
		owned, err := kv.Register(ctx, "ephemeral", nil, time.Minute)
		c.must(err)
		loaded := make(chan struct{})
		cache, err := readthrough.New(kv, readthrough.Config[string]{
			Prefix: "cache/", TTL: time.Hour, LoadTimeout: time.Minute,
			Load: func(context.Context, string) (string, error) {
				<-loaded
				return "v", nil
			},
		})
		c.must(err)
		var loading sync.WaitGroup
		loading.Go(func() { _, _ = cache.Get(ctx, "claimed") })
		c.put(kv, "permanent")
		c.put(kv, "rewritten", forAnHour)
		c.put(kv, "rewritten")
		c.put(kv, "entry", forAnHour)
		flag := lockqueue.Prefix("lock") + "waiting"
		c.put(kv, flag, forAnHour)
		loading.Go(func() {
			_ = cache.Change(ctx, []string{"changed"}, func(context.Context) error {
				<-loaded
				return nil
			})
		})
		redis := c.redisReplies()
		redis("RPUSH list 1", "RPUSH expiring"+strings.Repeat(" element", 2000), "EXPIRE expiring 3600", "SELECT 3", "SET entry v EX 60", "SELECT 0")
		synctest.Wait()

		c.must(c.SetEvictingQuota(ctx, 0, "", 10))
		time.Sleep(time.Second) // the claim lasts longer than this without a renewal
		for _, key := range []string{"lock", "ephemeral", "cache/claimed", "cache/changed", "permanent", "rewritten", flag} {
			if !c.exists(kv, key) {
				t.Errorf("%s was evicted", key)
			}
		}
		if marks, err := kv.Count(ctx, client.Prefix("cache/.change/")); marks != 1 {
			t.Errorf("%d marks are left: %v", marks, err)
		}
		r := redis("EXISTS list", "EXISTS entry expiring", "INFO", "SELECT 3", "EXISTS entry", "INFO memory")
		if r[0].Int != 1 || r[1].Int != 0 || r[4].Int != 1 {
			t.Errorf("the wrong keys were evicted: %v, %v, %v", r[0], r[1], r[4])
		}
		for line, info := range map[string]string{"evicted_keys:2\r": r[2].Text, "policy:volatile-ttl": r[2].Text, "policy:noeviction": r[5].Text} {
			if !strings.Contains(info, line) {
				t.Errorf("INFO lacks %q", line)
			}
		}
		close(loaded)
		loading.Wait()
		cache.Close()
		c.must(errors.Join(held.Unlock(ctx), owned.Close(ctx)))
	})
}

// The commits are slow, so the leader chooses keys whose changes are already in its log.
func TestQU8_AKeyThatChangesAfterItWasChosenSurvives(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: 20 * time.Millisecond}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		const keys = 400
		inParallel(keys, func(i int) { c.put(kv, fmt.Sprint("a/", i), client.WithTTL(time.Hour+time.Duration(i)*time.Minute)) })
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
		var persisted [keys]bool
		var writers sync.WaitGroup
		for i := range keys {
			writers.Go(func() {
				_, err := kv.Persist(t.Context(), fmt.Sprint("a/", i))
				persisted[i] = err == nil
			})
			time.Sleep(5 * time.Millisecond)
		}
		writers.Wait()
		time.Sleep(quotaDelay)
		var evicted atomic.Int64
		inParallel(keys, func(i int) {
			if _, err := kv.Get(t.Context(), fmt.Sprint("a/", i)); err != nil {
				evicted.Add(1)
				if persisted[i] {
					t.Errorf("key %d has no TTL: %v", i, err)
				}
			}
		})
		if n := evicted.Load(); n == 0 || n == keys {
			t.Errorf("%d keys were evicted, so there was no race", n)
		}
	})
}

func TestQU9_AnEvictingQuotaRefusesOnlyWhileItHasNothingToEvict(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		c.LeadBy(t, 2, c.Servers[0])
		c.LeadBy(t, 3, c.Servers[1])
		const keys = 220
		inParallel(keys, func(i int) { c.put(kv, fmt.Sprint("a/", i)) })
		for limit, code := range map[uint64]health.Code{cacheLimit * 115 / 100: health.QuotaNearlyFull, cacheLimit: health.QuotaExceeded} {
			c.must(c.SetEvictingQuota(t.Context(), 0, "a/", limit))
			time.Sleep(quotaDelay)
			if w := c.diagnosis().Warnings; len(w) != 1 || w[0].Code != code || !strings.Contains(w[0].Hint, "no TTL") {
				t.Errorf("the warnings are %v, want %v", w, code)
			}
		}
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
		time.Sleep(quotaDelay)
		_, err := kv.Put(t.Context(), "a/k", nil, forAnHour)
		c.wantQuotaError("without keys to evict", err)

		inParallel(keys, func(i int) { // only one of the two leaders gets keys that it can evict
			if key := fmt.Sprint("a/", i); shardmap.SlotOf([]byte(key)) < shardmap.Slots/2 {
				_, _ = kv.Expire(t.Context(), key, time.Hour)
			}
		})
		time.Sleep(quotaDelay)
		inParallel(keys, func(i int) { c.put(kv, fmt.Sprint("a/new", i), forAnHour) })
		time.Sleep(quotaDelay)
		if w, used := c.diagnosis().Warnings, c.used(kv, "a/"); len(w) > 0 || used > cacheLimit*9/10 {
			t.Errorf("%d bytes are used, and the warnings are %v", used, w)
		}
	})
}

func TestAnEvictionRevokesCacheLeases(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		kv, cached := c.client("app"), c.client("app", client.WithCache(1<<20), client.WithLeases("a/"))
		const keys = 100
		inParallel(keys, func(i int) { c.put(kv, fmt.Sprint("a/", i), forAnHour) })
		for range 4 {
			inParallel(keys, func(i int) { c.exists(cached, fmt.Sprint("a/", i)) })
			time.Sleep(200 * time.Millisecond)
		}
		if cached.Stats().CacheHits < keys {
			t.Fatalf("the keys are not leased: %+v", cached.Stats())
		}
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit/4))
		for range 20 {
			time.Sleep(200 * time.Millisecond)
			inParallel(keys, func(i int) {
				key := fmt.Sprint("a/", i)
				if gone := !c.exists(kv, key); c.exists(cached, key) && gone {
					t.Errorf("%s is still read from memory", key)
				}
			})
		}
		if used := c.used(kv, "a/"); used > cacheLimit/4 {
			t.Errorf("leases keep %d bytes from being evicted", used)
		}
	})
}

func TestEvictionContinuesThroughSplitsRestartsAndNestedQuotas(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		kv := c.client(nodetest.Root)
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/inner/", cacheLimit/5))
		for n, disturb := range []func(){
			func() {},
			func() {
				_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
				c.must(err)
			},
			func() { c.LeadBy(t, 2, c.Servers[(c.Leader(2).Index+1)%3]) },
			func() { nodetest.Restart(t, c.Leader(3)) },
		} {
			var writing sync.WaitGroup
			writing.Go(func() {
				inParallel(400, func(i int) { c.put(kv, fmt.Sprintf("a/%s/%d-%d", []string{"inner", "outer"}[i%2], n, i), forAnHour) })
			})
			disturb()
			writing.Wait()
			time.Sleep(quotaDelay)
			outer, inner := c.used(kv, "a/"), c.used(kv, "a/inner/")
			if outer > cacheLimit || outer < cacheLimit/2 || inner > cacheLimit/5 {
				t.Fatalf("step %d: the quotas use %d and %d bytes", n, outer, inner)
			}
		}
	})
}

func TestAnEvictingQuotaNeedsAFinishedUpgrade(t *testing.T) {
	older := func(int) int { return feature.EvictingQuotas.Level - 1 }
	withCluster(t, nodetest.Options{Nodes: 1, NewestLevel: older}, func(t *testing.T, c *cluster) {
		if err := c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit); !errors.Is(err, kverr.Conflict) {
			t.Errorf("got %v, want a conflict", err)
		}
		c.must(c.SetQuota(t.Context(), 0, "a/", cacheLimit))
	})
}
