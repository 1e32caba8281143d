//go:build !race

package growth

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/node/nodetest"
)

// TestAllocationsOfALargePut counts the copies of a value for which a client and three nodes allocate
// memory: the client's frame, the decoded request, and the log entry on each replica (docs/design/storage.md).
func TestAllocationsOfALargePut(t *testing.T) {
	const limit = 6.5                               // five copies, each rounded up to whole pages, and what any put allocates
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // each processor has its own part of a pool
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{Shards: 1, Production: true, WrapDisk: discardHistory})}
		kv, value := c.client(), make([]byte, 64<<10)
		got := c.allocationsOf(func() error { return errorOf(kv.Put(t.Context(), "key", value)) })
		copies := float64(got.bytes) / float64(len(value))
		t.Logf("a put allocates %.1f times the size of its value", copies)
		if copies > limit {
			t.Errorf("the limit is %.1f", limit)
		}
	})
}
