package redisports

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

func TestPS3_SubscribersLearnOfAPartition(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		before, bystander, p := c.subscriber(0, "c"), c.subscriber(2, "c"), c.connect(plainPort, 1)
		c.Network.CutBoth(0, 1)
		p.want("PUBLISH c 1", "2")
		during := c.subscriber(0, "c")
		p.want("PUBLISH c 2", "1")
		c.Network.HealBoth(0, 1)
		if got := before.rest() + during.rest(); got != "" {
			t.Errorf("received %q", got)
		}
		after := c.subscriber(0, "c")
		p.do("PUBLISH c 3")
		after.wantPushed(message("c", "3"))
		bystander.wantPushed(message("c", "1"), message("c", "2"), message("c", "3"))
	})
}

func TestPS3_OnlySubscribersThatMissedAMessageAreDisconnected(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		quiet, missed, p := c.subscriber(0, "quiet"), c.connect(plainPort, 0), c.connect(plainPort, 1)
		missed.do("PSUBSCRIBE busy*")
		publishToManyChannels := func() {
			for i := range 2000 {
				p.do(fmt.Sprintf("PUBLISH %01000d m", i))
			}
		}
		p.want("PUBLISH quiet 1", "1")
		publishToManyChannels()
		time.Sleep(2 * time.Second)

		// A message still arrives if the partition ends before the receiver has given up the link.
		healLater := func() {
			time.Sleep(5 * time.Second)
			c.Network.HealBoth(0, 1)
		}
		c.Network.CutBoth(0, 1)
		p.do("PUBLISH busy1 lost")
		healLater()
		if got := missed.rest(); got != "" {
			t.Errorf("the subscriber that missed a message received %q", got)
		}
		p.want("PUBLISH quiet 2", "1")
		quiet.wantPushed(message("quiet", "1"), message("quiet", "2"))

		// The publisher's node no longer knows which channels were affected.
		c.Network.CutBoth(0, 1)
		p.do("PUBLISH quiet lost")
		publishToManyChannels()
		healLater()
		if got := quiet.rest(); got != "" {
			t.Errorf("the subscriber that missed a forgotten message received %q", got)
		}
	})
}

func TestPS3_AnIsolatedNodeDisconnectsOnlyItsOwnSubscribers(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		isolated, bystander := c.subscriber(0, "c"), c.subscriber(1, "c")
		c.Network.CutBoth(0, 1)
		c.Network.CutBoth(0, 2)
		isolated.rest()
		c.connect(plainPort, 2).do("PUBLISH c m")
		bystander.wantPushed(message("c", "m"))
		c.wantPubSubMetrics(0, "subscriptions 0", "dropped_subscribers_total 1", "lost_peers 2")
		c.wantPubSubMetrics(1, "subscriptions 1", "dropped_subscribers_total 0", "lost_peers 1")
		c.wantPubSubMetrics(2, "published_total 1")
	})
}

func (c *cluster) wantPubSubMetrics(node int, series ...string) {
	c.t.Helper()
	for _, want := range series {
		c.eventually("the metrics have "+want, func() bool {
			s := c.connect(adminPort, node)
			s.send("GET /metrics HTTP/1.0\r\n\r\n")
			return strings.Contains(s.rest(), "\nringfort_pubsub_"+want+"\n")
		})
	}
}

func TestPubSubSurvivesTheCrashOfAnotherNode(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		for node := range 3 {
			channel := fmt.Sprint("c", node)
			s := c.subscriber((node+1)%3, channel)
			c.connect(plainPort, node).want("PUBLISH "+channel+" before", "1")
			c.Servers[node].Crash(0, nil)
			time.Sleep(5 * time.Second)
			c.connect(plainPort, (node+2)%3).want("PUBLISH "+channel+" during", "1")
			c.must(c.Servers[node].Start())
			c.must(c.AwaitLeaders(t.Context()))
			c.connect(plainPort, node).want("PUBLISH "+channel+" after", "1")
			s.wantPushed(message(channel, "before"), message(channel, "during"), message(channel, "after"))
		}
	})
}

func TestSubscribersSurviveRestartsAndJoinsOfOtherNodes(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		for node := range 3 { // so that the restarted node has both the lower and the higher ID
			other, channel := (node+1)%3, fmt.Sprint("c", node)
			s := c.subscriber(other, channel)
			c.must(c.Servers[node].Stop())
			time.Sleep(5 * time.Second)
			c.must(c.Servers[node].Start())
			c.connect(plainPort, node).want("PUBLISH "+channel+" m", "1")
			s.wantPushed(message(channel, "m"))
		}
		c.must(c.AwaitLeaders(t.Context()))
		s := c.subscriber(0, "c")
		_, err := c.Join(t.Context(), c.Servers[0], 1)
		c.must(err)
		c.connect(plainPort, 3).want("PUBLISH c m", "1")
		s.wantPushed(message("c", "m"))
	})
}

var pubSubSeeds = flag.Uint64("pubsub.seeds", 2, "number of fault schedules for pub/sub")

func TestPS2_AConnectionSeesNoGapOrDuplicateUnderFaults(t *testing.T) {
	for seed := range *pubSubSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { publishUnderFaults(t, seed) })
	}
}

// Each node has a publisher that numbers its messages, and a subscriber that reconnects.
func publishUnderFaults(t *testing.T, seed uint64) {
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		var (
			clients  sync.WaitGroup
			stopped  atomic.Bool
			heard    [3][3]atomic.Bool // by subscriber and publisher
			sessions atomic.Int64
		)
		keepConnected := func(node int, use func(*respclient.Conn)) {
			clients.Go(func() {
				for ; !stopped.Load(); time.Sleep(100 * time.Millisecond) {
					if raw, err := c.Dial(t.Context(), plainPort.of(node)); err == nil {
						use(respclient.NewConn(raw))
						raw.Close()
					}
				}
			})
		}
		for node := range 3 {
			keepConnected(node, func(conn *respclient.Conn) {
				for id, n := sessions.Add(1), 1; ; n++ {
					if _, err := conn.Do(t.Context(), "PUBLISH", "c", fmt.Sprint(node, id, n)); err != nil {
						return
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
			keepConnected(node, func(conn *respclient.Conn) {
				_, _ = conn.Do(t.Context(), "SUBSCRIBE", "c") // Receive meets the same error
				last := make(map[int]int)
				for m, err := conn.Receive(); err == nil; m, err = conn.Receive() {
					var from, id, n int
					if _, err := fmt.Sscan(m.Items[2].Text, &from, &id, &n); err != nil || last[id] != 0 && n != last[id]+1 {
						t.Errorf("on node %d, %s followed message %d", node, m, last[id])
					}
					last[id] = n
					heard[node][from].Store(true)
				}
			})
		}
		defer clients.Wait()
		defer c.Close()
		defer stopped.Store(true)

		random := rand.New(rand.NewPCG(seed, 2))
		for round := range 9 {
			a := random.IntN(3)
			b, outage := (a+1+random.IntN(2))%3, time.Duration(random.IntN(6000))*time.Millisecond
			switch round % 3 {
			case 0:
				c.Network.Cut(a, b)
				time.Sleep(outage)
				c.Network.Heal(a, b)
			case 1:
				c.Network.Reset(a)
			case 2:
				c.Servers[a].Crash(0, nil)
				time.Sleep(outage)
				c.must(c.Servers[a].Start())
			}
			for pair := range 9 {
				heard[pair/3][pair%3].Store(false)
				c.eventually("all nodes hear each other again", heard[pair/3][pair%3].Load)
			}
		}
	})
}
