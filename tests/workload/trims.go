package workload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/tests/respclient"
)

// Trims is the name of the workload that NewTrims makes.
const Trims = "trims"

const (
	// backlog is so large that trimming it takes a range deletion.
	backlog = 4400

	// trimScript takes the step ARGV[1] at most once. An odd step fills a sorted set and a list. An even one
	// trims both, and writes into the removed ranges.
	trimScript = `local step, size, kept = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
if tonumber(redis.call('GET', KEYS[1]) or 0) ~= step - 1 then return 0 end
if step % 2 == 1 then
	for first = 1, size, 400 do
		local members, values = {}, {}
		for i = 1, 400 do members[2*i-1], members[2*i], values[i] = first+i-1, first+i-1, step end
		redis.call('ZADD', KEYS[2], unpack(members))
		redis.call('RPUSH', KEYS[3], unpack(values))
	end
	redis.call('LTRIM', KEYS[3], -size, -1)
else
	redis.call('ZREMRANGEBYSCORE', KEYS[2], kept, size - 1)
	redis.call('ZADD', KEYS[2], 2000, 2000)
	redis.call('LTRIM', KEYS[3], -kept, -1)
	redis.call('LPUSH', KEYS[3], step)
end
return redis.call('INCR', KEYS[1])`
)

// Trimmer is a workload whose collections are a function of a step counter, so it checks its reads itself.
type Trimmer struct {
	network   Network
	step      int // the highest that is known to be applied
	violation error
}

// NewTrims returns a workload that fills and trims collections in different slots.
func NewTrims(network Network) *Trimmer { return &Trimmer{network: network} }

// Trimmed returns how many steps have trimmed. Call it after Settle.
func (t *Trimmer) Trimmed() int { return t.step / 2 }

func keptAt(step int) int { return 10 + step%200 }

// Work implements Workload. Its pauses let only some purges finish.
func (t *Trimmer) Work(w *World, stop <-chan struct{}) {
	k := w.newWorker(stop)
	k.port = Redis
	for k.restFor(Span{Most: 2 * time.Second}) {
		t.advance(k)
		t.inspect(k)
	}
}

func (t *Trimmer) advance(k *worker) {
	c := newRedisClient(k, t.network)
	defer c.close()
	ctx, cancel := context.WithTimeout(context.Background(), k.Timeout)
	defer cancel()
	reply, err := c.resp.Do(ctx, "EVAL", trimScript, "3", "trim-step", "trim-zset", "trim-list",
		strconv.Itoa(t.step+1), strconv.Itoa(backlog), strconv.Itoa(keptAt(t.step+1)))
	if err == nil { // otherwise inspect finds out
		t.step = max(t.step, int(reply.Int))
	}
}

// inspect reads all keys at one moment, and reports whether it got an answer.
func (t *Trimmer) inspect(k *worker) bool {
	c := newRedisClient(k, t.network)
	defer c.close()
	ctx, cancel := context.WithTimeout(context.Background(), k.Timeout)
	defer cancel()
	replies, err := transact(ctx, c.resp,
		[]string{"GET", "trim-step"}, []string{"LINDEX", "trim-list", "0"}, []string{"LLEN", "trim-list"},
		[]string{"ZCARD", "trim-zset"}, []string{"ZRANK", "trim-zset", "2000"}, []string{"ZSCORE", "trim-zset", "3000"})
	if err != nil || slices.ContainsFunc(replies, func(r respclient.Reply) bool { return r.Kind == respclient.Error }) {
		return false
	}
	var got [6]int
	for i, reply := range replies {
		text, _ := strconv.Atoi(reply.Text) // null counts as 0
		got[i] = text + int(reply.Int)
	}
	t.step = max(t.step, got[0])
	if want := trimmedAt(t.step); got != want && t.violation == nil {
		t.violation = fmt.Errorf("a transaction read %v, want %v", got, want)
	}
	return true
}

// trimmedAt returns what inspect must read after a step.
func trimmedAt(step int) [6]int {
	switch kept := keptAt(step); {
	case step == 0:
		return [6]int{}
	case step%2 == 0:
		return [6]int{step, step, kept + 1, kept + 1, kept - 1, 0}
	}
	return [6]int{step, step, backlog, backlog, 1999, 3000}
}

// Settle implements Workload. It returns the first wrong read.
func (t *Trimmer) Settle(ctx context.Context, w *World) error {
	k := w.newWorker(ctx.Done())
	k.port = Redis
	for !t.inspect(k) {
		if !k.rest() {
			return fmt.Errorf("after the faults, the collections cannot be read: %w", ctx.Err())
		}
	}
	return t.violation
}
