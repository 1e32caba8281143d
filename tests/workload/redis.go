package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
)

// maxPipeline is how many commands a pipeline has at most.
const maxPipeline = 4

// The scripts answer as SET with a condition and INCR do.
const (
	compareAndSetScript = `if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return false end
return redis.call('SET', KEYS[1], ARGV[2])`
	incrementScript = `local sum = tonumber(redis.call('GET', KEYS[1]) or '0') + 1
redis.call('SET', KEYS[1], sum)
return sum`
)

// redisClient uses either Redis port.
type redisClient struct {
	*worker
	network Network
	resp    *respclient.Client
}

func newRedisClient(k *worker, network Network) *redisClient {
	return &redisClient{worker: k, network: network, resp: respclient.New(network.Dial, k.anyNode(network))}
}

func (c *redisClient) close() { c.resp.Close() }

func (c *redisClient) useRegister(key string) {
	switch c.rng.IntN(8) {
	case 0:
		c.pipeline(func() history.Op { return c.plainRegisterOp(key) })
	case 1:
		c.replaceIfUntouched(key)
	case 2:
		if read := c.one(history.Op{Kind: history.Get, Key: key}); read.Outcome == history.Done {
			op := c.replacement(read)
			c.eval(op, compareAndSetScript, op.OfValue, op.Value)
		}
	default:
		c.one(c.plainRegisterOp(key))
	}
}

func (c *redisClient) useCounter(key string) {
	switch c.rng.IntN(8) {
	case 0:
		c.pipeline(func() history.Op { return increment(key) })
	case 1:
		c.incrementTwice(key)
	case 2:
		c.eval(increment(key), incrementScript)
	case 3, 4:
		c.one(history.Op{Kind: history.Get, Key: key})
	default:
		c.one(increment(key))
	}
}

func (c *redisClient) one(op history.Op) history.Op { return c.send(op, redisCommand(&op)) }

func (c *redisClient) eval(op history.Op, script string, args ...string) {
	op.Form = formScript
	c.send(op, append([]string{"EVAL", script, "1", op.Key}, args...))
}

func (c *redisClient) send(op history.Op, command []string) history.Op {
	return c.record([]history.Op{op}, func(ctx context.Context) ([]respclient.Reply, error) {
		return c.resp.Pipeline(ctx, command)
	})[0]
}

func (c *redisClient) pipeline(draw func() history.Op) {
	ops := make([]history.Op, 2+c.rng.IntN(maxPipeline-1))
	commands := make([][]string, len(ops))
	for i := range ops {
		ops[i] = draw()
		ops[i].Form, ops[i].Position = formPipeline, i+1
		commands[i] = redisCommand(&ops[i])
	}
	c.record(ops, func(ctx context.Context) ([]respclient.Reply, error) { return c.resp.Pipeline(ctx, commands...) })
}

// replaceIfUntouched is a compare-and-set with WATCH.
func (c *redisClient) replaceIfUntouched(key string) {
	// WATCH in release 0.9.0 does not notice that an absent key was created and deleted again, so the value that
	// is read after it need not be the one that it guards. It is if the key had it before too: values are unique.
	before := c.record([]history.Op{{Kind: history.Get, Key: key}}, func(ctx context.Context) ([]respclient.Reply, error) {
		reply, err := c.resp.Do(ctx, "GET", key)
		if err != nil {
			return nil, err
		}
		return []respclient.Reply{reply}, nil
	})[0]
	var watching *respclient.Conn
	read := c.record([]history.Op{{Kind: history.Get, Key: key}}, func(ctx context.Context) ([]respclient.Reply, error) {
		reply, err := c.resp.Do(ctx, "WATCH", key)
		if err != nil {
			return nil, err
		}
		if reply.Kind == respclient.Error {
			return []respclient.Reply{reply}, nil
		}
		// The watch belongs to this connection, so neither a redirect nor a new one will do.
		watching = c.resp.Current()
		return watching.Pipeline(ctx, []string{"GET", key})
	})[0]
	if watching == nil {
		return
	}
	if read.Outcome != history.Done || read.Value != before.Value {
		watching.Close()
		return
	}
	op := c.replacement(read)
	op.Form = formTransaction
	c.record([]history.Op{op}, func(ctx context.Context) ([]respclient.Reply, error) {
		return transact(ctx, watching, []string{"SET", key, op.Value})
	})
}

