package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/workload"
)

// While the other disks are intact, a rollback neither repeats nor undoes any part of a transaction.
func TestTransactionsDuringARollbackStaySerializable(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		if err := runPlan(t, newRollbackPlan(seed)).committed(); err != nil {
			t.Error(err)
		}
	})
}

// A rollback that loses writes may tear transactions. Shards then get steps of transactions that they
// have forgotten, which must not stop a node, make running replicas differ or leave keys locked.
func TestTransactionsDuringARollbackThatLosesWrites(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	eachSeed(t, func(t *testing.T, seed uint64) {
		r := newRollback(t, seed)
		for _, srv := range r.cluster.Servers {
			srv.SlowLog(10 * time.Millisecond) // so that transactions are open most of the time
		}
		s := &scenario{cluster: r.cluster, plan: Plan{Seed: seed}}
		kv, err := s.open(0)
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		bank, err := workload.New(workload.CrossBank, workersPerCrossLoad)
		if err != nil {
			t.Fatal(err)
		}
		load := workload.Start(bank, kv, seed, workload.Span{Most: 200 * time.Millisecond}, callTimeout)
		defer load.Stop()
		time.Sleep(2 * time.Second)
		r.run()
		load.Stop()
		if workload.SpanningWrites(load.Ops(), slotOf, forever) == 0 {
			t.Error("no transaction was acknowledged")
		}
		time.Sleep(unlockTimeout)
		r.check()
		checkUnlocked(t, r.cluster, s.newestMap())
	})
}

// checkUnlocked allows locks only while a shard that may hold their outcome has no leader.
func checkUnlocked(t *testing.T, c *nodetest.Cluster, known *shardmap.Map) {
	if slices.ContainsFunc(known.Records(), func(rec shardmap.Record) bool { return c.Leader(rec.Shard) == nil }) {
		return
	}
	if err := unfinishedTransactions(c.Running()); err != nil {
		t.Error(err)
	}
}
