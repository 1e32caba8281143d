//go:build !race

package growth

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// TestWorkOfACommit counts what a client and three nodes do for a commit of two keys whose shards have
// different leaders. It has a single caller, so it shares nothing but the entry that deletes its record.
//
// The limits of bytes and allocations are a few percent above the counts. TestAllocationsPerOperation
// says how to find a new allocation.
func TestWorkOfACommit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		// Without latency no virtual time passes, so no periodic work is counted.
		c := &cluster{t: t}
		c.Cluster = nodetest.Start(t, nodetest.Options{
			Shards: 3, Production: true, Intercept: c.meters.intercept,
			WrapDisk: func(node int, disk vfs.FS) vfs.FS { return c.meters.wrapDisk(node, discardHistory(node, disk)) },
		})
		c.settle(5 * time.Second)
		commit := c.commitApart()
		c.must(commit()) // the client connects, and the nodes open their streams
		synctest.Wait()

		const commits = allocationRuns
		var allocated allocations
		records, began := c.stateRecords(), time.Now()
		done := c.count(func() { allocated = c.allocationsOf(commit) })
		if waited := time.Since(began); waited > 0 {
			t.Fatalf("the commits have waited for timers for %v", waited)
		}
		records = c.stateRecords() - records
		perCommit := func(quantity func(work) uint64) float64 {
			return spreadOf(done, quantity).mean * float64(len(done)) / commits
		}
		for _, count := range []struct {
			name       string
			got, limit float64
		}{
			{"Raft entries", perCommit(func(w work) uint64 { return w.entries }), 4},
			{"syncs", perCommit(syncs), 12},
			{"Raft messages", perCommit(func(w work) uint64 { return w.messages }), 16},
			{"bytes between nodes", perCommit(peerBytes), 3050},
			{"records in the state databases", float64(records) / commits, 23},
			{"allocations", float64(allocated.objects), 1400},
			{"allocated bytes", float64(allocated.bytes), 124_000},
		} {
			t.Logf("%s: %.2f", count.name, count.got)
			if count.got <= 0 || count.got > count.limit+0.1 { // a file may be rotated meanwhile
				t.Errorf("a commit takes %.2f %s, want some and at most %v", count.got, count.name, count.limit)
			}
		}
	})
}

// commitApart returns a function that commits two keys whose shards have different leaders.
func (c *cluster) commitApart() func() error {
	first, _ := c.shardMap().Lookup(0)
	last, _ := c.shardMap().Lookup(shardmap.Slots - 1)
	if c.Leader(first.Shard) == c.Leader(last.Shard) {
		c.t.Fatal("the first and the last shard have the same leader")
	}
	kv, value := c.client(), make([]byte, 256)
	x, y := c.KeyOf(first.Shard), c.KeyOf(last.Shard)
	return func() error {
		return errorOf(kv.Txn().Then(client.OpPut(x, value), client.OpPut(y, value)).Commit(c.t.Context(), client.CrossSlot()))
	}
}

// stateRecords returns how many records have been written to the state databases of all nodes.
func (c *cluster) stateRecords() (records int) {
	time.Sleep(time.Second) // followers apply in batches
	for _, s := range c.Servers {
		records += recordsOf(s.Node().Store().Engine().State())
	}
	return records
}
