package workload

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
)

// Queues is the name of the workload that NewQueues makes.
const Queues = "queues"

const (
	queuesInUse = 3
	// Each pop of unknown outcome could hide a loss, so a queue is retired after a few.
	maxQueueOps, maxQueueUnknown = 500, 3
	// largeElement exceeds what the request table keeps of a reply.
	largeElement = 6 << 10
	blockSeconds = "0.3"

	formBlocking = "blocking"

	// claimScript is LMOVE to a key that it does not declare.
	claimScript = `local element = redis.call('LPOP', KEYS[1])
if element then redis.call('RPUSH', ARGV[1], element) end
return element`
)

type queues struct {
	network Network
	workers int
	keys    *Rotation
}

// NewQueues returns a workload that uses lists on the plain Redis port as job queues do. Workers push
// elements, and either pop them or move them to a list in another slot and remove them there.
func NewQueues(network Network, workers int) Workload {
	return &queues{network, workers, newRotation("queue", queuesInUse, maxQueueOps, maxQueueUnknown)}
}

func claimedKey(queue string) string { return queue + "-claimed" }

// element returns what is stored for a value. Every third one is large.
func element(value string) string {
	if crc32.ChecksumIEEE([]byte(value))%3 != 0 {
		return value
	}
	return strings.Repeat(value+" ", largeElement/(len(value)+1))
}

// valueOf is the inverse of element. For a damaged element, it returns a value that nobody has pushed.
func valueOf(stored string) string {
	if value, _, _ := strings.Cut(stored, " "); value != "" && element(value) == stored {
		return strings.Clone(value)
	}
	return fmt.Sprintf("%.20s (%d bytes)", stored, len(stored))
}

// Work implements Workload.
func (q *queues) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	for i := range q.workers {
		k := w.newWorker(stop)
		k.port, k.onUnknown = Redis, q.keys.Unknown
		if i%4 != 3 {
			k.timeout = patientTimeout
		}
		all.Go(func() {
			c := newRedisClient(k, q.network)
			defer c.close()
			for k.rest() {
				c.useQueue(q.keys.Pick(k.rng))
			}
		})
	}
	all.Wait()
}

func (c *redisClient) useQueue(key string) {
	if isRenamed(key) && c.rng.IntN(5) == 0 {
		c.renameAndClaim(key)
		return
	}
	pop := history.Op{Kind: history.Pop, Key: key}
	switch c.rng.IntN(13) {
	case 0, 1:
		c.send(pop, []string{"LPOP", key})
	case 2:
		pop.Form = formBlocking
		c.send(pop, []string{"BLPOP", key, blockSeconds})
	case 3:
		c.claim(key, "", "LMOVE", key, claimedKey(key), "LEFT", "RIGHT")
	case 4:
		c.claim(key, formBlocking, "BLMOVE", key, claimedKey(key), "LEFT", "RIGHT", blockSeconds)
	case 5:
		c.claim(key, formScript, "EVAL", claimScript, "1", key, claimedKey(key))
	case 6:
		c.pushAndPop(key)
	default:
		c.send(c.newPush(key))
	}
}

func (c *redisClient) newPush(key string) (history.Op, []string) {
	op := history.Op{Kind: history.Push, Key: key, Value: c.Value()}
	return op, []string{"RPUSH", key, element(op.Value)}
}

// pushAndPop sends both in one pipeline or transaction.
func (c *redisClient) pushAndPop(key string) {
	push, command := c.newPush(key)
	push.Form = []string{formPipeline, formTransaction}[c.rng.IntN(2)]
	c.record([]history.Op{push, {Kind: history.Pop, Key: key, Form: push.Form}}, func(ctx context.Context) ([]respclient.Reply, error) {
		if push.Form == formPipeline {
			return c.resp.Pipeline(ctx, command, []string{"LPOP", key})
		}
		return transact(ctx, c.resp, command, []string{"LPOP", key})
	})
}

func (c *redisClient) claim(key, form string, command ...string) {
	c.finishClaim(c.send(history.Op{Kind: history.Claim, Key: key, Form: form}, command))
}

