package redisports

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestRP2_AConnectionChoosesItsOrder(t *testing.T) {
	options := parallelOnLastNode
	options.Shards = 6
	withCluster(t, options, func(t *testing.T, c *cluster) {
		load := func(s *session, keys int) int { return c.entriesOf(func() { s.fill("key:", keys) }) }
		loader, other, strict := c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 2)
		loader.want("CLIENT PIPELINE PARALLEL", "OK", "CLIENT PIPELINE fast", "ERR", "CLIENT PIPELINE", `"parallel"`)
		entries := load(loader, 1000)
		t.Logf("1,000 writes take %d entries", entries)
		if entries > 15 {
			t.Error("want at most 15")
		}
		loader.want(forEach(numbered(20, "n"), "SET $key 1", "OK", "INCR $key", "2", "GET $key", `"2"`)...)

		loader.want("RESET", "RESET")
		strict.want("CLIENT PIPELINE STRICT", "OK")
		for i, s := range []*session{loader, other, strict} {
			if entries := load(s, 40); entries < 30 {
				t.Errorf("connection %d cannot have kept the order with %d entries", i, entries)
			}
		}
		c.connect(clusterPort, 0).want("CLIENT PIPELINE STRICT", "ERR the cluster port")
	})
}

func TestRP2_ASettingChoosesTheOrderOfAUser(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		s, root := c.anonymous(plainPort, 0), c.withCertificate(nodetest.Root, plainPort, 0)
		s.want("AUTH "+c.Tokens["writer"], "OK")
		for _, tc := range []struct{ users, writer, root string }{
			{"*", `"parallel"`, `"parallel"`},
			{"off", `"strict"`, `"strict"`},
			{"limited,writer", `"parallel"`, `"strict"`},
		} {
			_, err := c.SetSetting(t.Context(), "redis-parallel-users", tc.users)
			c.must(err)
			time.Sleep(time.Second)
			s.want("CLIENT PIPELINE", tc.writer)
			root.want("CLIENT PIPELINE", tc.root)
		}
		s.want("AUTH "+c.Tokens["reader"], "OK", "CLIENT PIPELINE", `"strict"`)
	})
}
