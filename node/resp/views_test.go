package resp_test

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
)

// evalOf returns an EVAL of a script that may have spaces.
func evalOf(source, args string) string {
	return "EVAL " + strings.ReplaceAll(source, " ", "\t") + " " + args
}

func TestCollectionsInTransactionsAndScripts(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SELECT 3", "OK", "RPUSH wait a b c", "3", "HSET job:c data x", "1", "SET text v", "OK")
		s.want(evalOf("local id = redis.call('RPOPLPUSH', KEYS[1], 'active') redis.call('XADD', 'events', '*', 'id', id) "+
			"redis.call('EXPIRE', 'job:'..id, 100) return #redis.call('HGET', 'job:'..id, 'data')", "1 wait"), "1")
		s.want("LLEN wait", "2", "LPOS active c", "0", "XLEN events", "1", "TTL job:c", "100")
		s.want("LMOVE wait text LEFT LEFT", "WRONGTYPE", "APPEND wait x", "WRONGTYPE", "SET wait x NX GET", "WRONGTYPE", "LLEN wait", "2")
		s.want("RENAME job:c done", "OK", "TTL done", "100", "HLEN done", "1", "EXISTS job:c done wait", "2")
		got := s.pipeline("MULTI", "LPOP wait", "LPUSH text x", "DEL text", "SADD text x y", "SUNIONSTORE wait text", "EXEC")[6].Items
		if len(got) != 5 || got[0].Text != "a" || !strings.HasPrefix(got[1].Text, "WRONGTYPE") {
			t.Fatalf("EXEC returned %v", got)
		}
		s.want("SINTERCARD 2 wait text", "2")
		c.connect(clusterPort, c.leaderOf(low)).want(
			evalOf("return redis.call('SADD', KEYS[1]..'x', 1)", "1 "+low), "1",
			evalOf("return redis.call('SADD', ARGV[1], 1)", "1 "+low+" "+high), "CROSSSLOT")
		c.wantNoMemoryHeld()
	})
}
