package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
	"github.com/ringfort/ringfort/tests/respclient"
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

// takeJob moves a job as BullMQ does, with keys in many slots.
var takeJob = evalOf("local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) if id then redis.call('HINCRBY', 'q:'..id, 'runs', 1) "+
	"redis.call('XADD', KEYS[3], 'MAXLEN', '~', 1000, '*', 'id', id) end return id", "3 q:wait q:active q:events")

// takeAll empties a queue with 30 workers, and checks that each job was taken once. It returns the number of
// jobs that each node took, and the error replies.
func (c *cluster) takeAll(jobs int, meanwhile func()) (byNode [3]int, failures []string) {
	s := c.connect(plainPort, 0)
	s.want("LPUSH q:wait "+strings.Join(numbered(jobs, ""), " "), strconv.Itoa(jobs))
	for _, server := range c.Servers {
		server.SlowLog(10 * time.Millisecond)
	}
	var (
		workers sync.WaitGroup
		mu      sync.Mutex
		taken   = make(map[string]bool)
	)
	for i := range 30 {
		worker := c.connect(plainPort, i%3)
		workers.Go(func() {
			for more := true; more; {
				replies := worker.pipeline(slices.Repeat([]string{takeJob}, 1+i%2)...)
				mu.Lock()
				for _, r := range replies {
					switch {
					case r.Kind == respclient.Error:
						failures = append(failures, r.Text)
						more = len(failures) < jobs
					case r.Text == "":
						more = false
					case taken[r.Text]:
						c.t.Errorf("job %s was taken twice", r.Text)
						more = false
					default:
						taken[r.Text] = true
						byNode[i%3]++
					}
				}
				mu.Unlock()
			}
		})
	}
	meanwhile()
	workers.Wait()
	s.want("LLEN q:active", strconv.Itoa(jobs), "XLEN q:events", strconv.Itoa(jobs))
	s.want(forEach(numbered(jobs, "q:"), "HGET $key runs", `"1"`)...)
	if inDoubt := strings.Count(fmt.Sprint(failures), "OUTCOMEUNKNOWN"); len(taken)+inDoubt < jobs {
		c.t.Errorf("%d of %d jobs were returned, with the errors %q", len(taken), jobs, failures)
	}
	return byNode, failures
}

func TestWorkersOnAllNodesShareAQueue(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withCluster(t, nodetest.Options{Shards: 3}, func(t *testing.T, c *cluster) {
		const jobs = 600
		entries := c.entriesOf(func() {
			if byNode, failures := c.takeAll(jobs, func() {}); len(failures) > 0 || slices.Min(byNode[:]) < jobs/5 {
				t.Errorf("the nodes took %v jobs, with the errors %q", byNode, failures)
			}
		})
		// Only the scripts of one worker share a commit (GC8), which takes five entries or more.
		if t.Logf("%d log entries", entries); entries >= 5*jobs {
			t.Errorf("%d jobs took %d log entries", jobs, entries)
		}
	})
}

func TestRP4_ScriptsTakeEachJobOnceThroughFailovers(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3}, func(t *testing.T, c *cluster) {
		c.takeAll(600, func() {
			for _, key := range []string{"q:wait", "q:events"} {
				time.Sleep(300 * time.Millisecond)
				n := c.leaderOf(key)
				c.Network.CutBoth(n, (n+1)%3)
				c.Network.CutBoth(n, (n+2)%3)
				time.Sleep(4 * time.Second)
				c.Network.HealBoth(n, (n+1)%3)
				c.Network.HealBoth(n, (n+2)%3)
			}
		})
	})
}

func TestPushesDoNotStarveTheOtherEnd(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("LPUSH q a b c d", "4")
		var done atomic.Bool
		var producers sync.WaitGroup
		defer producers.Wait()
		defer done.Store(true)
		for i, server := range c.Servers {
			server.SlowLog(10 * time.Millisecond)
			producer := c.connect(plainPort, i)
			producers.Go(func() {
				for !done.Load() {
					producer.do("LPUSH q x")
				}
			})
		}
		time.Sleep(55 * time.Millisecond)
		s.want("RPOPLPUSH q q", `"a"`)
		s.want(evalOf("redis.call('LPUSH', 'q', 'y') return redis.call('EXISTS', 'q') and redis.call('RPOP', 'q')", "0"), `"b"`)
	})
}

