package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// These scripts use keys in the pattern of BullMQ. ARGV has the prefix, and the job that a worker has finished.
const (
	addJob = "local id = redis.call('INCR', KEYS[4]) redis.call('HSET', ARGV[1]..id, 'data', id) " +
		"redis.call('LPUSH', KEYS[1], id) redis.call('XADD', KEYS[3], '*', 'added', id) return ''..id"
	finishJob = "local job = KEYS[6] if ARGV[2] ~= '0' then " +
		"assert(redis.call('SCARD', job..':children') + redis.call('ZCARD', job..':failed') == 0) " +
		"assert(redis.call('GET', job..':lock')) redis.call('DEL', job..':lock') " +
		"assert(redis.call('LREM', KEYS[2], -1, ARGV[2]) == 1 and redis.call('HINCRBY', job, 'runs', 1) == 1) " +
		"redis.call('ZADD', KEYS[5], ARGV[2], ARGV[2]) redis.call('XADD', KEYS[3], '*', 'done', ARGV[2]) end " +
		"local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) redis.call('SET', ARGV[1]..id..':lock', 1, 'EX', 60) " +
		"return redis.call('HGET', ARGV[1]..id, 'data')"

	jobsAtOnce = 8 // in each pipeline of a worker
	jobRounds  = 6
)

// jobCost is per job, except for the rate, which is per second of virtual time.
type jobCost struct{ confirmedReads, commits, rate float64 }

// confirmedReads counts the batches of reads for which a leader has asked a quorum.
func (c *cluster) confirmedReads() (n int) {
	for _, s := range c.Servers {
		n += int(s.Node().Store().Counters().ReadsConfirmed)
	}
	return n
}

// committed counts the transactions that shards have decided, including conflicts.
func (c *cluster) committed() (n int) {
	for node := range c.Servers {
		for line := range strings.Lines(c.metrics(node)) {
			labels, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(labels, `ringfort_kv_operations_total{op="txn"`) && !strings.Contains(labels, "not_leader") {
				count, err := strconv.Atoi(value)
				c.must(err)
				n += count
			}
		}
	}
	return n
}

// runJobs has one worker on each of some nodes run a script, and returns the cost once the queue is hot.
func (c *cluster) runJobs(script, prefix string, nodes ...int) jobCost {
	var workers []func()
	for _, node := range nodes {
		s, jobs := c.connect(plainPort, node), slices.Repeat([]string{"0"}, jobsAtOnce)
		request := evalOf(script, strings.ReplaceAll("6 @wait @active @events @id @done @$key @ $key", "@", prefix))
		workers = append(workers, func() {
			for i, reply := range s.pipeline(forEach(jobs, request)...) {
				if reply.Kind != respclient.Bulk {
					c.t.Errorf("node %d answered %v", node, reply)
				}
				if script == finishJob {
					jobs[i] = reply.Text
				}
			}
		})
	}
	run := func(rounds int) {
		var running sync.WaitGroup
		for _, work := range workers {
			running.Go(func() {
				for range rounds {
					work()
				}
			})
		}
		running.Wait()
	}
	run(4)
	reads, commits, began := c.confirmedReads(), c.committed(), time.Now()
	run(jobRounds)
	jobs := float64(len(nodes) * jobRounds * jobsAtOnce)
	rate := jobs / time.Since(began).Seconds()
	return jobCost{float64(c.confirmedReads()-reads) / jobs, float64(c.committed()-commits) / jobs, rate}
}

// The round trip takes 2 ms, and a sync 1 ms. Run it with -v for the figures.
func TestTheCostOfAJob(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const shards = 6
	withCluster(t, nodetest.Options{Nodes: 5, Shards: shards, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		leader, follower, all := c.leaderOf("{q}"), 0, []int{}
		for i, server := range c.Servers {
			server.SlowLog(time.Millisecond)
			all = append(all, i)
			if _, here := server.Node().Store().Group(c.recordOf("{q}").Shard); here && i != leader {
				follower = i
			}
		}
		for i, tc := range []struct {
			name, prefix string
			workers      []int
			bound        jobCost
		}{
			{"hash tag, leader", "{q}", []int{leader}, jobCost{0.25, 0.2, 1000}},
			{"hash tag, follower", "{q}", []int{follower}, jobCost{0.25, 0.2, 400}},
			{"hash tag, all nodes", "{q}", all, jobCost{0.25, 0.2, 400}},
			{"no hash tag, all nodes", "q", all, jobCost{0.2 * shards, 0.2, 170}}, // a group reads each shard once (GC4)
		} {
			prefix := fmt.Sprint(tc.prefix, i, ":")
			added, finished := c.runJobs(addJob, prefix, tc.workers...), c.runJobs(finishJob, prefix, tc.workers...)
			t.Logf("%s: added %.2f, finished %.2f", tc.name, added, finished)
			for _, got := range []jobCost{added, finished} {
				if got.confirmedReads > tc.bound.confirmedReads || got.commits > tc.bound.commits || got.rate < tc.bound.rate {
					t.Errorf("%s: a job costs %+v, but the bounds are %+v", tc.name, got, tc.bound)
				}
			}
		}
	})
}
