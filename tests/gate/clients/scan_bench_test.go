package clients

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// BenchmarkListTen lists ten keys linearizably, on three nodes in this process.
func BenchmarkListTen(b *testing.B) {
	const dirs = 2000
	for _, shards := range []int{6, 96} {
		b.Run(fmt.Sprintf("shards=%d", shards), func(b *testing.B) {
			c := clientOfDirs(b, shards, dirs)
			var turn atomic.Int64
			list := func() {
				found := 0
				for _, err := range c.Scan(b.Context(), client.Prefix(fmt.Sprintf("dir/%05d/", turn.Add(7)%dirs))) {
					if found++; err != nil {
						b.Error(err)
					}
				}
				if found != 10 {
					b.Errorf("found %d keys, want 10", found)
				}
			}
			b.Run("one", func(b *testing.B) {
				for b.Loop() {
					list()
				}
			})
			b.Run("parallel", func(b *testing.B) {
				b.SetParallelism(8)
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						list()
					}
				})
			})
		})
	}
}

// clientOfDirs starts a cluster that has ten keys in each of some directories.
func clientOfDirs(b *testing.B, shards, dirs int) *client.Client {
	cluster := nodetest.Start(b, nodetest.Options{Shards: shards, Tune: func(_ int, o *raftstore.Options) { o.CacheBytes = 64 << 20 }})
	c, err := client.Open(b.Context(), cluster.Servers[0].Address(), client.WithDialer(cluster.Dial))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	pairs := make([]client.KV, 10*dirs)
	for i := range pairs {
		pairs[i] = client.KV{Key: fmt.Sprintf("dir/%05d/%d", i/10, i%10), Value: make([]byte, 100)}
	}
	if _, err := c.PutMany(b.Context(), pairs); err != nil {
		b.Fatal(err)
	}
	return c
}
