package redisports

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// subscriber connects to a node and subscribes to a channel.
func (c *cluster) subscriber(node int, channel string) *session {
	c.t.Helper()
	s := c.connect(plainPort, node)
	s.want("SUBSCRIBE "+channel, fmt.Sprintf(`["subscribe" %q 1]`, channel))
	return s
}

func message(channel, payload string) string {
	return fmt.Sprintf(`["message" %q %q]`, channel, payload)
}

func (s *session) receive() respclient.Reply {
	s.t.Helper()
	defer time.AfterFunc(time.Minute, func() { s.raw.Close() }).Stop()
	reply, err := s.conn.Receive()
	if err != nil {
		s.t.Fatalf("no message arrived: %v", err)
	}
	return reply
}

// wantPushed checks that a subscriber gets these replies and no others.
func (s *session) wantPushed(replies ...string) {
	s.t.Helper()
	for _, want := range replies {
		if got := s.receive(); got.String() != want {
			s.t.Fatalf("received %.200s; want %.200s", got, want)
		}
	}
	s.want("PING", `["pong" ""]`)
}

func TestPubSubCommandsCoverAllNodes(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		a, b, p := c.subscriber(0, "news"), c.connect(clusterPort, 1), c.connect(plainPort, 2)
		b.send("SUBSCRIBE news news\r\nPSUBSCRIBE n* ne?s x*\r\nSSUBSCRIBE news\r\n")
		b.wantPushed(`["subscribe" "news" 1]`, `["subscribe" "news" 1]`,
			`["psubscribe" "n*" 2]`, `["psubscribe" "ne?s" 3]`, `["psubscribe" "x*" 4]`, `["ssubscribe" "news" 1]`)
		p.want("PUBSUB NUMSUB news none", `["news" 2 "none" 0]`, "PUBSUB NUMPAT", "3", "PUBSUB CHANNELS", `["news"]`, "PUBSUB CHANNELS x*", "[]",
			"PUBLISH news 1", "4", "SPUBLISH news 2", "1", "PUBLISH other 3", "0", "PUBLISH "+strings.Repeat("n", 5000)+" 4", "ERR a channel may have")
		a.wantPushed(message("news", "1"))
		b.wantPushed(message("news", "1"), `["pmessage" "n*" "news" "1"]`, `["pmessage" "ne?s" "news" "1"]`, `["smessage" "news" "2"]`)
		if list := c.connect(plainPort, 1).do("CLIENT LIST TYPE pubsub").Text; strings.Count(list, "\n") != 1 || !strings.Contains(list, "sub=1 psub=3 ssub=1") {
			t.Errorf("CLIENT LIST shows %q", list)
		}

		a.want("GET k", "ERR Can't execute 'get'", "PING x", `["pong" "x"]`,
			"UNSUBSCRIBE", `["unsubscribe" "news" 0]`, "UNSUBSCRIBE", `["unsubscribe" (nil) 0]`, "PING", "PONG")
		b.want("RESET", "RESET", "PING", "PONG")
		c.subscriber(1, "news").raw.Close()
		synctest.Wait()
		p.want("PUBLISH news 5", "0", "PUBSUB NUMPAT", "0", "PUBSUB SHARDCHANNELS", "[]")
		c.wantNoMemoryHeld()
	})
}

func TestARESP3SubscriberGetsPushesAndMayUseKeys(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.send("HELLO 3\r\nSUBSCRIBE c\r\nGET k\r\nPUBLISH c m\r\nUNSUBSCRIBE\r\nQUIT\r\n")
		const want = ">3 $9 subscribe $1 c :1 _ :1 >3 $7 message $1 c $1 m >3 $11 unsubscribe $1 c :0 +OK "
		if got := strings.ReplaceAll(s.rest(), "\r\n", " "); !strings.HasSuffix(got, want) {
			t.Errorf("got %q; want it to end with %q", got, want)
		}
	})
}

// holdUp delays what one node sends to another, too briefly to break their link.
func (c *cluster) holdUp(from, to int) {
	c.Network.Cut(from, to)
	time.AfterFunc(200*time.Millisecond, func() { c.Network.Heal(from, to) })
}

func TestPS1_RepliesWaitForTheOtherNodes(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		first, second := c.connect(plainPort, 1), c.connect(plainPort, 2)
		first.want("PUBLISH c 0", "0")
		synctest.Wait()
		c.holdUp(0, 1)
		s := c.subscriber(0, "c")
		c.holdUp(1, 0)
		first.want("PUBLISH c 1", "1")
		second.want("PUBLISH c 2", "1")
		s.wantPushed(message("c", "1"), message("c", "2"))
	})
}

