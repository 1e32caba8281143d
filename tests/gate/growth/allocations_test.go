//go:build !race

// Under the race detector, sync.Pool drops items at random and more values escape to the heap.

package growth

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// TestAllocationsPerOperation counts what a client and three nodes with the default settings allocate
// together. A single operation shows the cost of a frame, a log entry and a ReadIndex round, and a
// batch shows the cost of each key.
//
// The limits are a few percent above the counts. To find a new allocation, run the test with
// -memprofile FILE -memprofilerate 1 before and after the change.
func TestAllocationsPerOperation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that a batch is not divided among frames
	synctest.Test(t, func(t *testing.T) {
		// Without latency no virtual time passes, so no periodic work is counted.
		c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{Shards: 1, Production: true, WrapDisk: discardHistory})}
		ctx, kv, value := t.Context(), c.client(), make([]byte, 256)
		keys, pairs := make([]string, 100), make([]client.KV, 100)
		for i := range keys {
			keys[i] = fmt.Sprintf("user/%09d", i)
			pairs[i] = client.KV{Key: keys[i], Value: value}
		}
		for _, op := range []struct {
			name  string
			limit allocations
			run   func() error
		}{
			{"a put", allocations{310, 29_000}, func() error { return errorOf(kv.Put(ctx, keys[0], value)) }},
			{"a get", allocations{120, 9_400}, func() error { return errorOf(kv.Get(ctx, keys[0])) }},
			{"a batch of 100 puts", allocations{900, 1_250_000}, func() error { return errorOf(kv.PutMany(ctx, pairs)) }},
			{"a batch of 100 gets", allocations{770, 308_000}, func() error { return errorOf(kv.GetMany(ctx, keys)) }},
		} {
			got := c.allocationsOf(op.run)
			t.Logf("%s allocates %+v", op.name, got)
			if got.objects > op.limit.objects || got.bytes > op.limit.bytes {
				t.Errorf("%s exceeds its limit of %+v", op.name, op.limit)
			}
		}
	})
}

func TestQU3_QuotasAddNoAllocationsToAPut(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{Shards: 1, Production: true, WrapDisk: discardHistory})}
		kv, pairs := c.client(), make([]client.KV, 100)
		for i := range pairs {
			pairs[i] = client.KV{Key: fmt.Sprintf("tenant%d/key", i), Value: make([]byte, 256)}
		}
		put := func() error { return errorOf(kv.PutMany(t.Context(), pairs)) }
		without := c.allocationsOf(put)
		for i := range pairs {
			if err := c.SetQuota(t.Context(), 0, fmt.Sprintf("tenant%d/", i), 1<<30); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		with := c.allocationsOf(put)
		t.Logf("a batch of 100 puts allocates %+v without quotas, and %+v with 100", without, with)
		if with.objects > without.objects+20 { // one for each put would be 100
			t.Error("that is more")
		}
	})
}

// discardHistory lets a node record as usual, without counting the growth of those files in memory.
func discardHistory(_ int, disk vfs.FS) vfs.FS { return discardingFS{disk} }

type discardingFS struct{ vfs.FS }

func (fs discardingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || category != "history" {
		return f, err
	}
	return discardingFile{f}, nil
}

type discardingFile struct{ vfs.File }

func (discardingFile) Write(p []byte) (int, error) { return len(p), nil }

type allocations struct{ objects, bytes uint64 }

const allocationRuns = 101

// allocationsOf returns the median of many runs, which leaves out new memtables, growing buffers and
// pools that the garbage collector has emptied.
func (c *cluster) allocationsOf(run func() error) allocations {
	var objects, bytes [allocationRuns]uint64
	var before, after runtime.MemStats
	for i := range allocationRuns {
		runtime.ReadMemStats(&before)
		err := run()
		synctest.Wait() // for the follower that the quorum did not need
		runtime.ReadMemStats(&after)
		c.must(err)
		objects[i], bytes[i] = after.Mallocs-before.Mallocs, after.TotalAlloc-before.TotalAlloc
	}
	slices.Sort(objects[:])
	slices.Sort(bytes[:])
	return allocations{objects[allocationRuns/2], bytes[allocationRuns/2]}
}

func errorOf[T any](_ T, err error) error { return err }