// incrementTwice has two increments in one transaction, so nothing may come between them.
func (c *redisClient) incrementTwice(key string) {
	op := increment(key)
	op.Form = formTransaction
	c.record([]history.Op{op, op}, func(ctx context.Context) ([]respclient.Reply, error) {
		replies, err := transact(ctx, c.resp, redisCommand(&op), redisCommand(&op))
		if err == nil && replies[0].Kind == respclient.Int && replies[1].Int != replies[0].Int+1 {
			return nil, fmt.Errorf("%w: one transaction returned the sums %v", errContract, replies)
		}
		return replies, err
	})
}

var errWatchedKeyChanged = fmt.Errorf("%w: the watched key has changed", errNothingWritten)

type pipeliner interface {
	Pipeline(ctx context.Context, commands ...[]string) ([]respclient.Reply, error)
}

// transact runs commands between MULTI and EXEC, and returns a reply for each.
func transact(ctx context.Context, to pipeliner, commands ...[]string) ([]respclient.Reply, error) {
	replies, err := to.Pipeline(ctx, slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})...)
	if err != nil {
		return nil, err
	}
	switch exec := replies[len(replies)-1]; {
	case exec.Kind == respclient.Error:
		return slices.Repeat([]respclient.Reply{exec}, len(commands)), nil
	case exec.Kind == respclient.Null: // it says nothing of the value, which may have changed back
		return nil, errWatchedKeyChanged
	case len(exec.Items) == len(commands):
		return exec.Items, nil
	}
	return nil, fmt.Errorf("%w: a transaction returned %v", errContract, replies)
}

// record makes one call that returns a reply for each operation, and records them all. The call's
// error applies to the operations that got no reply.
func (c *redisClient) record(ops []history.Op, call func(context.Context) ([]respclient.Reply, error)) []history.Op {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	began := c.Now()
	replies, err := call(ctx)
	switch {
	case errors.Is(err, respclient.ErrNotSent):
		err = fmt.Errorf("%w: %w", errNothingWritten, err)
	case errors.Is(err, respclient.ErrProtocol):
		err = fmt.Errorf("%w: %w", errContract, err)
	}
	for i := range ops {
		op, result := &ops[i], err
		op.Client, op.Call, op.Shard = c.id, began, c.ShardOf(op.Key)
		if i < len(replies) {
			result = redisResult(op, replies[i])
		}
		if errors.Is(result, errWatchedKeyChanged) {
			op.Form = formAborted
		}
		c.finish(op, result)
	}
	if err != nil || c.roams() {
		c.resp.Use(c.anyNode(c.network))
	}
	return ops
}

func redisCommand(op *history.Op) []string {
	switch op.Kind {
	case history.Get:
		return []string{"GET", op.Key}
	case history.Delete:
		return []string{"DEL", op.Key}
	case history.Add:
		return []string{"INCR", op.Key}
	}
	options := map[history.Condition][]string{history.IfAbsent: {"NX"}, history.IfPresent: {"XX"}}
	return append([]string{"SET", op.Key, op.Value}, options[op.If]...)
}

// faultCodes are the errors that faults explain and that promise that nothing was applied.
var faultCodes = []string{"TRYAGAIN", "MOVED", "EXECABORT", "OOM"}

// redisResult puts a reply into the operation, or returns the error that it stands for.
func redisResult(op *history.Op, reply respclient.Reply) error {
	switch kind := reply.Kind; {
	case reply.Code() == "OUTCOMEUNKNOWN":
		return errors.New(reply.Text)
	case slices.Contains(faultCodes, reply.Code()):
		return fmt.Errorf("%w: %s", errNothingWritten, reply.Text)
	case op.Kind == history.Get && (kind == respclient.Bulk || kind == respclient.Null):
		op.Value = reply.Text
	case op.Kind == history.Add && kind == respclient.Int:
		op.Sum = reply.Int
	case op.Kind == history.Delete && kind == respclient.Int:
		op.If = history.IfPresent // the count tells whether the key existed
		if reply.Int == 0 {
			return errRefused
		}
	case op.Kind == history.Put && kind == respclient.Null && op.If != history.Always:
		return errRefused
	case op.Kind == history.Put && kind == respclient.Status && reply.Text == "OK":
	default:
		return queueResult(op, reply)
	}
	return nil
}
