package redisports

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// scriptTime returns the seconds of TIME. It has no spaces, at which sessions split commands.
const scriptTime = "return(tonumber(redis.call('TIME')[1]))"

// withWrongClock runs a test against a node whose clock is wrong, in each direction, as the leader of
// the low keys and as a node that leads nothing.
func withWrongClock(t *testing.T, test func(*testing.T, *session)) {
	for _, skew := range []time.Duration{2 * time.Minute, -2 * time.Minute} {
		for _, leads := range []bool{false, true} {
			t.Run(fmt.Sprintf("skew=%v,leads=%t", skew, leads), func(t *testing.T) {
				var skews nodetest.Skews
				withCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, c *cluster) {
					other := c.leader(shardmap.SystemShard)
					wrong := (other + 1) % len(c.Servers)
					c.lead(high, other)
					c.lead(low, map[bool]int{false: other, true: wrong}[leads])
					s := c.connect(plainPort, wrong)
					s.want("PING", "PONG")
					skews.Set(wrong, skew)
					test(t, s)
				})
			})
		}
	}
}

// in returns the true time after a duration, in seconds.
func in(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).Unix(), 10) }

func wantAbout(t *testing.T, what string, got respclient.Reply, want int64) {
	t.Helper()
	if got.Kind != respclient.Int || got.Int < want-1 || got.Int > want+1 {
		t.Errorf("%s is %v, want %d", what, got, want)
	}
}

func TestT1_ShardTimeDecidesAbsoluteExpiration(t *testing.T) {
	withWrongClock(t, func(t *testing.T, s *session) {
		k, soon, past := low+"k", in(time.Minute), in(-time.Minute)
		s.want("SET "+k+" v", "OK", "EXPIREAT "+k+" "+soon, "1", "EXISTS "+k, "1")
		s.want("GETEX "+k+" EXAT "+soon, `"v"`, "EXISTS "+k, "1", "EXPIREAT "+k+" "+past, "1", "EXISTS "+k, "0")
		s.want("SET "+k+" me NX EXAT "+soon, "OK", "SET "+k+" you NX EXAT "+soon, "(nil)", "SET "+k+" v EXAT "+past, "OK", "EXISTS "+k, "0")

		// Later commands of a transaction see the outcome, whether or not it could do without a view.
		for at, want := range map[string]int64{soon: 1, past: 0} {
			for _, write := range []string{"SET " + k + " v EXAT " + at, "EXPIREAT " + k + " " + at, "EXPIREAT " + k + " " + at + " NX"} {
				replies := s.pipeline("SET "+k+" v", "MULTI", write, "EXISTS "+k, "EXEC", "EXISTS "+k)
				if exec := replies[4]; len(exec.Items) != 2 || exec.Items[1].Int != want || replies[5].Int != want {
					t.Errorf("%s: got %v, want the key to exist %d times", write, replies[4:], want)
				}
			}
		}
	})
}

func TestT1_ShardTimeDecidesTheRemainingTTL(t *testing.T) {
	withWrongClock(t, func(t *testing.T, s *session) {
		k := low + "k"
		s.want("SET "+k+" v EX 130", "OK")
		time.Sleep(30 * time.Second) // the shard's last version no longer tells its time
		wantAbout(t, "TTL", s.do("TTL "+k), 100)
		wantAbout(t, "TTL in a script", s.do("EVAL return(redis.call('TTL',KEYS[1])) 2 "+k+" "+high), 100)
		s.want("EXPIRE "+k+" 95 GT", "0", "EXPIRE "+k+" 105 LT", "0", "EXPIRE "+k+" 105 GT", "1")
		for _, other := range []string{lower, high} {
			wantAbout(t, "TTL beside a write of "+other, s.pipeline("MULTI", "SET "+other+" v", "TTL "+k, "EXEC")[3].Items[1], 105)
		}
	})
}

func TestT1_TimeIsShardTime(t *testing.T) {
	withWrongClock(t, func(t *testing.T, s *session) {
		now := time.Now().Unix()
		if got := s.do("TIME"); got.Items[0].Text != strconv.FormatInt(now, 10) {
			t.Errorf("TIME is %v, want %d", got, now)
		}
		wantAbout(t, "TIME in a script", s.do("EVAL "+scriptTime+" 1 "+low), now)
		wantAbout(t, "TIME in a script without keys", s.do("EVAL "+scriptTime+" 0"), now)
	})
}

func TestT1_TheMeanTTLOfInfoGoesByShardTime(t *testing.T) {
	withWrongClock(t, func(t *testing.T, s *session) {
		s.want("SET "+low+" v EX 100", "OK")
		time.Sleep(time.Second) // the estimate may be read from a follower
		_, field, _ := strings.Cut(s.do("INFO keyspace").Text, "avg_ttl=")
		if millis, _ := strconv.Atoi(strings.TrimSpace(field)); millis < 98_000 || millis > 100_000 {
			t.Errorf("avg_ttl is %q, want about 99 seconds", field)
		}
	})
}
