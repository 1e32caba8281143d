package resp_test

import (
	"fmt"
	"math/rand/v2"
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
		before.rest()
		during := c.subscriber(0, "c")
		p.want("PUBLISH c 2", "1")
		c.Network.HealBoth(0, 1)
		if got := during.rest(); got != "" {
			t.Errorf("received %q", got)
		}
		after := c.subscriber(0, "c")
		p.do("PUBLISH c 3")
		after.wantPushed(message("c", "3"))
		bystander.wantPushed(message("c", "1"), message("c", "2"), message("c", "3"))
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

// Each node has a publisher that numbers its messages, and a subscriber that reconnects.
func TestPS2_AConnectionSeesNoGapOrDuplicateUnderFaults(t *testing.T) {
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

		random := rand.New(rand.NewPCG(1, 2))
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
