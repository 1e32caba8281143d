package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
)

// scanLoop runs a statement for each key that SCAN finds with some options, and returns the number of keys.
func scanLoop(options, statement string) string {
	return "local at, n = 0, 0 repeat local page = redis.call('SCAN', at, " + options + ") at = tonumber(page[1]) " +
		"for _, key in ipairs(page[2]) do " + statement + " n = n + 1 end until at == 0 return n"
}

func TestAScriptDeletesWhatScanFinds(t *testing.T) {
	const n = resp.MaxScanPage + 50
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SELECT 2", "OK", "SET wp:users:1 v", "OK")
		for _, group := range []string{"wp:posts:", "{wp}:posts:"} { // the cursors within a slot are large numbers
			s.addAll("MSET", formatted(group+"%d v", n))
			s.want(evalOf(scanLoop("'MATCH', '"+group+"*'", "redis.call('DEL', key)"), "0"), fmt.Sprint(n), "KEYS *", `["wp:users:1"]`)
		}
		c.wantNoMemoryHeld()
	})
}

func TestAScanContinuesInAnotherScript(t *testing.T) {
	step := "local page = redis.call('SCAN', ARGV[1], 'COUNT', 10) if #page[2] > 0 then redis.call('UNLINK', unpack(page[2])) end return page"
	withNode(t, func(t *testing.T, c *cluster) {
		s, pages := c.connect(plainPort, 0), 1
		s.fill("k", 100)
		for at := s.do(evalOf(step, "0 0")).Items[0].Text; at != "0"; pages++ {
			at = s.do(evalOf(step, "0 "+at)).Items[0].Text
		}
		if s.want("DBSIZE", "0"); pages < 10 {
			t.Errorf("100 keys came in %d pages of 10", pages)
		}
	})
}

func TestSurveysShowTheChangesOfTheirScriptOrTransaction(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.fill("k", 30)
		const changes = "redis.call('DEL', 'k0', 'k1') redis.call('SADD', 'k1', 1) redis.call('SADD', 'knew', 1) redis.call('SET', 'k2', 2) "
		s.want(evalOf(changes+scanLoop("'COUNT', 3, 'TYPE', 'set'", ""), "0"), "2")
		s.want(evalOf(changes+scanLoop("'COUNT', 3, 'TYPE', 'string'", ""), "0"), "28")
		s.want("FLUSHDB", "OK", "MSET a v b v", "OK")
		s.want("MULTI", "OK", "DEL a", "QUEUED", "KEYS *", "QUEUED", "DBSIZE", "QUEUED", "RPUSH c v", "QUEUED", "SET d v", "QUEUED",
			"SCAN 0 MATCH c*", "QUEUED", "DBSIZE", "QUEUED", "EXEC", `[1 ["b"] 1 1 OK ["0" ["c"]] 3]`)
		s.want("MULTI", "OK", "INFO cluster", "QUEUED", "EXEC", `["# Cluster\r\ncluster_enabled:0\r\n"]`)
		if reply := s.pipeline("MULTI", "SCAN x", "INCR n", "EXEC")[3]; len(reply.Items) != 2 || reply.Items[0].Text != "ERR invalid cursor" {
			t.Errorf("a malformed SCAN must fail alone, but EXEC returned %v", reply)
		}
		s.want("MULTI", "OK", "FLUSHDB", "ERR Command not allowed inside a transaction: send FLUSHDB outside MULTI", "EXEC", "EXECABORT", "DBSIZE", "4")
		c.wantNoMemoryHeld()
	})
}

func TestASurveyWithoutPermissionDiscardsItsTransaction(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		s := c.withCertificate("limited", plainPort, 0)
		for _, survey := range []string{"KEYS *", "SCAN 0", "DBSIZE"} {
			s.want("MULTI", "OK", "SET a/k v", "QUEUED", survey, "QUEUED", "EXEC", "NOPERM", "EXISTS a/k", "0")
		}
		s.want(evalOf("redis.call('SET', 'a/k', 1) return redis.pcall('SCAN', 0)", "0"), "NOPERM", "EXISTS a/k", "0")
		s.want(evalOf("return redis.call('SCAN', 0, 'MATCH', 'a/*')", "0"), `["0" []]`)
	})
}

