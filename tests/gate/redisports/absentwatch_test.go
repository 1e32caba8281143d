package redisports

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// execAfterWatch ends a transaction with one command, and reports whether it has run.
func (s *session) execAfterWatch(body string) bool {
	s.t.Helper()
	reply := s.pipeline("MULTI", body, "EXEC")[2]
	if len(reply.Items) != 1 && reply.String() != "(nil)" {
		s.t.Errorf("EXEC of %s: %v", body, reply)
	}
	return len(reply.Items) == 1
}

// watchedBodies has one command for each way in which a transaction runs: as a single commit, on a view with and
// without a commit, as reads of collections, and without keys.
var watchedBodies = []string{
	"SET " + high + "out 1", "APPEND " + high + "out 1", "GET " + high + "out", "LLEN " + high + "list", "PUBLISH channel m",
}

func TestRP4_WatchNoticesThatAnAbsentKeyHasExisted(t *testing.T) {
	for _, shards := range []int{1, 2} {
		withCluster(t, nodetest.Options{Shards: shards}, func(t *testing.T, c *cluster) {
			s, other := c.connect(plainPort, 0), c.connect(plainPort, 1)
			s.want("SELECT 3", "OK")
			other.want("SELECT 3", "OK")
			k := low + "lock"
			for _, changes := range [][]string{
				{"SET " + k + " v", "DEL " + k},
				{"SET " + k + " v PX 5"},
				{"RPUSH " + k + " e", "LPOP " + k},
				{"HSET " + k + " f v", "FLUSHDB"},
				{"SADD " + low + "set e", "RENAME " + low + "set " + k, "RENAME " + k + " " + low + "set"},
				{"MULTI", "SET " + k + " v", "DEL " + k, "EXEC"},
				{"MULTI", "RPUSH " + k + " e", "LPOP " + k, "EXEC"},
				{evalOf("redis.call('SET',KEYS[1],'v') redis.call('DEL',KEYS[1])", "1 "+k)},
				{evalOf("redis.call('ZADD',KEYS[1],1,'e') redis.call('ZREM',KEYS[1],'e')", "1 "+k)},
			} {
				for _, body := range watchedBodies {
					s.want("WATCH "+k+" "+high+"untouched", "OK")
					other.wantCode("", changes...)
					time.Sleep(10 * time.Millisecond)
					s.want("WATCH "+k, "OK") // the first one counts
					if s.execAfterWatch(body) {
						t.Errorf("with %d shards, %s has run after %q", shards, body, changes)
					}
				}
			}
			s.want("EXISTS "+high+"out", "0")
			c.wantNoMemoryHeld()
		})
	}
}

func TestRP4_WatchOfAnAbsentKeyIgnoresOtherKeys(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: 100 * time.Microsecond}, func(t *testing.T, c *cluster) {
		s, other := c.connect(plainPort, 0), c.connect(plainPort, 1)
		k := low + "lock"
		stop := c.keepWriting(2, "SET "+k+"$n v", "DEL "+k+"$n", "SET "+low+"loc v", "APPEND "+high+"out 1")
		for _, body := range watchedBodies {
			s.want("WATCH "+k, "OK")
			other.wantCode("", "DEL "+k, "LPOP "+k, "EXPIRE "+k+" 5", "SET "+k+" v XX", "SUNIONSTORE "+k+" none",
				"SELECT 1", "SET "+k+" v", "DEL "+k, "SELECT 0")
			if !s.execAfterWatch(body) {
				t.Errorf("%s was aborted", body)
			}
		}
		stop()

		s.want("WATCH "+k+" "+high+"lock", "OK")
		other.want("WATCH "+high+"other", "OK")
		c.connect(plainPort, 2).want("SET "+high+"other v", "OK", "DEL "+high+"other", "1")
		c.split(high)
		if !s.execAfterWatch(watchedBodies[0]) || other.execAfterWatch(watchedBodies[0]) {
			t.Error("a split has changed what the watches notice")
		}
	})
}
