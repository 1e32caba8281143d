package redisports

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// parallelOnLastNode gives the third node --redis-parallel-pipelines.
var parallelOnLastNode = nodetest.Options{Configure: func(i int, c *config.Config) { c.RedisParallelPipelines = i == 2 }}

func TestRP1_APipelineActsLikeItsCommandsOneByOne(t *testing.T) {
	withCluster(t, parallelOnLastNode, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 0)
		random, model := rand.New(rand.NewPCG(1, 2)), make(map[string]int)
		value := func(key string) string {
			if n, exists := model[key]; exists {
				return fmt.Sprintf(`"%d"`, n)
			}
			return "(nil)"
		}
		clustered := c.connect(clusterPort, 0)
		for _, s := range []*session{c.connect(plainPort, 0), clustered, c.connect(plainPort, 1), c.connect(plainPort, 2)} {
			var pairs []string
			for i := range 400 {
				keys := []string{low, low + "2", lower, high}
				key, other := keys[random.IntN(4)], keys[random.IntN(4)]
				if s == clustered {
					other = key
				}
				switch random.IntN(15) {
				case 0:
					model[key] = i
					pairs = append(pairs, fmt.Sprintf("SET %s %d", key, i), "OK")
				case 1:
					pairs = append(pairs, "GETDEL "+key, value(key))
					delete(model, key)
				case 2, 3:
					model[key]++
					pairs = append(pairs, "INCR "+key, strconv.Itoa(model[key]))
				case 4:
					model[key]++
					pairs = append(pairs, "EVAL "+incrementScript+" 1 "+key, strconv.Itoa(model[key]))
				case 5:
					model[key]++
					pairs = append(pairs, "MULTI", "OK", "INCR "+key, "QUEUED", "EXEC", fmt.Sprintf("[%d]", model[key]))
				case 6:
					pairs = append(pairs, "PING", "PONG", "PFCOUNT h", "UNSUPPORTED")
				case 7, 8:
					model[key], model[other] = i, i
					pairs = append(pairs, fmt.Sprintf("MSET %s %d %s %d", key, i, other, i), "OK")
				case 9:
					pairs = append(pairs, "MGET "+key+" "+other, "["+value(key)+" "+value(other)+"]")
				default:
					pairs = append(pairs, "GET "+key, value(key))
				}
			}
			s.want(pairs...)
		}
	})
}

// A cache lease delays the first write of a pipeline, and another connection looks for the later ones.
func TestRP2_NoWriteOvertakesOneThatWaitsForACacheLease(t *testing.T) {
	withCluster(t, parallelOnLastNode, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 0)
		observer := c.connect(plainPort, 0)
		for i, tc := range []struct {
			port       port
			node       int
			otherShard string // what the observer sees there
		}{
			{plainPort, 0, "(nil)"},
			{plainPort, 1, "(nil)"},
			{plainPort, 2, `"1"`},
			{clusterPort, 0, `"1"`},
		} {
			leased, sameSlot, otherShard := fmt.Sprint(low, "leased", i), fmt.Sprint(low, i), fmt.Sprint(high, i)
			c.leaseAndFallSilent(leased)
			wait := c.connect(tc.port, tc.node).start(
				"INCR "+leased, "1", "INCR "+sameSlot, "1", "INCR "+otherShard, "1", "INCR "+leased, "2", "GET "+leased, `"2"`)
			time.Sleep(100 * time.Millisecond)
			observer.want("GET "+otherShard, tc.otherShard, "GET "+sameSlot, "(nil)", "GET "+leased, "(nil)")
			wait()
		}
		c.wantNoMemoryHeld()
	})
}

// leaseAndFallSilent leaves a lease on a key whose holder acknowledges no revocation.
func (c *cluster) leaseAndFallSilent(key string) *client.Client {
	var silent atomic.Bool
	holder, err := client.Open(c.t.Context(), c.Servers[0].Address(), client.WithCache(1<<20), client.WithLeases(low+"leased"),
		client.WithClock(clock.NewVirtual()), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			return mutable{conn, &silent}, err
		}))
	c.must(err)
	c.t.Cleanup(func() { holder.Close() })
	c.eventually("the key is leased", func() bool {
		item, _ := holder.Get(c.t.Context(), key) // the key does not exist
		return item.Served.Lease == client.LeaseGranted
	})
	silent.Store(true)
	return holder
}

type mutable struct {
	net.Conn
	silent *atomic.Bool
}

func (m mutable) Write(p []byte) (int, error) {
	if m.silent.Load() {
		return len(p), nil
	}
	return m.Conn.Write(p)
}

// Reads on several shards are sent at once. Here the first is delayed until both keys have been written.
func TestRP2_ALaterReadDoesNotSeeAnEarlierState(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		reader, writer := c.connect(plainPort, 0), c.connect(plainPort, 2)
		for _, value := range []string{"created", "changed"} {
			c.Network.Cut(0, 1)
			quoted := strconv.Quote(value)
			wait := reader.start("GET "+high, quoted, "GET "+low, quoted, "GET "+high, quoted)
			time.Sleep(100 * time.Millisecond)
			writer.want("SET "+low+" "+value, "OK", "SET "+high+" "+value, "OK")
			c.Network.Heal(0, 1)
			wait()
		}
	})
}

// A client sends a redirected command again, so nothing behind it in that slot may be applied first.
func TestRP2_NothingOvertakesARedirectedCommand(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.connect(clusterPort, 1).pipeline("SET "+low+" 5", "MULTI", "INCR "+low, "EXEC")
		if got := c.connect(plainPort, 0).do("GET " + low); got.Text == "1" {
			t.Error("the transaction was applied before the SET that preceded it")
		}
	})
}

func TestAPipelineMayBeSentBeforeAnyReplyIsRead(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		var pairs []string
		for i := range 800 { // 12 MiB, which exceeds all buffers on the way
			text := strconv.Itoa(i) + strings.Repeat("x", 16<<10)
			pairs = append(pairs, "ECHO "+text, `"`+text+`"`)
		}
		s := c.connect(plainPort, 0)
		s.want(pairs...)
		time.Sleep(time.Minute) // no deadline of that exchange remains
		s.want("PING", "PONG")
		c.wantNoMemoryHeld()
	})
}

func TestLargeValues(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
		s, value := c.connect(plainPort, 1-c.leaderOf(low)), strings.Repeat("x", 1<<20)
		s.want("SET "+low+" "+value, "OK", "SET "+low+" x"+value, "TOOLARGE", "STRLEN "+low, "1048576")
		// The shard returns at most 16 MiB for one batch.
		for i, reply := range s.pipeline(slices.Repeat([]string{"GET " + low}, 20)...) {
			if reply.Text != value {
				t.Fatalf("reply %d is %.100s", i+1, reply)
			}
		}
		s.want("MGET"+strings.Repeat(" "+low, 20), "TOOLARGE the values on one shard") // a retry would not help
		c.wantNoMemoryHeld()
	})
}

func TestQuitEndsAPipeline(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		for _, last := range []string{"QUIT", "POST / HTTP/1.1", "*1\r\n:1"} {
			s := c.connect(plainPort, 0)
			s.send("SET k before\r\n" + last + "\r\nSET k after\r\n")
			if replies := s.rest(); !strings.HasPrefix(replies, "+OK\r\n") || strings.Count(replies, "\r\n") != 2 {
				t.Errorf("%q: the replies are %q", last, replies)
			}
			c.connect(plainPort, 0).want("GETDEL k", `"before"`)
		}
	})
}
