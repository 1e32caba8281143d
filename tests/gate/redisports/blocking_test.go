package redisports

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// park sends a command on a new connection, and gives it time to be queued.
func (c *cluster) park(node int, pairs ...string) (wait func()) {
	defer time.Sleep(50 * time.Millisecond)
	return c.connect(plainPort, node).start(pairs...)
}

func (s *session) wantBytes(want string) {
	s.t.Helper()
	_ = s.raw.SetReadDeadline(time.Now().Add(time.Minute))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(s.raw, got); string(got) != want {
		s.t.Fatalf("received %q (%v), want %q", got, err, want)
	}
}

func (s *session) wantBlocked(n int) {
	s.t.Helper()
	time.Sleep(50 * time.Millisecond)
	if info := s.do("INFO clients").Text; !strings.Contains(info, fmt.Sprintf("blocked_clients:%d\r", n)) {
		s.t.Fatalf("want %d blocked clients: %s", n, info)
	}
}

func TestBlockingCommands(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SELECT 3", "OK", "SET text v", "OK", "XADD old 1-1 f v", `"1-1"`)
		for _, row := range [][3]string{
			{"BLPOP bar foo 0", "RPUSH foo a b", `["foo" "a"]`},
			{"BRPOP bar foo 0", "RPUSH bar a b", `["bar" "b"]`},
			{"BZPOPMIN foo 0", "ZADD foo 1 a 2 b", `["foo" "a" "1"]`},
			{"BZPOPMAX foo 0", "ZADD foo 1 a 2 b", `["foo" "b" "2"]`},
			{"XREAD BLOCK 0 STREAMS foo $", "XADD foo 1-1 f v", `[["foo" [["1-1" ["f" "v"]]]]]`},
			{"XREAD BLOCK 0 STREAMS old $", "XADD old 2-1 f v", `[["old" [["2-1" ["f" "v"]]]]]`},
			{"XREAD BLOCK 500 STREAMS old 9", "XADD old 3-1 f v", "(nil)"},
			{"XREAD BLOCK 0 STREAMS old foo $ 0", "XADD foo 1-1 f v", `[["foo" [["1-1" ["f" "v"]]]]]`},
			{"BLMOVE foo bar LEFT LEFT 0", "RPUSH foo a b", `"a"`},
			{"BRPOPLPUSH foo bar 0", "EVAL redis.call('RPUSH','foo','a','b');redis.call('RPUSH','bar','c') 0", `"b"`},
			{"BLMPOP 0 2 bar foo RIGHT COUNT 2", "RPUSH foo a b c", `["foo" ["c" "b"]]`},
			{"BZMPOP 0 2 bar foo MIN", "ZADD foo 1 a 2 b", `["foo" [["a" "1"]]]`},
			{"BLPOP foo 0.5", "ZADD foo 1 a", "(nil)"},
		} {
			wait := c.park(1, "SELECT 3", "OK", row[0], row[2], "PING", "PONG")
			s.do(row[1])
			wait()
			s.pipeline("DEL foo", "DEL bar")
		}
		s.want("BLPOP foo text 0", "WRONGTYPE", "BLPOP foo -1", "ERR timeout is negative", "BLPOP foo x", "ERR timeout is not",
			"BLPOP foo ", "ERR timeout is not",
			"XREAD STREAMS old $", "(nil)", "XREAD STREAMS old foo 0", "ERR Unbalanced", "XREAD BLOCK 0 STREAMS text 0", "WRONGTYPE",
			"RPUSH foo a", "1", "RPUSH bar b", "1", "BLPOP bar foo 0.001", `["bar" "b"]`, "BLPOP bar foo text 0.001", `["foo" "a"]`)

		s.want("MULTI", "OK", "BLPOP foo 0", "QUEUED", "RPUSH foo a", "QUEUED", "BLPOP bar foo 0", "QUEUED", "BRPOPLPUSH foo bar 0", "QUEUED",
			"EXEC", `[(nil) 1 ["foo" "a"] (nil)]`, "EVAL return(redis.call('BLMPOP',0,1,'foo','LEFT')) 0", "(nil)",
			"EVAL return(redis.call('XREAD','STREAMS','old',3)) 0", `[["old" [["3-1" ["f" "v"]]]]]`)

		leader := c.leaderOf("foo")
		c.connect(clusterPort, (leader+1)%3).want("BLPOP foo 0", movedTo("foo", leader), "BLPOP foo bar 0", "CROSSSLOT")
		c.connect(clusterPort, leader).want("RPUSH foo a", "1", "BLPOP foo 0", `["foo" "a"]`)

		s.send("HELLO 3\r\nXREAD COUNT 1 STREAMS old 0\r\nQUIT\r\n")
		if got := s.rest(); !strings.Contains(got, "%1\r\n$3\r\nold\r\n*1\r\n*2\r\n") {
			t.Errorf("XREAD does not return a map in RESP3: %q", got)
		}
	})
}

func TestKeysArePreferredInTheGivenOrder(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		leader := c.leaderOf("high")
		s, far := c.connect(plainPort, leader), (leader+1)%3
		s.want("RPUSH low x", "1")

		// The earlier client reserves an element of both keys, but takes only one.
		wait := c.park(far, "BLPOP {high}er high 0", `["{high}er" "a"]`)
		s.want("RPUSH {high}er a", "1", "RPUSH high b", "1", "BLPOP high low high 1", `["high" "b"]`)
		wait()

		// A repeated key reserves one element.
		c.connect(plainPort, far).send("BLPOP high high 0\r\n")
		time.Sleep(time.Second)
		c.withEachPeer(far, c.Network.CutBoth)
		s.want("RPUSH high c d", "2", "BLPOP high low 1", `["high" "c"]`)
	})
}

