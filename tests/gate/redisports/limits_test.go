package redisports

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/tests/respclient"
)

// wantClosed requires that the node sends a reason and closes the connection, within a time.
func (s *session) wantClosed(reason string, within time.Duration) {
	s.t.Helper()
	start := time.Now()
	if text := s.rest(); !strings.Contains(text, reason) || time.Since(start) > within {
		s.t.Errorf("the connection was closed after %v with %.200q; want %q within %v", time.Since(start), text, reason, within)
	}
}

// lingering is how long a connection stays open after its last reply.
const lingering = time.Second

func TestOversizedAndMalformedRequestsAreRefusedAtOnce(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		bystander, megabyte := c.connect(plainPort, 0), "$1048576\r\n"+strings.Repeat("x", 1<<20)+"\r\n"
		for request, reason := range map[string]string{
			fmt.Sprintf("*%d\r\n", resp.MaxArgs+1):   "arguments",
			"*1\r\n$9000000000\r\n":                  "TOOLARGE Protocol error",
			"*20\r\n" + strings.Repeat(megabyte, 16): "at most 15728640 bytes",
			strings.Repeat("x", 1<<17):               "too big inline request",
			strings.Repeat("*1\r\n", 10_000):         "expected '$'",
		} {
			s := c.connect(plainPort, 0)
			s.send(request)
			s.wantClosed(reason, lingering)
			bystander.want("PING", "PONG")
		}
		costly := "*[" + strings.Repeat("a", 1<<20) + "]"
		bystander.want("KEYS "+costly, "ERR a pattern", "SCAN 0 MATCH "+costly, "ERR a pattern")
		c.wantNoMemoryHeld()
	})
}

func TestASlowRequestIsRefusedButAnIdleConnectionStays(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		idle, slow := c.connect(plainPort, 0), c.connect(plainPort, 0)
		slow.send("*2\r\n$4\r\nECHO\r\n$200000\r\n" + strings.Repeat("x", 100_000))
		for range 9 {
			time.Sleep(resp.RequestTimeout / 10)
			slow.send("x")
		}
		if c.heldBytes() < 100_000 {
			t.Error("the incomplete request is not charged")
		}
		slow.wantClosed("not complete within", resp.RequestTimeout/10+lingering)
		time.Sleep(2 * resp.AuthTimeout)
		idle.want("PING", "PONG")
		c.wantNoMemoryHeld()
	})
}

func TestUnauthenticatedClientsHaveSmallLimits(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		for request, reason := range map[string]string{"*17\r\n": "at most 16 arguments", "*1\r\n$5000\r\n": "at most 4096 bytes"} {
			s := c.anonymous(plainPort, 0)
			s.send(request)
			s.wantClosed(reason, lingering)
		}
		c.connect(plainPort, 0).wantClosed("", 10*time.Second) // it never begins the handshake

		s, user := c.anonymous(plainPort, 0), c.logIn(nil, "writer", plainPort, 0)
		s.want("PING", "NOAUTH")
		time.Sleep(resp.AuthTimeout - time.Second)
		s.want("RESET", "RESET", "AUTH secret", "WRONGPASS")
		s.wantClosed("did not authenticate", time.Second+lingering)
		user.want("SET k "+strings.Repeat("x", 5000), "OK")
	})
}

func TestAnUnauthenticatedClientThatNeverReadsTakesLittleMemory(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		c.anonymous(plainPort, 0).send(strings.Repeat("NOSUCHCOMMAND\r\n", 200_000))
		time.Sleep(time.Second)
		if held := c.heldBytes(); held > 128<<10 {
			t.Errorf("the client holds %d bytes", held)
		}
	})
}

func TestAClientThatNeverReadsIsBoundedAndDisconnected(t *testing.T) {
	const memory = 64 << 20
	withCluster(t, nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = memory }}, func(t *testing.T, c *cluster) {
		bystander := c.connect(plainPort, 0)
		bystander.want("SET k "+strings.Repeat("x", 1<<20), "OK")
		// The writes return values too.
		for _, request := range []string{"GET k\r\n", "GETEX k EX 1000\r\n"} {
			c.connect(plainPort, 0).send(strings.Repeat(request, 40))
			time.Sleep(time.Second)
			if held := c.heldBytes(); held < 1<<20 || held > memory/3 {
				t.Errorf("%q: %d bytes are charged for the unread replies", request, held)
			}
			bystander.want("STRLEN k", "1048576")
			time.Sleep(resp.WriteTimeout)
			if clients := bystander.do("CLIENT LIST").Text; strings.Count(clients, "\n") != 1 {
				t.Errorf("%q: the clients are %s", request, clients)
			}
			c.wantNoMemoryHeld()
		}
	})
}

