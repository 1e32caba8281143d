package redisports

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// formatted returns a format for each number below n.
func formatted(format string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf(format, i)
	}
	return all
}

// addAll sends a command for each thousand of its arguments.
func (s *session) addAll(command string, args []string) {
	s.t.Helper()
	for some := range slices.Chunk(args, 1000) {
		if reply := s.do(command + " " + strings.Join(some, " ")); reply.Kind == respclient.Error {
			s.t.Fatalf("%s: %v", command, reply)
		}
	}
}

func (s *session) wantItems(reply respclient.Reply, n int) {
	s.t.Helper()
	if len(reply.Items) != n {
		s.t.Fatalf("got %d items, want %d: %.300s", len(reply.Items), n, reply.Text)
	}
}

// promoteDue moves all due jobs to a list in another shard with a notification for each, and returns them.
var promoteDue = evalOf("local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', 100) redis.call('ZREMRANGEBYRANK', KEYS[1], 0, #due - 1) "+
	"for first = 1, #due, 100 do redis.call('RPUSH', KEYS[2], unpack(due, first, first + 99)) end "+
	"for _ in ipairs(due) do redis.call('RPUSH', KEYS[3], 1) end return due", "3 queues:default:delayed queues:default queues:default:notify")

func (s *session) scheduleJobs(due int) {
	s.addAll("ZADD queues:default:delayed", append(formatted("1 %0560d", due), "4000000000 later"))
}

// backlogCases have the shapes and sizes of what job queues send when they have fallen behind.
var backlogCases = map[string]func(s *session){
	"due jobs": func(s *session) {
		s.scheduleJobs(15_000)
		s.wantItems(s.do(promoteDue), 15_000)
		s.want("LLEN queues:default", "15000", "ZCARD queues:default:delayed", "1")
	},
	"large results": func(s *session) {
		s.addAll("RPUSH results", formatted("%0140000d", 100))
		s.wantItems(s.pipeline("MULTI", "LRANGE results 0 100", "EXEC")[2].Items[0], 100)
		s.wantItems(s.pipeline("MULTI", "LRANGE results 0 100", "DEL results", "EXEC")[3].Items[0], 100)
	},
	"bulk push": func(s *session) {
		push := "LPUSH queue " + strings.Join(formatted("%0300d", 30_000), " ")
		s.wantItems(s.pipeline("MULTI", "SADD queues default", push, "EXEC")[3], 2)
		s.want("LLEN queue", "30000")
	},
	"long list": func(s *session) {
		elements := formatted("%0200d", 200_000)
		s.addAll("RPUSH l", elements)
		s.want("LINSERT l BEFORE "+elements[100_000]+" new", "200001")
		if got := s.do("LRANGE l 0 -1"); !slices.Equal(texts(got), slices.Insert(elements, 100_000, "new")) {
			s.t.Errorf("LRANGE returned %d other elements: %s", len(got.Items), got.Text)
		}
	},
	"rename across slots": func(s *session) {
		s.addAll("RPUSH "+low, formatted("%036d", 150_000))
		s.want(evalOf("return redis.call('RENAME', KEYS[1], KEYS[2])", "2 "+low+" "+high), "OK", "LLEN "+high, "150000", "EXISTS "+low, "0")
	},
	"clean with a hash tag": func(s *session) { s.cleanJobs("bull:{emails}:") },
	"clean across slots":    func(s *session) { s.cleanJobs("bull:emails:") },
	"invalidate a tag": func(s *session) {
		s.addAll("MSET", formatted("item:%[1]d %0500[1]d", 20_000))
		s.addAll("SADD tag", formatted("item:%d", 20_000))
		s.want(evalOf("local n = 0 for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do n = n + redis.call('DEL', key) end return n", "1 tag"), "20000")
	},
}