// sixShards has round trips of 1 ms, so that commands overlap.
var sixShards = nodetest.Options{Shards: 6, Latency: 500 * time.Microsecond}

func TestRP8_OnlyOneScriptGetsTheLastSeat(t *testing.T) {
	withCluster(t, sixShards, func(t *testing.T, c *cluster) {
		clients := []*session{c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 1), c.connect(plainPort, 2)}
		for _, s := range clients {
			s.want("SELECT 2", "OK")
		}
		for _, taken := range []string{
			"#redis.call('KEYS', ARGV[1]..'*')",
			"#redis.call('SCAN', 0, 'MATCH', ARGV[1]..'*')[2]",
			"redis.call('DBSIZE')",
		} {
			for round, prefix := range []string{"a:", "b:", "c:", "{d}:"} {
				take := []string{"SET", "SADD"}[round%2]
				script := "if " + taken + " >= 1 then return 0 end redis.call('" + take + "', KEYS[1], 1) return 1"
				replies := make([]string, len(clients))
				var running sync.WaitGroup
				for i, s := range clients {
					running.Go(func() { replies[i] = s.do(evalOf(script, fmt.Sprintf("1 %s%d %s", prefix, i, prefix))).String() })
				}
				running.Wait()
				if slices.Sort(replies); strings.Join(replies, " ") != "0 0 0 1" {
					t.Errorf("with %s, the replies for %s are %q", taken, prefix, replies)
				}
				clients[0].want("FLUSHDB", "OK")
			}
		}
		c.wantNoMemoryHeld()
	})
}

// One key moves between the shards all the time, and the key "at" has its name.
func TestRP8_SurveysShowOneMoment(t *testing.T) {
	const move = "redis.call('DEL', redis.call('GET', KEYS[1])) redis.call('SET', ARGV[1], 1) return redis.call('SET', KEYS[1], ARGV[1])"
	withCluster(t, sixShards, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("MSET at k:first k:first 1", "OK")
		defer c.keepWriting(1, evalOf(move, "1 at k:$n"))()
		for range 15 {
			s.want("DBSIZE", "2")
			s.wantItems(s.do("KEYS k:*"), 1)
			s.want(evalOf(scanLoop("'MATCH', 'k:*'", ""), "0"), "1")
			s.want(evalOf("return redis.call('KEYS', 'k:*')[1] == redis.call('GET', KEYS[1])", "1 at"), "1")
			s.want(evalOf("return redis.call('KEYS', 'k:*')[1] == redis.call('KEYS', 'k*')[1]", "0"), "1")
		}
	})
}

// The node leads shards that are not adjacent, and a key moves between the first and the last of them.
func TestRP8_TheClusterPortShowsItsSlotsAtOneMoment(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3, Latency: 500 * time.Microsecond}, func(t *testing.T, c *cluster) {
		const low, high = "b", "a"
		const middle = "c"
		c.lead(low, 0)
		c.lead(middle, 1)
		c.lead(high, 0)
		c.connect(plainPort, 0).want("MSET "+low+" 1 "+middle+" 1", "OK")
		s := c.connect(clusterPort, 0)
		c.eventually("the node serves only its slots", func() bool { return s.do("DBSIZE").String() == "1" })
		defer c.keepWriting(1, "RENAME "+low+" "+high, "RENAME "+high+" "+low)()
		for range 20 {
			s.want("DBSIZE", "1", evalOf("return redis.call('DBSIZE') + #redis.call('KEYS', '*')", "0"), "2")
			s.wantItems(s.do("KEYS *"), 1)
		}
	})
}

func TestRP8_ScriptsClearACacheBesideItsWriters(t *testing.T) {
	const n = 2000
	withCluster(t, sixShards, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for _, script := range []string{
			"local keys = redis.call('KEYS', 'cache:*') for _, key in ipairs(keys) do redis.call('DEL', key) end return #keys",
			scanLoop("'MATCH', 'cache:*'", "redis.call('DEL', key)"),
		} {
			s.addAll("MSET", formatted("cache:old%d v", n))
			stopFirst, stopSecond := c.keepWriting(1, "SET cache:new$n v"), c.keepWriting(2, "INCR cache:counter")
			reply := s.do(evalOf(script, "0"))
			stopFirst()
			stopSecond()
			if deleted, _ := strconv.Atoi(reply.String()); deleted < n {
				t.Errorf("%s: %v", script, reply)
			}
			s.want("KEYS cache:old*", "[]")
		}
	})
}

