package redisports

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/sites"
)

// tally counts the messages of a subscriber by their payload until it is disconnected.
type tally struct {
	mu           sync.Mutex
	counts       map[string]int
	disconnected bool
}

func (s *session) tally() *tally {
	t := &tally{counts: make(map[string]int)}
	go func() { // It ends with the connection, which the test closes.
		for connected := true; connected; {
			reply, err := s.conn.Receive()
			t.mu.Lock()
			if connected = err == nil; connected {
				t.counts[reply.Items[2].Text]++
			}
			t.disconnected = !connected
			t.mu.Unlock()
		}
	}()
	return t
}

func (t *tally) read() (keys, repeated int, disconnected bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.counts {
		repeated += n - 1
	}
	return len(t.counts), repeated, t.disconnected
}

func TestKN1_EachExpirationArrivesOnceThroughAFailover(t *testing.T) {
	total := testtier.Pick(t, 2000, 2000, 100_000)
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		const span, batch = 10 * time.Second, 500
		w := c.notifying("Ex")
		var tallies []*tally
		for node := range c.Servers {
			tallies = append(tallies, c.subscriber(node, expiries).tally())
		}
		first := time.Now().Add(20 * time.Second)
		w.want("CLIENT PIPELINE parallel", "OK")
		for from := 0; from < total; from += batch {
			var pairs []string
			for i := from; i < from+batch; i++ {
				at := first.Add(span * time.Duration(i) / time.Duration(total))
				pairs = append(pairs, fmt.Sprintf("SET key:%d v PXAT %d", i, at.UnixMilli()), "OK")
			}
			w.want(pairs...)
		}

		time.Sleep(time.Until(first.Add(span / 5)))
		c.split(high)
		_, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(c.recordOf(low).Shard)})
		c.must(err)
		time.Sleep(time.Until(first.Add(span / 2)))
		victim := c.leaderOf(low)
		if keys, _, _ := tallies[victim].read(); keys == 0 || keys == total {
			t.Fatalf("the leader crashes after %d of %d expirations", keys, total)
		}
		c.Servers[victim].Crash(0, nodetest.Rand(1))
		time.Sleep(time.Until(first.Add(2 * span)))
		for node, tally := range tallies {
			keys, repeated, disconnected := tally.read()
			if repeated > 0 || disconnected != (node == victim) || !disconnected && keys != total {
				t.Errorf("the subscriber on node %d heard of %d of %d keys, with %d repeats; disconnected: %t", node, keys, total, repeated, disconnected)
			}
		}
	})
}

func TestKN1_AConfirmedSubscriptionMissesNoEvent(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c *cluster) {
		w := c.notifying("Eg")
		c.lead(low, 0)
		w.want("SET "+low+" v", "OK")
		c.subscriber(2, "links") // so that only the watch has to connect
		s := c.subscriber(2, deletions)
		w.want("DEL "+low, "1")
		s.wantNotified(message(deletions, low))
	})
}

func TestKN1_TurningNotificationsOnWaitsForTheWatches(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: 10 * time.Millisecond}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.LeadBy(t, shardmap.SystemShard, c.Servers[0])
		s, w := c.subscriber(2, deletions), c.connect(plainPort, 0)
		w.want("SET "+low+" v", "OK", setClasses+"Eg", "OK", "DEL "+low, "1")
		s.wantNotified(message(deletions, low))
	})
}

// The outage is too short for pub/sub to disconnect anybody.
func TestKN1_ANodeThatMissesTheSettingDropsItsSubscribers(t *testing.T) {
	for _, before := range []string{"", "Ex"} {
		withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
			c.lead(low, 0)
			c.LeadBy(t, shardmap.SystemShard, c.Servers[0])
			w, timely, late := c.notifying(before), c.subscriber(1, deletions).tally(), c.subscriber(2, deletions).tally()
			c.Network.CutBoth(0, 2)
			c.Network.CutBoth(1, 2)
			w.want("SET "+low+" v", "OK", setClasses+"Egx", "OK", "DEL "+low, "1")
			c.Network.HealBoth(0, 2)
			c.Network.HealBoth(1, 2)
			time.Sleep(10 * time.Second)
			if keys, _, disconnected := late.read(); keys == 0 && !disconnected {
				t.Errorf("after %q, a subscriber has missed an event, and is still connected", before)
			}
			if keys, _, disconnected := timely.read(); keys != 1 || disconnected {
				t.Errorf("after %q, the subscriber on a healthy node heard of %d keys; disconnected: %t", before, keys, disconnected)
			}
		})
	}
}

