package costs

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// Each workload keeps its collection at one size. NEW counts up, LAST and OLD follow it at distances of 1 and
// 100, and ANY is random.
var workloads = map[string]string{
	"the best scores":        "zadd @zset ANY NEW; zremrangebyrank @zset 0 -101",
	"the lowest scores":      "zadd @zset -ANY NEW; zremrangebyrank @zset 100 -1",
	"removals at the top":    "zadd @zset NEW NEW; zrem @zset NEW; zrevrange @zset 0 0",
	"behind a stuck member":  "zadd @zset -1 stuck NEW NEW; zrem @zset OLD; zrangebyscore @zset -inf inf limit 0 2",
	"a rising score":         "zincrby @zset 1 50; zrevrange @zset 0 9",
	"random pops":            "sadd @set NEW; spop @set",
	"passing members":        "sadd @set NEW-1 NEW-2 NEW-3; srem @set NEW-1 NEW-2 NEW-3; smembers @set",
	"a member that returns":  "sadd @set again; srem @set again; sismember @set again",
	"a counter":              "hincrby @hash 50 1; hgetall @hash",
	"behind a stuck job":     "rpush @list NEW; lrem @list 1 LAST",
	"a replaced element":     "lset @list -2 NEW; lrange @list -3 -1",
	"deleted stream entries": "xadd @stream NEW-2 f v; xdel @stream NEW-2; xrevrange @stream + - count 1",
}

// Without gaps, the cost of a round grows with all earlier ones.
func TestSteadyChurnSlowsNoCommand(t *testing.T) {
	const size, rounds = 100, 400
	for name, lines := range workloads {
		t.Run(name, func(t *testing.T) {
			s, random, next := newShard(t), rand.New(rand.NewPCG(1, 2)), size
			s.fill(size, false)
			period := func() {
				for range rounds {
					numbers := strings.NewReplacer("NEW", strconv.Itoa(next), "LAST", strconv.Itoa(next-1),
						"OLD", strconv.Itoa(next-size), "ANY", strconv.Itoa(random.IntN(1e9)))
					for line := range strings.SplitSeq(numbers.Replace(lines), "; ") {
						s.run("%s", line)
					}
					next++
				}
			}
			first, second, third := s.cost(period), s.cost(period), s.cost(period)
			t.Logf("a round visits %d, then %d, and then %d records", first/rounds, second/rounds, third/rounds)
			if third > second+second/5 {
				t.Error("the cost keeps growing")
			}
		})
	}
}
