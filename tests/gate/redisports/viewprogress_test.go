package redisports

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// How a range is removed depends on what has been spent in its slot, and shows in the reply of ZSCAN.
func TestCO6_AViewTrimsAsItsShardDoes(t *testing.T) {
	const script = "for i = 1, 110 do redis.call('LPOS', KEYS[1], 'none') end " +
		"redis.call('ZREMRANGEBYRANK', KEYS[2], 0, 499) return #redis.call('ZSCAN', KEYS[2], 0)"
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 2}, func(t *testing.T, c *cluster) {
		s, members := c.connect(plainPort, 0), strings.Join(forEach(numbered(1000, ""), "$key $key"), " ")
		s.want("RPUSH "+low+strings.Repeat(" x", 20_000), "20000")
		c.Servers[0].SlowLog(400 * time.Millisecond) // or retries would never reach their deadline
		for _, set := range []string{low + "z", high} {
			s.want("ZADD "+set+" "+members, "1000")
			s.want(evalOf(script, "2 "+low+" "+set), "2")
		}
	})
}

func TestLR4_ADryRunEndsALoopThatItsGuessesKeepGoing(t *testing.T) {
	withOutsider(t, func(c *cluster, outsider, leader int) {
		reads := func() uint64 {
			n := c.Servers[leader].Node().Store().Counters()
			return n.ReadsByLeader + n.ReadsByReplica
		}
		s := c.connect(plainPort, outsider)
		s.want("SET {q}20 v", "OK", "SADD q 20 "+strings.Join(numbered(200, "other"), " "), "201")
		for _, test := range []string{"'EXISTS', '{q}'..i", "'SISMEMBER', 'q', i"} {
			before := reads()
			s.want(evalOf("local i = 0 repeat i = i + 1 until redis.call("+test+") == 1 return i", "0"), "20")
			if n := reads() - before; n > 2000 {
				c.t.Errorf("%s: 20 calls took %d reads", test, n)
			}
		}
	})
}

func TestCM4_AScriptThatIsTooLargeIsNotToldToRetryOnABusyKey(t *testing.T) {
	withFarData(t, func(c *cluster, near, far int) {
		c.connect(plainPort, near).want("RPUSH "+high+strings.Repeat(" x", 1000), "1000")
		defer c.produce(near, "RPUSH "+high+" x")()
		script := "redis.call('LPOP', KEYS[1])" + lasting(time.Second) + "for i = 2, #KEYS do redis.call('SETRANGE', KEYS[i], 1e6, 'x') end"
		keys := fmt.Sprint("21 ", high, " ", strings.Join(numbered(20, low), " "))
		c.connect(plainPort, far).want(evalOf(script, keys), "TOOLARGE too many")
	})
}