func TestAQueuedTransactionIsBoundedAndCharged(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, set := c.connect(plainPort, 0), "SET k "+strings.Repeat("x", 1<<20)
		s.want("MULTI", "OK")
		for range 31 {
			s.want(set, "QUEUED")
		}
		s.want(set, "TOOLARGE the commands of a transaction")
		if held := c.heldBytes(); held < 31<<20 {
			t.Errorf("%d bytes are charged", held)
		}
		s.raw.Close()
		c.wantNoMemoryHeld()
	})
}

func TestAGracefulStopAnswersWhatItHasRead(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		idle, partial := c.connect(plainPort, 1), c.connect(clusterPort, 1)
		partial.send("*2\r\n$3\r\nGET")
		c.Servers[0].HangApply()
		wait := c.connect(plainPort, 1).start("INCR "+low, "1", "GET "+low, `"1"`)
		synctest.Wait()
		time.AfterFunc(500*time.Millisecond, c.Servers[0].Unhang)
		start := time.Now()
		c.must(c.Servers[1].Stop())
		wait()
		if took := time.Since(start); took > 5*time.Second || idle.rest() != "" || partial.rest() != "" {
			t.Errorf("the stop took %v, or sent something to an idle client", took)
		}
	})
}

func TestAStopDoesNotWaitForAClientThatNeverReads(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).send(strings.Repeat("COMMAND\r\n", 200))
		time.Sleep(time.Second)
		start := time.Now()
		c.must(c.Servers[0].Stop())
		if took := time.Since(start); took >= 10*time.Second {
			t.Errorf("the stop took %v, which is all of --stop-timeout", took)
		}
	})
}

// A panic would end the node, so every command gets arguments that it does not expect.
func TestEveryCommandAnswersAnyArguments(t *testing.T) {
	words := []string{
		"", "0", "1", "2", "-1", "16383", "16384", "65536", "9223372036854775807", "-9223372036854775808", "18446744073709551615",
		"k", "{k}2", "*", "[", "\\", "\r\n", "count", "match", "type", "id", "on", "auth", "setname", "get", "eval", "mset", "cluster",
	}
	names := slices.DeleteFunc(slices.Sorted(slices.Values(resp.Commands())), func(name string) bool {
		return slices.Contains([]string{"quit", "post", "host:", "hello", "client|kill"}, name) // they close it, or leave RESP2
	})
	sweep := func(t *testing.T, c *cluster) {
		random := rand.New(rand.NewPCG(3, 4))
		for _, p := range []port{plainPort, clusterPort} {
			s := c.connect(p, 0)
			for _, name := range names {
				var lines []string
				for i := range 20 {
					line := strings.Replace(name, "|", " ", 1)
					for range i % 5 {
						line += " " + words[random.IntN(len(words))]
					}
					lines = append(lines, line)
				}
				if slices.ContainsFunc(command.BlockingCommands, func(b *command.Blocking) bool { return b.Name == name }) {
					for _, line := range lines { // outside a transaction, it could wait forever
						s.pipeline("MULTI", line, "EXEC")
					}
					continue
				}
				s.pipeline(lines...)
				if strings.HasSuffix(name, "subscribe") { // these reply once for each argument
					for reply := s.do("RESET"); reply.Text != "RESET"; {
						reply = s.receive()
					}
				}
				s.pipeline(slices.Concat([]string{"RESET", "MULTI"}, lines[1+random.IntN(4):][:1], []string{"EXEC", "RESET"})...)
			}
			if reply := s.do("PING"); reply.Kind != respclient.Status {
				t.Errorf("the replies are out of step: %s", reply)
			}
		}
		c.wantNoMemoryHeld()
	}
	withNode(t, sweep)
	synctest.Test(t, func(t *testing.T) { // a node that belongs to no cluster has no shard map
		c := &cluster{Cluster: nodetest.New(t, withPorts(nodetest.Options{Nodes: 1})), t: t}
		c.must(c.Servers[0].Start())
		sweep(t, c)
	})
}
