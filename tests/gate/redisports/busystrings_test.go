package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// A rate limiter with a limit for each user and one for all has this shape.
func TestGC9_ScriptsTakeTurnsOnAStringThatIsNotTheirFirstKey(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 3, Latency: 2 * time.Millisecond}, func(t *testing.T, c *cluster) {
				before, end := c.committed(), time.Now().Add(4*time.Second)
				counts := make([]int, 24)
				var clients sync.WaitGroup
				for i := range counts {
					s := c.connect(plainPort, i%nodes)
					clients.Go(func() {
						for time.Now().Before(end) {
							if reply := s.do(evalOf(script, fmt.Sprintf("2 user%d total", i))); reply.Kind != respclient.Int {
								t.Errorf("client %d got %v", i, reply)
								return
							}
							counts[i]++
						}
					})
				}
				clients.Wait()
				total := 0
				for _, n := range counts {
					total += n
				}
				c.connect(plainPort, 0).want("GET total", strconv.Quote(strconv.Itoa(total)))
				attempts := c.committed() - before
				t.Logf("%d attempts to commit %d scripts: %v", attempts, total, counts)
				uneven := nodes == 1 && slices.Max(counts) > 2*slices.Min(counts) // nodes still race with each other
				if uneven || attempts > 2*total {
					t.Error("the scripts have not taken turns")
				}
			})
		})
	}
}