// cleanJobs reads 10,000 jobs three times each, and deletes six keys for each.
func (s *session) cleanJobs(prefix string) {
	s.pipeline(formatted("HSET "+prefix+"%[1]d name send data %0200[1]d opts {} timestamp 1 delay 0 priority 0", 10_000)...)
	s.addAll("RPUSH "+prefix+"wait", formatted("%d", 10_000))
	s.want(evalOf("for i, id in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do local job = ARGV[1]..id "+
		"local fields = {redis.call('HMGET', job, 'finishedOn', 'processedOn', 'timestamp'), redis.call('HGET', job, 'parentKey'), redis.call('HGET', job, 'deid')} "+
		"redis.call('LSET', KEYS[1], i - 1, 0) "+
		"redis.call('DEL', job, job..':logs', job..':dependencies', job..':processed', job..':failed', job..':unsuccessful') end "+
		"return redis.call('LREM', KEYS[1], 0, 0)", "1 "+prefix+"wait "+prefix), "10000", "DBSIZE", "0")
}

// The node of the client leads no shard, so every request and entry also has to fit a message between nodes.
func TestABacklogFitsAllLimits(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, run := range backlogCases {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
				c.lead(low, 1)
				c.lead(high, 2)
				run(c.connect(plainPort, 0))
				c.wantNoMemoryHeld()
			})
		})
	}
}

func TestASlowReplyIsForwardedBesideOtherReads(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1, Shards: 1, Latency: 250 * time.Millisecond}, func(t *testing.T, c *cluster) {
		leader := c.leaderOf("l")
		c.connect(plainPort, leader).wantCode("", formatted("RPUSH l %0500000d", 40)...)
		s, other := c.connect(plainPort, 1-leader), c.connect(plainPort, 1-leader)
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() {
			time.Sleep(time.Second)
			began := time.Now()
			other.want("LLEN l", "40")
			if took := time.Since(began); took > 1500*time.Millisecond {
				t.Errorf("a small read took %v", took)
			}
		})
		began := time.Now()
		s.wantItems(s.do("LRANGE l 0 -1"), 40)
		if took := time.Since(began); took < 3*time.Second {
			t.Errorf("the reply took only %v, which an ordinary attempt might allow", took)
		}
	})
}

func TestAnIntersectionStopsAtItsLimit(t *testing.T) {
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		s, members := c.connect(plainPort, 0), formatted("%0800d", 5000)
		s.addAll("SADD s", members)
		s.addAll("ZADD z", append(formatted("1 %0800d", 150), formatted("1 other%d", 150)...))
		s.want("SINTERCARD 2 s s", "TOOLARGE", "SINTERCARD 2 s s LIMIT 1", "1", "SINTERCARD 2 s none LIMIT 1", "0",
			"ZINTERCARD 2 s z LIMIT 100", "100", "ZINTERCARD 2 s z LIMIT 151", "150")
	})
}

func (c *cluster) warnsOfSize() bool {
	status, err := c.adminAt(shardmap.SystemShard).ClusterStatus(c.t.Context(), &adminv1.ClusterStatusRequest{})
	c.must(err)
	return strings.HasPrefix(status.Nodes[0].RefusedCommands, "EVAL at ")
}

func TestTheManualLeadsOutOfABacklogThatIsTooLarge(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.scheduleJobs(5000)
		for attempt := 1; attempt <= 3; attempt++ {
			s.want(promoteDue, "TOOLARGE")
			time.Sleep(10 * time.Second)
			if warns := c.warnsOfSize(); warns != (attempt == 3) {
				t.Errorf("after %d refusals, the warning is %t", attempt, warns)
			}
		}
		manual, err := os.ReadFile("../../../docs/redis/backlogs.md")
		c.must(err)
		_, source, _ := strings.Cut(string(manual), "```lua\n")
		source, _, _ = strings.Cut(source, "```")
		batch := evalOf(source, "3 queues:default:delayed queues:default queues:default:notify 500")
		s.want(slices.Repeat([]string{batch, "500"}, 10)...)
		s.want(batch, "0", "LLEN queues:default", "5000", "LLEN queues:default:notify", "5000", "ZCARD queues:default:delayed", "1")
		time.Sleep(10 * time.Minute)
		if c.warnsOfSize() {
			t.Error("the warning has stayed")
		}
	})
}