func TestViewsOfLargeCollections(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, all := c.connect(plainPort, 0), strings.Join(numbered(3000, ""), " ")
		s.want("RPUSH list "+all, "3000", "LREM list 0 1500", "1", "SADD set "+all, "3000", "HSET hash "+all, "1500", "ZADD zset "+all, "1500")
		for _, read := range []string{
			"LRANGE list 0 -1", "LRANGE list -900 -5", "LPOS list 7 RANK -1", "SMEMBERS set", "HMGET hash " + all, "HSCAN hash 0 COUNT 99",
			"ZREVRANGE zset 3 700", "ZRANK zset 2001", "ZCOUNT zset 100 2500", "ZMSCORE zset 1 2 2999",
		} {
			s.want("EVAL return(redis.call(unpack(ARGV))) 0 "+read, s.do(read).String())
		}
		s.want("COPY list copy", "1", "LRANGE copy 0 -1", s.do("LRANGE list 0 -1").String(), "ZINTERSTORE both 2 set zset", "1500")
		for range 15 {
			s.do("RPUSH large " + strings.Repeat("x", 1<<20))
		}
		s.want("RENAME large list", "TOOLARGE", "LLEN large", "15", "LLEN list", "2999")
	})
}

func TestGC3_AnUndeclaredKeyIsPartOfItsStep(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SET {t}other v", "OK")
		// The group does not read a key that is only overwritten.
		s.want(slices.Concat(forEach(numbered(4, "{t}"), evalOf("return redis.call('GET', '{t}other')", "1 $key"), `"v"`), []string{"SET {t}other w", "OK"})...)
	})
}

func TestAScriptListsKeysWithItsOwnChanges(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		const list = "local keys = redis.call('KEYS', 'a*') table.sort(keys) return keys"
		s := c.connect(plainPort, 0)
		s.want("SET a0 v", "OK", "SELECT 2", "OK", "MSET a1 v a2 v b v", "OK", "RPUSH a3 x", "1")
		s.want(evalOf("redis.call('MOVE', 'a1', 0) redis.call('LPOP', 'a3') redis.call('SADD', 'a4', 1) "+list, "2 a2 b"), `["a2" "a4"]`)
		// These would otherwise share a commit.
		s.want(forEach(numbered(8, "a5"), "SET $key v", "OK", evalOf("return #redis.call('KEYS', KEYS[1])", "1 $key"), "1")...)
		s.want(evalOf("return redis.call('DEL', unpack(redis.call('KEYS', 'a*')))", "0"), "10", "KEYS *", `["b"]`)
		c.wantNoMemoryHeld()
	})
}

func TestKeysInAScriptEndsAtTheScriptsTimeLimit(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1, Latency: 50 * time.Millisecond}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, c.leaderOf(low))
		s.want("SET "+low+" old", "OK", "SET "+high+" old", "OK")
		// The last scan begins late, so its own timeout would come after that of the script.
		time.AfterFunc(timelimit.Total-time.Second, func() { c.Network.CutBoth(0, 1) })
		defer c.Network.HealBoth(0, 1)
		began := time.Now()
		reply := s.do(evalOf("redis.call('SET', KEYS[1], 'new') while true do redis.pcall('KEYS', '*') end", "1 "+low))
		if !strings.Contains(reply.Text, "time limit in KEYS") || time.Since(began) > timelimit.Total+time.Second {
			t.Errorf("got %v after %v of virtual time", reply, time.Since(began))
		}
		s.want("GET "+low, `"old"`)
	})
}

func TestGC2_AnAbortedScriptLeavesNoTraceInItsGroup(t *testing.T) {
	count := evalOf("return redis.call('INCR', KEYS[2])", "2 k {k}n")
	for _, declared := range []string{"2 k {k}n", "1 k"} {
		withNode(t, func(t *testing.T, c *cluster) {
			aborted := evalOf("redis.call('SET', '{k}n', 100) redis.call('SELECT', 1)", declared)
			requests := [][]string{{count, "1"}, {count, "2"}, {aborted, "NODB"}, {count, "3"}}
			var sessions []*session
			for range requests {
				sessions = append(sessions, c.connect(plainPort, 0))
			}
			c.queueUp(sessions, requests)
			sessions[0].want("GET {k}n", `"3"`)
		})
	}
}