// finishClaim leaves some elements unfinished, so that the list of claimed ones has gaps.
func (c *redisClient) finishClaim(claim history.Op) {
	if claim.Value == "" || c.rng.IntN(8) == 0 || !c.rest() {
		return
	}
	command := []string{"LREM", claimedKey(claim.Key), "0", element(claim.Value)}
	if isRenamed(claim.Key) {
		command = finishAnywhere(claim.Key, element(claim.Value))
	}
	c.send(history.Op{Kind: history.Finish, Key: claim.Key, Value: claim.Value}, command)
}

// Settle implements Workload. It reads all lists of each queue at one moment, and may be called again.
func (q *queues) Settle(ctx context.Context, w *World) error {
	k := w.newWorker(ctx.Done())
	k.port = Redis
	c := newRedisClient(k, q.network)
	defer c.close()
	for _, key := range q.keys.All() {
		for err := c.inspect(key); err != nil; err = c.inspect(key) {
			if !c.rest() {
				return fmt.Errorf("after the faults, %s: %w", key, err)
			}
		}
	}
	return nil
}

func (c *redisClient) inspect(key string) error {
	return unless(c.record([]history.Op{{Kind: history.Inspect, Key: key}}, func(ctx context.Context) ([]respclient.Reply, error) {
		reads := [][]string{{"LRANGE", key, "0", "-1"}}
		for _, claimed := range claimedKeys(key) {
			reads = append(reads, []string{"LRANGE", claimed, "0", "-1"})
		}
		lists, err := transact(ctx, c.resp, reads...)
		for _, list := range lists {
			if list.Kind != respclient.Array {
				return []respclient.Reply{list}, nil
			}
		}
		if err != nil {
			return nil, err
		}
		for _, renamed := range lists[2:] {
			lists[1].Items = append(lists[1].Items, renamed.Items...)
		}
		return []respclient.Reply{{Kind: respclient.Array, Items: lists[:2]}}, nil
	})[0])
}

// queueResult is the part of redisResult for operations on queues.
func queueResult(op *history.Op, reply respclient.Reply) error {
	takes := op.Kind == history.Pop || op.Kind == history.Claim
	switch kind := reply.Kind; {
	case (op.Kind == history.Push || op.Kind == history.Finish) && kind == respclient.Int:
		op.Sum = reply.Int
	case takes && kind == respclient.Null && op.Form == formBlocking:
		return errRefused // the queue need not have been empty, since others may have waited longer
	case takes && kind == respclient.Null:
	case takes && kind == respclient.Bulk:
		op.Value = valueOf(reply.Text)
	case takes && len(reply.Items) == 2 && reply.Items[0].Text == op.Key:
		op.Value = valueOf(reply.Items[1].Text)
	case op.Kind == history.Inspect && len(reply.Items) == 2:
		op.Leaves = []history.Leaf{{Kind: history.Get, Key: op.Key}, {Kind: history.Get, Key: claimedKey(op.Key)}}
		for i, list := range reply.Items {
			for _, item := range list.Items {
				op.Leaves[i].List = append(op.Leaves[i].List, valueOf(item.Text))
			}
		}
	default:
		return fmt.Errorf("%w: the reply is %v", errContract, reply)
	}
	return nil
}

// QueueActivity counts the elements that were delivered, by the way of taking them.
type QueueActivity map[string]int

// QueueActivityOf counts the deliveries of a history that had ended by a time.
func QueueActivityOf(ops []history.Op, until time.Duration) QueueActivity {
	a := make(QueueActivity)
	for i := range ops {
		if op := &ops[i]; (op.Kind == history.Pop || op.Kind == history.Claim) && op.Value != "" && op.Return <= until {
			a[strings.TrimSpace(op.Form+" "+string(op.Kind))]++
		}
	}
	return a
}

// Enough returns an error unless each way has delivered an element. One that only fails violates nothing.
func (a QueueActivity) Enough() error {
	var errs []error
	for _, way := range []string{"pop", "blocking pop", "pipeline pop", "transaction pop", "claim", "blocking claim", "script claim", "renaming claim"} {
		if a[way] == 0 {
			errs = append(errs, fmt.Errorf("no %s delivered an element of a queue", way))
		}
	}
	return errors.Join(errs...)
}