// withSingleReplicas runs a test in which only the second node has the shard of the key high.
func withSingleReplicas(t *testing.T, test func(t *testing.T, c *cluster)) {
	withCluster(t, nodetest.Options{ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
		c.PlaceOn(t, shardmap.SystemShard, c.Servers[0])
		c.PlaceOn(t, c.recordOf(low).Shard, c.Servers[0])
		c.PlaceOn(t, c.recordOf(high).Shard, c.Servers[1])
		test(t, c)
	})
}

func TestKN1_NobodyWaitsForAWatchThatCannotStart(t *testing.T) {
	withSingleReplicas(t, func(t *testing.T, c *cluster) {
		early := c.subscriber(2, deletions)
		nodetest.StopNodes(t, c.Servers[1])
		c.notifying("Eg")
		c.must(early.raw.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := early.conn.Receive(); !errors.Is(err, io.EOF) {
			t.Errorf("the earlier subscriber is still connected: %v", err)
		}
		c.connect(plainPort, 2).want("SUBSCRIBE "+deletions, "TRYAGAIN keyspace notifications could not start", "PING", "PONG")
		if open := c.sumOf("ringfort_kv_watches"); open != 0 {
			t.Errorf("%d watches remain", open)
		}
	})
}

func TestKN1_SubscribersOutlastTheOutageOfAShard(t *testing.T) {
	withSingleReplicas(t, func(t *testing.T, c *cluster) {
		w, s := c.notifying("Ex"), c.subscriber(2, expiries).tally()
		w.want("SET "+high+" v EX 10", "OK")
		nodetest.StopNodes(t, c.Servers[1])
		const during = 150 // The watch gives up after a minute, and some of these keys expire before it resumes.
		for i := range during {
			w.want(fmt.Sprintf("SET %s%d v PX %d", low, i, 500*(i+1)), "OK")
		}
		time.Sleep(80 * time.Second)
		before, _, _ := s.read()
		nodetest.StartNodes(t, c.Servers[1])
		time.Sleep(15 * time.Second)
		if keys, repeated, disconnected := s.read(); before != during || keys != during+1 || repeated > 0 || disconnected {
			t.Errorf("%d keys were announced during the outage and %d in all, with %d repeats; disconnected: %t", before, keys, repeated, disconnected)
		}
	})
}

func TestKN1_ASlowSubscriberIsDisconnectedAlone(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withNode(t, func(t *testing.T, c *cluster) {
		w, slow, quick := c.notifying("Eg"), c.subscriber(0, deletions), c.subscriber(0, deletions).tally()
		const rounds, count = 9, 500 // Each message takes twice the size of its key.
		for round := range rounds {
			w.removeLongKeys(fmt.Sprint(low, round), count)
		}
		if got := strings.Count(slow.rest(), deletions); got >= rounds*count {
			t.Errorf("the slow subscriber received all %d messages", got)
		}
		if keys, _, disconnected := quick.read(); keys != rounds*count || disconnected {
			t.Errorf("the other subscriber heard of %d keys; disconnected: %t", keys, disconnected)
		}
		w.want(setClasses, "OK")    // The watch has a buffer too.
		time.Sleep(2 * time.Second) // Its stream stays open for a second, in case another watch follows.
		c.wantNoMemoryHeld()
	})
}

func TestKN1_NotificationsFollowASwitchOfSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, standby := startSites(t)
		primary.notifying("Ex").want("SET k v EX 60", "OK")
		standby.notifying("Ex").want("SUBSCRIBE "+expiries, "READONLY")
		s := primary.subscriber(0, expiries)
		_, err := sites.ChangeRole(t, primary.Cluster, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{})
		primary.must(err)
		s.rest()
		_, err = sites.ChangeRole(t, standby.Cluster, adminv1.StandbyClient.Promote, &adminv1.PromoteRequest{})
		standby.must(err)
		time.Sleep(5 * time.Second)
		standby.subscriber(0, expiries).wantPushed(message(expiries, "k"))
	})
}
