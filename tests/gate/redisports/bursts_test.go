package redisports

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// A burstPath is a way to change one contended key, and a key of the caller's own in another shard.
type burstPath struct {
	name   string
	onList bool
	call   func(c *burstCaller) respclient.Reply // null if it has given up
}

var burstPaths = []burstPath{
	{name: "script", call: func(c *burstCaller) respclient.Reply {
		// The contended key comes second, so a node has to find out which one it is.
		return c.do(evalOf("return redis.call('SET', KEYS[1], redis.call('INCR', KEYS[2]))", "2 "+c.own+" "+c.hot))
	}},
	{name: "watch", call: func(c *burstCaller) respclient.Reply {
		ctx, cancel := context.WithTimeout(c.tb.Context(), executor.Timeout) // it still awaits the reply to EXEC
		defer cancel()
		for {
			value, err := c.conn.Do(ctx, "WATCH", c.hot)
			if err == nil && value.Kind != respclient.Error {
				value, err = c.conn.Do(ctx, "GET", c.hot)
			}
			if err != nil || value.Kind == respclient.Error {
				return value
			}
			n, _ := strconv.Atoi(value.Text) // an absent key counts as 0
			if reply := c.do("MULTI", fmt.Sprint("SET ", c.hot, " ", n+1), "SET "+c.own+" 1", "EXEC"); reply.Kind != respclient.Null {
				return reply
			}
		}
	}},
	{name: "multi", call: func(c *burstCaller) respclient.Reply {
		return c.do("MULTI", "INCR "+c.hot, "SET "+c.own+" 1", "EXEC")
	}},
	{name: "blmove", onList: true, call: func(c *burstCaller) respclient.Reply {
		return c.do("BLMOVE " + c.hot + " " + c.own + " LEFT LEFT 5")
	}},
	{name: "blpop", onList: true, call: func(c *burstCaller) respclient.Reply {
		return c.do("BLPOP " + c.own + " " + c.hot + " 5")
	}},
}

type burstCaller struct {
	tb       testing.TB
	conn     *respclient.Conn
	hot, own string
}

// do sends a pipeline and returns its last reply.
func (c *burstCaller) do(lines ...string) respclient.Reply {
	var commands [][]string
	for _, line := range lines {
		commands = append(commands, strings.Split(line, " "))
	}
	replies, err := c.conn.Pipeline(c.tb.Context(), commands...)
	if err != nil {
		c.tb.Errorf("%.60q: %v", lines[0], err)
		return respclient.Reply{Kind: respclient.Error}
	}
	return replies[len(replies)-1]
}

type burstResult struct {
	calls, committed, inDoubt int
	elapsed                   time.Duration // until the last reply
}

func (r burstResult) rate() float64 { return float64(r.committed) / r.elapsed.Seconds() }

// run makes calls through all nodes, so many at a time, and checks that the replies agree with the data.
func (p burstPath) run(tb testing.TB, cluster *nodetest.Cluster, calls, atOnce int) burstResult {
	name := fmt.Sprint(p.name, time.Now().UnixNano())
	callers := make([]*burstCaller, 1+calls)
	for i := range callers {
		conn, err := cluster.Dial(tb.Context(), plainPort.of(i%len(cluster.Servers)))
		if err != nil {
			tb.Fatal(err)
		}
		defer conn.Close()
		callers[i] = &burstCaller{tb, respclient.NewConn(conn), high + name, fmt.Sprint(low, name, "-", i)}
	}
	first, callers := callers[0], callers[1:] // it prepares and checks the data
	if p.onList {
		first.do("RPUSH " + first.hot + strings.Repeat(" x", calls))
	}
	replies, began := make(chan respclient.Reply, calls), time.Now()
	for some := range slices.Chunk(callers, atOnce) {
		var running sync.WaitGroup
		for _, c := range some {
			running.Go(func() { replies <- p.call(c) })
		}
		running.Wait()
	}
	close(replies)
	r := burstResult{calls: calls, elapsed: time.Since(began)}
	for reply := range replies {
		switch {
		case reply.Kind == respclient.Null, strings.Contains(reply.Text, "TRYAGAIN"):
		case strings.HasPrefix(reply.Text, "OUTCOMEUNKNOWN"):
			r.inDoubt++
		case reply.Kind == respclient.Error:
			tb.Fatalf("a caller got %v", reply)
		default:
			r.committed++
		}
	}
	var applied int
	if p.onList {
		applied = calls - int(first.do("LLEN "+first.hot).Int)
	} else {
		applied = int(first.do("INCRBY " + first.hot + " 0").Int)
	}
	if applied < r.committed || applied > r.committed+r.inDoubt {
		tb.Errorf("%d calls were applied, but their replies say %+v", applied, r)
	}
	return r
}

// burst starts as many calls at once as would take a multiple of their time limit at the serial rate.
func (p burstPath) burst(tb testing.TB, cluster *nodetest.Cluster, serialRate, multiple float64) burstResult {
	calls := int(multiple*serialRate*executor.Timeout.Seconds()) + 1
	return p.run(tb, cluster, calls, calls)
}

// The long round trip keeps the number of callers small.
func TestGC10_ABurstOnOneKeyCommitsNearTheSerialRate(t *testing.T) {
	for _, p := range burstPaths {
		t.Run(p.name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c *cluster) {
				serial := p.run(t, c.Cluster, 6, 1).rate()
				before := c.committed()
				r := p.burst(t, c.Cluster, serial, 8)
				attempts := c.committed() - before
				t.Logf("%d of %d calls committed in %v with %d attempts, at %.2f times the serial rate; %d are in doubt",
					r.committed, r.calls, r.elapsed, attempts, r.rate()/serial, r.inDoubt)
				if r.rate() < 0.7*serial || 50*r.inDoubt >= r.calls {
					t.Error("want at least 0.7 times the rate, and under 2 % in doubt")
				}
				if p.name == "watch" && attempts > 2*r.calls+5*r.committed { // virtual time hides what they cost
					t.Error("the losers have not taken turns")
				}
			})
		})
	}
}

// BenchmarkBursts runs three nodes in this process, in real time and with round trips of 2 ms. Give it -benchtime 1x.
func BenchmarkBursts(b *testing.B) {
	cluster := nodetest.Start(b, withPorts(nodetest.Options{Latency: time.Millisecond, WrapDisk: nodetest.BenchmarkDisk}))
	for _, p := range burstPaths {
		b.Run(p.name, func(b *testing.B) {
			serial := p.run(b, cluster, 30, 1).rate()
			for _, multiple := range []float64{0.5, 2, 8} {
				b.Run(fmt.Sprint(multiple, "x"), func(b *testing.B) {
					r := p.burst(b, cluster, serial, multiple)
					b.ReportMetric(float64(r.calls), "calls")
					b.ReportMetric(float64(r.committed), "committed")
					b.ReportMetric(100*r.rate()/serial, "%serial")
					b.ReportMetric(100*float64(r.inDoubt)/float64(r.calls), "%doubt")
				})
			}
		})
	}
}
