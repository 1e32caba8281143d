package redisports

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// Across slots, a rename copies its key. That is the reference for all ways of running one within a slot.
func TestARenameInPlaceEqualsACopy(t *testing.T) {
	forms := []string{
		"RENAME @ @", "RENAME @ @", "RENAME @ @", "RENAMENX @ @", "RPUSH @ a b", "RPUSH @ c", "LPOP @", "LRANGE @ 0 -1", "LLEN @", "HINCRBY @ f 1",
		"SET @ v", "DEL @", "EXPIREAT @ 4000000000", "EXPIRETIME @", "TYPE @", "COPY @ @ REPLACE",
	}
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 2}, func(t *testing.T, c *cluster) {
		s, rng := c.connect(plainPort, 0), rand.New(rand.NewPCG(1, 0))
		for round := range 300 {
			var lines []string
			var want, got []respclient.Reply
			for range 1 + rng.IntN(8) {
				line := forms[rng.IntN(len(forms))]
				for range 2 {
					line = strings.Replace(line, "@", fmt.Sprint("#", rng.IntN(3)), 1)
				}
				want, lines = append(want, s.do(line)), append(lines, strings.ReplaceAll(line, "#", low))
			}
			if round%5 == 0 {
				got = s.pipeline(lines...)
			} else { // with or without a view, and another shard
				last := []string{"SET " + low + " v", "SET " + high + " v", "APPEND " + low + " v", "APPEND " + high + " v"}[round%5-1]
				got = s.pipeline(slices.Concat([]string{"MULTI"}, lines, []string{last, "EXEC"})...)[len(lines)+2].Items
			}
			if len(got) < len(want) || fmt.Sprint(got[:len(want)]) != fmt.Sprint(want) {
				t.Fatalf("round %d: %q returned %v, want %v", round, lines, got, want)
			}
		}
	})
}

func TestARenameOfABusyListIsNotStarved(t *testing.T) {
	const busy, work, syncTime = low + "busy", low + "work", 10 * time.Millisecond
	withCluster(t, nodetest.Options{Shards: 2, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		for _, server := range c.Servers {
			server.SlowLog(syncTime)
		}
		var pushers sync.WaitGroup
		var stop atomic.Bool
		var unaccounted atomic.Int64
		for i := range 8 {
			pusher := c.connect(plainPort, i%3)
			pushers.Go(func() {
				for !stop.Load() && pusher.do("LPUSH "+busy+" p").Int > 0 {
					unaccounted.Add(1)
				}
			})
		}
		s, rename := c.connect(plainPort, (c.leaderOf(low)+1)%3), "RENAME "+busy+" "+work
		for _, lines := range [][]string{
			{rename},
			{"MULTI", rename, "LRANGE " + work + " 0 -1", "EXEC"},
			{"MULTI", rename, "APPEND " + low + " x", "EXEC"},
			{evalOf("if redis.call('EXISTS', KEYS[1]) == 1 then redis.call('RENAME', KEYS[1], KEYS[2]) end", "2 "+busy+" "+work)},
		} {
			time.Sleep(200 * time.Millisecond)
			began := time.Now()
			replies := s.pipeline(lines...)
			took, taken := time.Since(began), s.do("LLEN "+work).Int
			if took > 8*syncTime || taken == 0 {
				t.Errorf("%q took %v for %d elements: %v", lines, took, taken, replies)
			}
			unaccounted.Add(-taken)
			s.do("DEL " + work)
		}
		// A copy depends on the whole list, so it has to reserve it.
		time.Sleep(200 * time.Millisecond)
		if reply := s.do("RENAME " + busy + " " + high); reply.Text != "OK" {
			t.Errorf("across slots: %v", reply)
		}
		unaccounted.Add(-s.do("LLEN " + high).Int)
		stop.Store(true)
		pushers.Wait()
		s.want("LLEN "+busy, fmt.Sprint(unaccounted.Load()))
	})
}

func TestRP4_AScriptDependsOnTheTTLOfWhatItHasRenamed(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, other := c.connect(plainPort, 0), c.connect(plainPort, 0)
		s.want("RPUSH {k}a x", "1")
		c.queueUp([]*session{other, s}, [][]string{
			{"EXPIREAT {k}a 4000000000", "1"},
			{evalOf("redis.call('RENAME', KEYS[1], KEYS[2]) return redis.call('EXPIRETIME', KEYS[2])", "2 {k}a {k}b"), "4000000000"},
		})
	})
}

func TestARenameWakesAWaiterAndIsWatched(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, watcher := c.connect(plainPort, 0), c.connect(plainPort, 0)
		popped := c.connect(plainPort, 0).start("BRPOPLPUSH {k}wait {k}active 5", `"y"`)
		s.want("RPUSH {k}paused x y", "2", "EXPIRE {k}paused 10", "1")
		watcher.want("WATCH {k}paused", "OK")
		time.Sleep(time.Second)
		s.want("RENAME {k}paused {k}wait", "OK")
		popped()
		watcher.want("MULTI", "OK", "SET {k} v", "QUEUED", "EXEC", "(nil)")
		s.want("MOVE {k}wait 1", "1", "MOVE {k}wait 1", "0", "SELECT 1", "OK", "LLEN {k}wait", "1")
		time.Sleep(10 * time.Second)
		s.want("EXISTS {k}wait", "0")
	})
}
