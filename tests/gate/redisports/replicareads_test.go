package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// laterCall runs a command on a key that is read after the declared one, and so from the local replica.
func laterCall(declared, request string) string {
	return evalOf("return redis.call(unpack(ARGV))", "1 "+declared+" "+request)
}

// heat makes a list hot on the node of the session.
func (s *session) heat(list string) {
	for range 5 {
		s.want(evalOf("redis.call('RPUSH', KEYS[1], 'x')", "1 "+list), "(nil)")
	}
}

// withCutOffLeader runs a test on a node that has just been cut off, and still believes that it leads a hot list.
func withCutOffLeader(t *testing.T, test func(*session)) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.lead("q", 0)
		s := c.connect(plainPort, 0)
		s.want("SET {q}flag old", "OK")
		s.heat("q")
		c.withEachPeer(0, c.Network.CutBoth)
		defer c.withEachPeer(0, c.Network.HealBoth)
		before := c.Servers[0].Node().Store().Counters().ReadsByReplica
		test(s)
		if c.Servers[0].Node().Store().Counters().ReadsByReplica == before {
			t.Error("the replica was not read")
		}
	})
}

func TestLR1_ACutOffLeaderAnswersNothingFromItsReplica(t *testing.T) {
	for _, script := range []string{
		"return redis.call('LLEN', KEYS[1])",
		"return redis.call('SET', '{q}flag', 'new', 'NX')",
		"error(redis.call('GET', '{q}flag'))",
		"if redis.call('GET', '{q}flag') then redis.call('SELECT', 1) end",
	} {
		for _, pipelined := range []int{1, 2} {
			withCutOffLeader(t, func(s *session) {
				s.want(slices.Repeat([]string{evalOf(script, "1 q"), "TRYAGAIN"}, pipelined)...)
			})
		}
	}
}

func TestGC4_ACutOffLeaderPutsOnlyGroupsOfItsOwnShardInDoubt(t *testing.T) {
	const push = "redis.call('RPUSH', KEYS[1], 'x') redis.call('RPUSH', KEYS[2], 'x')"
	withCutOffLeader(t, func(s *session) { s.want(evalOf(push, "2 q q"), "OUTCOMEUNKNOWN") })

	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 0)
		s := c.connect(plainPort, 0)
		s.heat(low)
		before := c.Servers[0].Node().Store().Counters().ReadsByLeader
		s.want(evalOf(push, "2 "+low+" "+high), "(nil)")
		if confirmed := c.Servers[0].Node().Store().Counters().ReadsByLeader - before; confirmed < 2 {
			t.Errorf("a commit on two shards followed %d confirmed reads", confirmed)
		}
		c.withEachPeer(0, c.Network.CutBoth)
		defer c.withEachPeer(0, c.Network.HealBoth)
		s.want(evalOf(push, "2 "+low+" "+high), "TRYAGAIN")
	})
}

func TestLR2_ARestartedReplicaDoesNotSetTheTimeBack(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.lead("k", 0)
		c.connect(plainPort, 0).want("SET k v EX 130", "OK")
		c.must(c.Servers[1].Stop())
		time.Sleep(30 * time.Second)
		c.must(c.Servers[1].Start())
		time.Sleep(5 * time.Second)
		want := c.connect(plainPort, 0).do("TTL k").Int
		wantAbout(t, "TTL", c.connect(plainPort, 1).do(laterCall("other", "TTL k")), want)
	})
}

func TestLR2_LocalReadsGoByShardTime(t *testing.T) {
	withWrongClock(t, func(t *testing.T, s *session) {
		k := low + "k"
		s.want("SET "+k+" v EX 130", "OK")
		s.heat(low)
		time.Sleep(3 * time.Second) // the shard's last version no longer tells its time
		wantAbout(t, "TIME", s.do("EVAL "+scriptTime+" 1 "+low), time.Now().Unix())
		wantAbout(t, "TTL", s.do(laterCall(low, "TTL "+k)), 127)
		s.want(laterCall(low, "EXPIREAT "+k+" "+in(time.Minute)), "1", "EXISTS "+k, "1")
	})
}

func TestLR3_AnExpiredKeyIsAbsentAndCausesNoConflict(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		for node := range c.Servers {
			s := c.connect(plainPort, node)
			s.want("DEL k", "0", "RPUSH k a b", "2", "PEXPIRE k 1", "1")
			time.Sleep(2 * time.Millisecond)
			before := c.committed()
			s.want(laterCall("{k}other", "RPUSH k c"), "1")
			if n := c.committed() - before; n != 1 {
				t.Errorf("node %d sent %d transactions", node, n)
			}
			s.want("DEL k", "1")
		}
	})
}

// A transaction has been applied in its home shard. The replicas of the other still have the old value, under a lock.
func TestLR3_ALockedKeyIsNotTakenForCurrent(t *testing.T) {
	for request, want := range map[string]string{"GET " + high: `"newer"`, "APPEND " + high + " x": "6"} {
		withFailpoints(t, func(t *testing.T, c *cluster, points *failpoint.Set) {
			s := c.connect(plainPort, 2)
			s.want("SET "+high+" old", "OK")
			points.Hook(func(name failpoint.Name) {
				if name == failpoint.TxnCommitted {
					time.Sleep(200 * time.Millisecond)
				}
			})
			defer c.connect(plainPort, 0).start("MSET "+low+" newer "+high+" newer", "OK")()
			time.Sleep(10 * time.Millisecond)
			s.want("GET "+low, `"newer"`)
			s.want(laterCall(high+"other", request), want)
		})
	}
}

