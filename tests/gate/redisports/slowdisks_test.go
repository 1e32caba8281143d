package redisports

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestCommandsSucceedWhenAllSyncsAreSlow(t *testing.T) {
	for name, nodes := range map[string][]int{"through every node": {0, 1, 2}, "through one node": {1, 1, 1}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
				for _, s := range c.Servers {
					s.SlowLog(3 * time.Second)
				}
				time.Sleep(13 * time.Second)
				replies := make([]string, len(nodes))
				var clients sync.WaitGroup
				for i, node := range nodes {
					s := c.connect(plainPort, node)
					clients.Go(func() { replies[i] = s.do("INCR counter").String() })
				}
				clients.Wait()
				slices.Sort(replies)
				if got := strings.Join(replies, " "); got != "1 2 3" {
					t.Errorf("the replies are %s", got)
				}
			})
		})
	}
}
