package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// homeWithOwnQuorum returns a home shard, a shard with higher slots, and two nodes whose loss costs
// only the home its quorum. The first of them leads the home.
func homeWithOwnQuorum(t *testing.T, c *nodetest.Cluster) (home, other shardmap.Record, victims []*nodetest.Server) {
	t.Helper()
	records := c.Servers[0].Node().Map().Records()
	for _, home := range records {
		for _, other := range records {
			if other.Shard == shardmap.SystemShard || home.Arc.From >= other.Arc.From {
				continue
			}
			leader := c.Leader(home.Shard)
			ofHome, _ := c.Holders(home.Shard)
			ofOther, _ := c.Holders(other.Shard)
			for _, s := range ofHome {
				if s != leader && !(slices.Contains(ofOther, s) && slices.Contains(ofOther, leader)) {
					return home, other, []*nodetest.Server{leader, s}
				}
			}
		}
	}
	t.Fatal("all data shards are on the same nodes")
	return
}

func keyOfShard(rec shardmap.Record) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); rec.Arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

func TestALockShowsTheShardThatItWaitsFor(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for step, wantValue := range map[failpoint.Name]string{failpoint.TxnPrepared: "old", failpoint.TxnCommitted: "new"} {
		t.Run(string(step), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testLockStatus(t, step, wantValue) })
		})
	}
}

// testLockStatus takes the home's quorum away after a step of a transaction, and gives it back.
func testLockStatus(t *testing.T, step failpoint.Name, wantValue string) {
	points := &failpoint.Set{}
	c := nodetest.Start(t, nodetest.Options{
		Logger: nodetest.Logger(), Nodes: 5, Shards: 3, Configure: nodetest.WithAdmin, Failpoints: func(int) *failpoint.Set { return points },
	})
	user := newLeaseUser(t, c)
	write := func(value string, keys ...string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if len(keys) == 1 {
			_, err := user.Put(ctx, keys[0], []byte(value))
			return err
		}
		_, err := putBoth(user.Txn(), keys[0], keys[1], value).Commit(ctx, client.CrossSlot())
		return err
	}
	metric := func(name string) (sum float64) {
		for _, s := range c.Servers {
			if s.Up() {
				series, _ := c.Scrape(t, s.Index)
				sum += series[name]
			}
		}
		return sum
	}
	home, other, victims := homeWithOwnQuorum(t, c)
	homeKey, otherKey := keyOfShard(home), keyOfShard(other)
	if err := write("old", homeKey, otherKey); err != nil || metric("ringfort_txn_commits_total") != 1 {
		t.Fatalf("the first transaction: %v, counted %v times", err, metric("ringfort_txn_commits_total"))
	}

	points.Hook(func(n failpoint.Name) {
		if n == step {
			// The leader goes last, or the other two could elect a successor in between.
			for _, s := range slices.Backward(victims) {
				s.CutPowerNow(0, nil)
			}
		}
	})
	if err := write("new", homeKey, otherKey); err == nil {
		t.Fatal("the transaction was answered without its coordinator")
	}
	points.Hook(nil)
	for _, s := range victims {
		s.Crash(0, nil)
	}
	survivor := c.Client(t, slices.IndexFunc(c.Servers, (*nodetest.Server).Up))
	var report *health.Report
	var stuck int
	look := func() {
		report = health.Diagnose(survivor.Status(), time.Now())
		stuck = slices.IndexFunc(report.Problems, func(p health.Problem) bool { return p.Code == health.LocksStuck })
	}
	nodetest.Await(t, "the lock is reported", func() bool { look(); return stuck >= 0 })
	homeName := fmt.Sprint("shard ", home.Shard)
	if p := report.Problems[stuck]; !slices.Equal(p.Shards, []uint64{uint64(other.Shard)}) ||
		!strings.HasSuffix(p.What, "waits for "+homeName) || !strings.Contains(p.Hint, "quorum of "+homeName) {
		t.Errorf("the problem is %+v; want shard %d waiting for %s", p, other.Shard, homeName)
	}
	if l := report.Shard(uint64(other.Shard)).Locks; l.Keys != 1 || l.Transactions != 0 || l.WaitsFor != uint64(home.Shard) {
		t.Errorf("the locks are %+v", l)
	}
	if err := write("blocked", otherKey); err == nil || errors.Is(err, client.ErrInDoubt) || !strings.Contains(err.Error(), homeName) {
		t.Errorf("a put of the locked key: %v; want a refusal that names %s", err, homeName)
	}
	if keys := metric("ringfort_txn_locked_keys"); keys != 1 {
		t.Errorf("the metrics count %v locked keys, want 1", keys)
	}
	for _, name := range []string{"oldest_lock_age_seconds", "lock_waits_total", "lock_timeouts_total"} {
		if metric("ringfort_txn_"+name) <= 0 {
			t.Errorf("%s is 0", name)
		}
	}

	nodetest.StartNodes(t, victims...)
	nodetest.Await(t, "the cluster is healthy and has no locks", func() bool {
		look()
		return report.Healthy && !slices.ContainsFunc(report.Shards, func(s health.Shard) bool { return s.Locks != nil })
	})
	survivor.WantValue(homeKey, wantValue)
	survivor.WantValue(otherKey, wantValue)
	if err := write("free", otherKey); err != nil {
		t.Errorf("a put after the recovery: %v", err)
	}
	for _, name := range []string{"locked_keys", "open", "oldest_lock_age_seconds"} {
		if v := metric("ringfort_txn_" + name); v != 0 {
			t.Errorf("%s is still %v", name, v)
		}
	}
	if metric("ringfort_txn_recovered_total") == 0 {
		t.Error("the recovery was not counted")
	}
}