func TestLR3_ScriptsDoNotDependOnAReplicaThatIsBehind(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		c.lead("k", 0)
		s := c.connect(plainPort, 1)
		c.Servers[1].HangApply()
		defer c.Servers[1].Unhang()
		s.want("SET k 0", "OK", laterCall("other", "INCR k"), "1")
		for n := 2; n < 6; n++ {
			s.wantPromptly(laterCall("other", "INCR k"), strconv.Itoa(n))
		}
	})
}

func TestLR4_DryRunsBatchReadsAndLeaveNoTrace(t *testing.T) {
	const sum = "local sum = 0 for i = 0, 299 do local n = redis.call('HGET', redis.call('GET', '{q}'..i) or 'none', 'n') " +
		"if n then sum = sum + n else redis.call('SET', 'guessed', 1) end end return sum"
	withOutsider(t, func(c *cluster, outsider, leader int) {
		c.connect(plainPort, leader).pipeline(forEach(numbered(300, "{q}"), "SET $key $key-job", "HSET $key-job n 2 data "+strings.Repeat("x", 2000))...)
		s, began := c.connect(plainPort, outsider), time.Now()
		s.want(evalOf(sum, "0"), "600")
		if trips := time.Since(began) / (2 * hop); trips > 30 {
			c.t.Errorf("900 reads took %d round trips", trips)
		}
		s.want("EXISTS guessed", "0")
	})
}

func TestLR4_OnlyRealReadsAreDeniedAndAudited(t *testing.T) {
	const script = "for i = 0, ARGV[1] - 1 do if not redis.call('GET', 'a/{q}'..i) then redis.call('GET', 'b/k') end end"
	withSecureCluster(t, 4, func(t *testing.T, c *cluster) {
		for node := range c.Servers {
			s := c.logIn(nil, "limited", plainPort, node)
			s.fill("a/{q}", 20)
			c.Audit.Take()
			s.want(evalOf(script, "0 20"), "(nil)", evalOf(script, "0 21"), "NOPERM")
			if lines := c.Audit.Take(); len(lines) != 1 {
				t.Errorf("node %d audited %+v", node, lines)
			}
		}
	})
}

func TestLR5_TheTimeOfReadsCountsOnlyTowardTheTotalLimit(t *testing.T) {
	// Each read names the next, so none can be batched.
	const follow = "local k = '{q}0' for i = 1, 150 do k = redis.call('GET', k) end return redis.call('INCR', KEYS[1])"
	options := nodetest.Options{Nodes: 2, Shards: 1, ReplicationFactor: 1, Latency: 25 * time.Millisecond}
	withCluster(t, options, func(t *testing.T, c *cluster) {
		leader, chain := c.leaderOf("q"), "MSET"
		for i := range 150 {
			chain += fmt.Sprintf(" {q}%d {q}%d", i, i+1)
		}
		s, near := c.connect(plainPort, 1-leader), c.connect(plainPort, leader)
		near.want(chain, "OK")
		s.want("MULTI", "OK", evalOf(follow, "1 q"), "QUEUED", "EXEC", "[1]")

		// A command that queues behind the script is served too, and the script survives the conflict.
		wait := s.start(evalOf(follow, "1 q"), "11")
		time.Sleep(100 * time.Millisecond)
		c.connect(plainPort, 1-leader).want("APPEND q 0", "2")
		wait()
	})
}

func TestGC9_PlainCommandsStarveNoScriptOrMove(t *testing.T) {
	for _, plain := range []string{"RPOP q", "LPUSH q $n", "INCR n"} {
		withCluster(t, nodetest.Options{Shards: 2, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
			c.lead("q", 0)
			c.lead("n", 0)
			s := c.connect(plainPort, 1)
			s.want("RPUSH q "+strings.Join(numbered(20_000, ""), " "), "20000")
			for i := range 6 {
				c.Servers[i%3].SlowLog(5 * time.Millisecond)
				defer c.keepWriting(i%3, plain)()
			}
			for _, lines := range [][]string{
				{"RPOPLPUSH q {q}active"},
				{"BRPOPLPUSH q " + low + " 0"},
				{evalOf("return redis.call('LPUSH', KEYS[1], 'x')", "1 q")},
				{"MULTI", "LPUSH q x", "PUBLISH channel x", "EXEC"},
				{"EVAL " + incrementScript + " 1 n"},
				{evalOf("for i = 1, 600 do redis.call('GET', '{n}'..i) end return redis.call('INCR', 'n')", "0")},
			} {
				began := time.Now()
				reply := s.pipeline(lines...)[len(lines)-1]
				took := time.Since(began)
				if reply.Kind == respclient.Error || took > time.Second {
					t.Fatalf("%q beside %s got %v after %v of virtual time", lines, plain, reply, took)
				}
			}
			c.startEach(2, numbered(8, ""), evalOf("return redis.call('RPOP', KEYS[1]) and 1", "1 q"), "1")()
		})
	}
}