func TestAWokenClientStillPrefersItsFirstKey(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for round := range 30 {
			wait := c.park(round%3, "BLPOP {q}high {q}low 0", `["{q}high" "a"]`)
			s.want("MULTI", "OK", "RPUSH {q}high a", "QUEUED", "RPUSH {q}low b", "QUEUED", "EXEC", "[1 1]")
			wait()
			s.want("LPOP {q}low", `"b"`)
		}
	})
}

func TestBL1_ALargeCountLeavesTheElementsOfEarlierWaiters(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		const pop = "BLMPOP 1.5 2 {o}a {o}b LEFT COUNT "
		leader := c.leaderOf("{o}a")
		waits := []func(){
			c.park((leader+1)%3, pop+"1", `["{o}a" ["1"]]`), // It has the longest way.
			c.park(leader, pop+"10", `["{o}a" ["2" "3"]]`),
			c.park(leader, pop+"10", `["{o}b" ["1" "2" "3"]]`),
			c.park(leader, pop+"1", "(nil)"),
		}
		c.connect(plainPort, leader).want("MULTI", "OK", "RPUSH {o}a 1 2 3", "QUEUED", "RPUSH {o}b 1 2 3", "QUEUED", "EXEC", "[3 3]")
		for _, wait := range waits {
			wait()
		}
	})
}

func TestBL1_WaitersAreServedInOrder(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		var waits []func()
		for i := range 12 {
			waits = append(waits, c.park(i%3, "BLPOP q 0", fmt.Sprintf(`["q" "%d"]`, i)))
		}
		for i, wait := range waits {
			if i == 4 {
				c.lead("q", (c.leaderOf("q")+1)%3)
			}
			newcomer := c.connect(plainPort, c.leaderOf("q"))
			if n := c.entriesOf(func() { newcomer.want(fmt.Sprint("RPUSH q ", i), "1", "BLPOP q 0.1", "(nil)"); wait() }); n != 2 {
				t.Errorf("a push and its pop took %d log entries", n)
			}
		}
	})
}

func TestBL1_WaitersPopConcurrently(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		for i := range 60 {
			defer c.park(i%3, "BLPOP q 0", `["q" "x"]`)()
		}
		s := c.connect(plainPort, 0)
		if n := c.entriesOf(func() { s.want("RPUSH q"+strings.Repeat(" x", 60), "60"); time.Sleep(time.Second) }); n > 20 {
			t.Errorf("60 pops took %d log entries", n)
		}
	})
}

func TestAReaderOfManyStreamsReadsThemTogether(t *testing.T) {
	withOutsider(t, func(c *cluster, outsider, leader int) {
		s, keys := c.connect(plainPort, leader), ""
		const streams = 30
		for i := range streams {
			keys += fmt.Sprint(" {q}", i)
			s.do(fmt.Sprint("XADD {q}", i, " 1-1 f v"))
		}
		before := c.Servers[leader].Node().Store().Counters().ReadsByLeader
		wait := c.park(outsider, "XREAD BLOCK 0 STREAMS"+keys+strings.Repeat(" 1-1", streams), `[["{q}7" [["2-1" ["f" "v"]]]]]`)
		time.Sleep(30 * time.Second)
		if n := c.Servers[leader].Node().Store().Counters().ReadsByLeader - before; n > 15*streams {
			c.t.Errorf("waiting for %d streams took %d reads", streams, n)
		}
		s.do("XADD {q}7 2-1 f v")
		wait()
	})
}

func TestBL2_WaitingWritesNothing(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		time.Sleep(10 * time.Second)
		if n := c.entriesOf(func() {
			for range 5 {
				s.want("BRPOP a b c d 1", "(nil)")
			}
		}); n != 0 {
			t.Errorf("waiting took %d log entries", n)
		}
		if stats := s.do("INFO commandstats").Text; !strings.Contains(stats, "brpop:calls=5,usec=0,") {
			t.Errorf("waiting counts as latency: %s", stats)
		}
		c.wantNoMemoryHeld()
	})
}

func TestBL4_NothingIsPoppedForAClosedConnection(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, closed, killed, stopped := c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 0)
		id := killed.do("CLIENT ID").String()
		for _, w := range []*session{closed, killed} {
			w.send("PING\r\nBLPOP q 0\r\nLPOP q\r\n")
			w.wantBytes("+PONG\r\n")
		}
		s.wantBlocked(2)
		closed.send(strings.Repeat("PING\r\n", 20000))
		closed.raw.Close()
		s.want("CLIENT KILL id "+id, "1", "RPUSH q a", "1")
		s.wantBlocked(0)
		s.want("LLEN q", "1")
		c.wantNoMemoryHeld()

		s.send("BLPOP other 0\r\n" + strings.Repeat("PING\r\n", 6<<20))
		if got := s.rest(); !strings.HasPrefix(got, "-TRYAGAIN the client sent too many") {
			t.Errorf("unbounded input was answered with %.100q", got)
		}

		stopped.send("BLPOP other 0\r\n")
		time.Sleep(time.Second)
		c.must(c.Servers[0].Stop())
		if got := stopped.rest(); got != "" {
			t.Errorf("a stopping node replied %q", got)
		}
	})
}
