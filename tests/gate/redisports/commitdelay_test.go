package redisports

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

func TestScriptsThatArriveOneByOneShareACommit(t *testing.T) {
	const inFlight, rounds = 16, 10
	withCluster(t, nodetest.Options{Shards: 6, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		request := fmt.Sprintf("EVAL %q 4 q:wait q:active q:events q:id q:\r\n", addJob)
		run := func() (commits int) {
			before := c.committed()
			for range rounds * inFlight {
				if reply := s.receive(); reply.Kind != respclient.Bulk {
					t.Fatalf("the script answered %v", reply)
				}
				time.Sleep(100 * time.Microsecond) // the client handles the reply
				s.send(request)
			}
			return c.committed() - before
		}
		s.send(strings.Repeat(request, inFlight))
		run() // the queue becomes hot
		if commits := run(); commits > rounds+1 {
			t.Errorf("%d rounds of %d scripts took %d commits", rounds, inFlight, commits)
		}
	})
}
