package redisports

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestBulkCallsTakeTenThousandKeys(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 3}, func(t *testing.T, c *cluster) {
		s, keys := c.connect(plainPort, 0), numbered(10_000, "cache:")
		list := strings.Join(keys, " ")
		all := func(reply string) string { return "[" + strings.Repeat(reply+" ", len(keys)-1) + reply + "]" }
		multi := func(line, reply string) []string {
			return slices.Concat([]string{"MULTI", "OK"}, forEach(keys, line, "QUEUED"), []string{"EXEC", all(reply)})
		}
		s.want(multi("SET $key v EX 60", "OK")...)
		s.want("MGET "+list, all(`"v"`), "DEL "+list, "10000", "MSET "+strings.Join(keys, " w ")+" w", "OK")
		// The values now exceed what a transaction may read.
		s.want(forEach(keys[:9], "SETRANGE $key 1048575 x", "1048576")...)
		s.want(multi("DEL $key", "1")...)
		s.want("MGET "+list, all("(nil)"))
		c.wantNoMemoryHeld()
	})
}

func TestALongTransactionOnFewKeysFits(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, keys := c.connect(plainPort, 0), slices.Repeat([]string{low, high}, 1000)
		counts := "[" + strings.Join(forEach(keys, "$n"), " ") + "]"
		s.want(slices.Concat([]string{"MULTI", "OK"}, forEach(keys, "INCR $key", "QUEUED"), []string{"EXEC", counts})...)

		// Together, these replies exceed what a shard returns for a transaction.
		s.want("SETRANGE k 1048575 x", "1048576", "MULTI", "OK", "SET {k}2 v", "QUEUED")
		s.want(slices.Repeat([]string{"GET k", "QUEUED"}, 9)...)
		if reply := s.do("EXEC"); len(reply.Items) != 10 {
			t.Errorf("EXEC was answered with %.200s", reply)
		}
	})
}