func TestMessagesGoOnlyToNodesThatWantThem(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		const size = 1 << 20
		c.subscriber(1, "c").want("PSUBSCRIBE c*", `["psubscribe" "c*" 2]`)
		c.subscriber(2, "other").want("PSUBSCRIBE c?", `["psubscribe" "c?" 2]`)
		wanted, unwanted := c.Network.Carried(0, 1), c.Network.Carried(0, 2)
		c.connect(plainPort, 0).want("PUBLISH c "+strings.Repeat("m", size), "2")
		if wanted, unwanted = (c.Network.Carried(0, 1)-wanted)/size, (c.Network.Carried(0, 2)-unwanted)/size; wanted != 1 || unwanted != 0 {
			t.Errorf("the nodes got %d and %d copies; want 1 and 0", wanted, unwanted)
		}
	})
}

func TestPS3_ASlowSubscriberIsDisconnected(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		slow, quick, p := c.subscriber(0, "c"), c.subscriber(0, "c"), c.connect(plainPort, 0)
		payload := strings.Repeat("m", 1<<20)
		for sent := 1; p.do("PUBLISH c "+payload).Int == 2; sent++ {
			quick.receive()
			if sent == 10 && c.heldBytes() < 5<<20 || sent == 40 {
				t.Fatalf("after %d MiB, the subscriber is connected and %d bytes are charged", sent, c.heldBytes())
			}
		}
		quick.wantPushed(message("c", payload))
		_, _ = io.Copy(io.Discard, slow.raw) // it ends because the node has closed the connection
		c.wantNoMemoryHeld()
	})
}

func TestPS4_OnlyCommittedScriptsAndTransactionsPublish(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		const (
			script         = "EVAL return(redis.call('PUBLISH','c',redis.call('INCR',KEYS[1]))) 1 n"
			clients, calls = 6, 10
		)
		s, p := c.subscriber(0, "c"), c.connect(plainPort, 1)
		var racing sync.WaitGroup
		for i := range clients { // they conflict across nodes, and share groups within one
			racing.Go(c.connect(plainPort, i%3).start(slices.Repeat([]string{script, "1"}, calls)...))
		}
		racing.Wait()
		seen := make(map[string]bool)
		for range clients * calls {
			seen[s.receive().Items[2].Text] = true
		}
		if len(seen) != clients*calls {
			t.Errorf("%d different messages arrived; want %d", len(seen), clients*calls)
		}

		p.want("WATCH k", "OK", "SET k 1", "OK", "MULTI", "OK", "PUBLISH c watched", "QUEUED", "EXEC", "(nil)",
			"EVAL redis.call('PUBLISH','c','stopped');string.rep('x',1e12) 0", "TOOLARGE script exceeded",
			"EVAL_RO redis.call('PUBLISH','c','read-only') 0", "ERR Write commands",
			"EVAL redis.call('PUBLISH','c','failed');error('x') 0", "ERR",
			"MULTI", "OK", "PUBLISH c 1", "QUEUED", "EVAL redis.call('PUBLISH','c',2) 0", "QUEUED", "EXEC", "[1 (nil)]")
		s.wantPushed(message("c", "failed"), message("c", "1"), message("c", "2"))
	})
}

func TestPS4_MessagesWaitForTheirWrites(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.subscriber(0, "c")
		for _, pairs := range [][]string{
			{"SET k v", "OK", "PUBLISH c m", "1"},
			{"MULTI", "OK", "PUBLISH c m", "QUEUED", "SET k v", "QUEUED", "EXEC", "[1 OK]"},
			{"EVAL redis.call('PUBLISH','c','m');" + writeScript + " 1 k", "OK"},
		} {
			c.Servers[0].HangLog()
			wait := c.connect(plainPort, 0).start(pairs...)
			time.Sleep(50 * time.Millisecond)
			s.wantPushed()
			c.Servers[0].Unhang()
			wait()
			s.wantPushed(message("c", "m"))
		}
	})
}

func TestChannelsFollowThePermissionsOfKeys(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		root, other, s := c.withCertificate("root", plainPort, 0), c.withCertificate("reader", plainPort, 0), c.withCertificate("limited", plainPort, 0)
		other.want("SUBSCRIBE b", `["subscribe" "b" 1]`)
		s.want("PUBSUB CHANNELS", "[]", "SUBSCRIBE a/c b", "NOPERM",
			"MULTI", "OK", "SET a/k v", "QUEUED", "PUBLISH b m", "QUEUED", "EXEC", "NOPERM", "GET a/k", "(nil)",
			"PSUBSCRIBE a/*", `["psubscribe" "a/*" 1]`)
		other.wantPushed()
		root.want("PUBLISH a/c m", "1")
		s.wantPushed(`["pmessage" "a/*" "a/c" "m"]`)

		c.Access.Roles[2].Rules[0].Read = false
		c.StoreAccess()
		root.do("PUBLISH a/c secret")
		if got := s.rest(); got != "" {
			t.Errorf("after the revocation, the subscriber received %q", got)
		}
	})
}
