package redisports

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// farTrip is the round trip between the nodes of withFarData.
const farTrip = 50 * time.Millisecond

// withFarData runs a test on two shards with one replica each. Node far has none of the keys with the tag high,
// so reads make its scripts slow in virtual time.
func withFarData(t *testing.T, test func(c *cluster, near, far int)) {
	withCluster(t, nodetest.Options{Nodes: 2, Shards: 2, ReplicationFactor: 1, Latency: farTrip / 2}, func(_ *testing.T, c *cluster) {
		near, keys, fields := c.leaderOf(high), "MSET", "HSET "+high+"chain"
		for i := range 200 {
			keys += fmt.Sprintf(" %s%d %d", high, i, i+1)
			fields += fmt.Sprintf(" %d %d", i, i+1)
		}
		c.connect(plainPort, near).want(keys, "OK", fields, "200")
		test(c, near, 1-near)
	})
}

// lasting returns Lua code whose reads cannot be batched, and take about so long on the far node.
func lasting(d time.Duration) string {
	return fmt.Sprintf(" local k = 0 for i = 1, %d do k = redis.call('HGET', '%schain', k) end ", d/farTrip, high)
}

// produce repeats a request, which must not fail, until stop is called.
func (c *cluster) produce(node int, request string) (stop func() (sent int64, longest time.Duration)) {
	var (
		s       = c.connect(plainPort, node)
		stopped atomic.Bool
		running sync.WaitGroup
		sent    int64
		longest time.Duration
	)
	running.Go(func() {
		for ; !stopped.Load(); sent++ {
			began := time.Now()
			if reply := s.do(request); reply.Kind == respclient.Error {
				c.t.Errorf("a producer got %v", reply)
			}
			longest = max(longest, time.Since(began))
			time.Sleep(farTrip / 2)
		}
	})
	return func() (int64, time.Duration) {
		stopped.Store(true)
		running.Wait()
		return sent, longest
	}
}
