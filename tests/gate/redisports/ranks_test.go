package redisports

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// fillBoard adds the members from 0 to 5999, each with itself as its score.
func (s *session) fillBoard(key string) {
	var add strings.Builder
	for i := range 6000 {
		fmt.Fprintf(&add, " %d %d", i, i)
	}
	s.want("ZADD "+key+add.String(), "6000")
}

// withOldBoards fills sorted sets as release 0.4.0 did, without a rank index, and then restarts their node.
func withOldBoards(t *testing.T, keys []string, test func(*session, *quotafs.FS)) {
	var disk *quotafs.FS
	old := true
	tune := func(_ int, o *raftstore.Options) { o.Hooks.Rules4 = old }
	options := nodetest.Options{Nodes: 1, Tune: tune, WrapDisk: func(_ int, below vfs.FS) vfs.FS {
		var err error
		if disk, err = quotafs.New(below, "/data", 300<<20); err != nil {
			t.Error(err)
		}
		return disk
	}}
	withCluster(t, options, func(t *testing.T, c *cluster) {
		for _, key := range keys {
			c.connect(plainPort, 0).fillBoard(key)
		}
		old = false
		c.must(c.Servers[0].Stop())
		c.must(c.Servers[0].Start())
		c.must(c.AwaitLeaders(t.Context()))
		test(c.connect(plainPort, 0), disk)
	})
}

func TestCO7_TheFirstRankOfAnOldSetSucceeds(t *testing.T) {
	keys := []string{"read", "query", "multi", low + "across", "script", low + "renamed", "watched", "trimmed"}
	withOldBoards(t, keys, func(s *session, disk *quotafs.FS) {
		s.want("ZREVRANK read 3000", "2999", "ZCARD read", "6000")
		s.want(evalOf("return redis.call('ZRANK',KEYS[1],3000)", "1 query"), "3000")
		s.want("MULTI", "OK", "ZINCRBY multi 3000.5 0", "QUEUED", "ZRANK multi 0", "QUEUED", "EXEC", `["3000.5" 3000]`)
		s.want("MULTI", "OK", "RPUSH "+high+"log x", "QUEUED", "ZRANK "+low+"across 3000", "QUEUED", "EXEC", "[1 3000]")
		s.want(evalOf("redis.call('ZPOPMIN',KEYS[1]) return redis.call('ZRANK',KEYS[1],3000)", "1 script"), "2999")
		s.want(evalOf("redis.call('RENAME',KEYS[1],KEYS[2]) return redis.call('ZRANK',KEYS[2],3000)", "2 "+low+"renamed "+low+"new"), "3000")
		s.want("WATCH watched", "OK", "MULTI", "OK", "ZREMRANGEBYRANK watched 3000 3001", "QUEUED", "EXEC", "[2]")

		disk.FillUp(50 << 20)
		time.Sleep(2 * time.Second)
		s.want("SET other v", "OOM")
		s.want("ZREMRANGEBYSCORE trimmed 0 4999", "5000", "ZREM trimmed 7", "0", "ZRANK trimmed 5500", "500")
	})
}

func TestCO7_AnUnusedOldSetGetsItsIndex(t *testing.T) {
	withOldBoards(t, []string{"idle"}, func(s *session, _ *quotafs.FS) {
		time.Sleep(70 * time.Second) // until after the audit
		began := time.Now()
		s.want("ZREMRANGEBYRANK idle 3000 3001", "2")
		if waited := time.Since(began); waited > 5*time.Millisecond {
			t.Errorf("the command waited %v for the index", waited)
		}
	})
}

// Every raise changes pages that the scripts of the other clients are reading.
func TestRanksOfABusyBoard(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).fillBoard("board")
		var clients sync.WaitGroup
		for i := range 8 {
			s, random := c.connect(plainPort, i%3), rand.New(rand.NewPCG(1, uint64(i)))
			clients.Go(func() {
				for range 15 {
					player := fmt.Sprint(random.IntN(6000))
					if i%2 == 0 {
						s.wantCode("", "MULTI", "ZINCRBY board 2000 "+player, "ZREVRANK board "+player, "EXEC")
					} else {
						s.wantCode("", evalOf("redis.call('ZINCRBY',KEYS[1],2000,ARGV[1]) return redis.call('ZREVRANK',KEYS[1],ARGV[1])", "1 board "+player))
					}
				}
			})
		}
		clients.Wait()
	})
}