// With some of the TTLs, the session expires while the commit is on its way to the leader.
func TestEV1_NoScriptCommitsOnAKeyThatAReaderHasMissed(t *testing.T) {
	t.Run("KEYS", func(t *testing.T) { raceAnExpiration(t, "redis.call('KEYS', 'session')") })
	t.Run("SCAN", func(t *testing.T) { raceAnExpiration(t, "redis.call('SCAN', 0, 'MATCH', 'session')[2]") })
}

func raceAnExpiration(t *testing.T, keys string) {
	script := "return redis.call('SET', KEYS[1], #" + keys + ")"
	withCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c *cluster) {
		c.lead("seen", 0)
		reader, writer := c.connect(plainPort, 0), c.connect(plainPort, 1)
		for ttl := 20 * time.Millisecond; ttl < 120*time.Millisecond; ttl += 3 * time.Millisecond {
			reader.do("DEL seen")
			expired := time.After(ttl + time.Millisecond)
			reader.want(fmt.Sprint("SET session v PX ", ttl.Milliseconds()), "OK")
			var running sync.WaitGroup
			running.Go(func() { writer.want(evalOf(script, "1 seen"), "OK") })
			<-expired
			cameFirst := reader.do("KEYS *").String() == "[]"
			running.Wait()
			if seen := reader.do("GET seen").String(); cameFirst && seen != `"0"` {
				t.Errorf("with a TTL of %v, the script has seen %s keys after a reader saw none", ttl, seen)
			}
		}
	})
}

func TestRG5_AScriptFinishesWhereKeysExpireAllTheTime(t *testing.T) {
	t.Run("KEYS", func(t *testing.T) { countExpiringKeys(t, "redis.call('KEYS', 'session:*')") })
	t.Run("SCAN", func(t *testing.T) { countExpiringKeys(t, "redis.call('SCAN', 0, 'MATCH', 'session:*')[2]") })
}

func countExpiringKeys(t *testing.T, keys string) {
	withCluster(t, nodetest.Options{Latency: 2 * time.Millisecond}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		var sets []string
		for i := range 1000 { // one each millisecond
			sets = append(sets, fmt.Sprintf("SET session:%d v PX %d", i, 200+i))
		}
		s.pipeline(sets...)
		time.Sleep(300 * time.Millisecond)
		reply := s.do(evalOf("local n = #"+keys+" redis.call('SET', KEYS[1], n) return n", "1 seen"))
		if left, _ := strconv.Atoi(reply.String()); left == 0 {
			t.Errorf("the script has returned %v", reply)
		}
	})
}

func TestRP8_TransactionsSurveyABusyDatabase(t *testing.T) {
	withCluster(t, sixShards, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("MSET a 0 b 0 c 0 mine 0", "OK")
		defer c.keepWriting(1, "INCR a")()
		defer c.keepWriting(2, "INCR b", "INCR c")()
		for _, other := range []string{"PING", "GET a", "INCR mine", "INCR a"} {
			replies := s.pipeline("MULTI", other, "DBSIZE", "KEYS *", "EXEC")
			if got := replies[4]; len(got.Items) != 3 || got.Items[1].String() != "4" || len(got.Items[2].Items) != 4 {
				t.Errorf("with %s: %v", other, got)
			}
		}
	})
}

func TestScanAndInfoDelayNoWriter(t *testing.T) {
	withCluster(t, sixShards, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.fill("k", 20)
		stopFirst, stopSecond := c.keepWriting(1, "SET k$n v"), c.keepWriting(2, "SET k$n v")
		for range 10 {
			s.pipeline("SCAN 0 COUNT 1000", "INFO keyspace", "MULTI", "INFO", "EXEC", "RANDOMKEY")
		}
		stopFirst()
		stopSecond()
		for _, server := range c.Servers {
			checks := server.Node().Parts().KV.RangeChecks()
			if n := checks.Count(kvv1.CheckVerdict_CHECK_VERDICT_UNCHANGED) + checks.Count(kvv1.CheckVerdict_CHECK_VERDICT_CHANGED); n > 0 {
				t.Errorf("%s has made %d checks, of which those that fail lead to holds", server.Name, n)
			}
		}
	})
}
