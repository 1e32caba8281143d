package redisports

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// numberedJob adds a job as BullMQ does with its default prefix. The declared keys are in five of six shards,
// so every sixth job has its own key elsewhere and shares no commit with other connections.
var numberedJob = evalOf("redis.call('EXISTS', unpack(KEYS)) local id = redis.call('INCR', KEYS[1]) "+
	"redis.call('HSET', 'bull:jobs:'..id, 'data', id) redis.call('LPUSH', KEYS[2], id) return id",
	"9 bull:jobs:id bull:jobs:wait bull:jobs:paused bull:jobs:meta bull:jobs:completed "+
		"bull:jobs:delayed bull:jobs:active bull:jobs:events bull:jobs:marker")

func TestGC5_GC6_AddsAcrossShardsShareCommits(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 6, Latency: hop}, func(t *testing.T, c *cluster) {
		var mu sync.Mutex
		ids, sent := make(map[int64]bool), 0
		entriesPerJob := func(connections, depth int) float64 {
			const rounds = 6
			jobs := connections * depth * rounds
			sent += jobs
			return float64(c.entriesOf(func() {
				var producers sync.WaitGroup
				defer producers.Wait()
				for range connections {
					s := c.connect(plainPort, 0)
					producers.Go(func() {
						for range rounds {
							for _, reply := range s.pipeline(slices.Repeat([]string{numberedJob}, depth)...) {
								if reply.Kind != respclient.Int {
									t.Errorf("the reply is %v", reply)
								}
								mu.Lock()
								ids[reply.Int] = true
								mu.Unlock()
							}
						}
					})
				}
			})) / float64(jobs)
		}
		alone, pipelined, parallel := entriesPerJob(1, 1), entriesPerJob(1, 16), entriesPerJob(16, 1)
		t.Logf("log entries per job: %.2f alone, %.2f in pipelines, %.2f from 16 connections", alone, pipelined, parallel)
		if pipelined > alone/5 || parallel > alone/2 {
			t.Error("too few jobs share a commit")
		}
		if parallel < alone/4 {
			t.Error("jobs with keys in the sixth shard have shared commits with other connections")
		}
		if highest := slices.Max(slices.Collect(maps.Keys(ids))); len(ids) != sent || highest != int64(sent) {
			t.Errorf("%d jobs got %d IDs up to %d", sent, len(ids), highest)
		}
		c.connect(plainPort, 0).want("LLEN bull:jobs:wait", strconv.Itoa(sent))
	})
}

func TestGC5_AWatchSeesEachCommandAcrossSlotsAsOneWrite(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *cluster) {
		s, both := c.connect(plainPort, 0), evalOf("redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])", "2 a b")
		var pairs, want []string
		for n := 1; n <= 20; n++ {
			pairs, want = append(pairs, both, strconv.Itoa(n)), append(want, fmt.Sprintf("a=%d,b=%d", n, n))
		}
		time.Sleep(time.Second) // for the entries of the cluster's start
		c.wantWrites(want, func() {
			if entries := c.entriesOf(func() { s.want(pairs...) }); entries > 3 {
				t.Errorf("the pipeline took %d log entries", entries)
			}
		})
	})
}
