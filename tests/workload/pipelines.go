package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
)

// Pipelines is the name of the workload that NewPipelines makes.
const Pipelines = "pipelines"

const (
	chainKeys    = 14
	chainRun     = 5 // keys in a row that share a slot, which is enough for a node to commit them together
	chainWriters = 4 // more than there usually are nodes, so that some readers share their groups
)

// chain is keys in arbitrary shards with one writer. Its nth pipeline raises each of them to n, in order.
// The writer leaves the chain after the first error.
type chain struct {
	name string
	// For each key, the last round that was acknowledged, and the last that may have been applied.
	acknowledged, possible [chainKeys]int64
	complete               atomic.Int64 // the last round that was acknowledged for all keys
	sightings              []sighting   // belong to the reader
}

// sighting is what one pipeline has read, from the last key to the first.
type sighting struct {
	least  int64 // the round that was complete before
	values [chainKeys]int64
}

// key puts two runs into one slot each, and the remaining keys anywhere.
func (c *chain) key(i int) string {
	if i < 2*chainRun {
		return fmt.Sprintf("chain-{%s-%d}-%d", c.name, i/chainRun, i)
	}
	return fmt.Sprintf("chain-%s-%d", c.name, i)
}

type pipelines struct {
	network Network
	ordered bool
	chains  [chainWriters][]*chain
}

// NewPipelines returns a workload that checks long pipelines on the plain Redis port. Each write must be
// applied as its reply says. If ordered is set, which requires that no shard splits, whoever sees a write
// must also see the earlier ones of its pipeline.
func NewPipelines(network Network, ordered bool) Workload {
	return &pipelines{network: network, ordered: ordered}
}

func (p *pipelines) connect(w *World, stop <-chan struct{}) *redisClient {
	k := w.newWorker(stop)
	k.port = Redis
	return newRedisClient(k, p.network)
}

// Work implements Workload.
func (p *pipelines) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	for i := range p.chains {
		var current atomic.Pointer[chain]
		writer, reader := p.connect(w, stop), p.connect(w, stop)
		if i%2 == 1 {
			writer.timeout = patientTimeout
		}
		all.Go(func() {
			defer writer.close()
			for intact := false; writer.rest(); intact = writer.raise(current.Load()) {
				if !intact {
					current.Store(&chain{name: w.Value()})
					p.chains[i] = append(p.chains[i], current.Load())
				}
			}
		})
		all.Go(func() {
			defer reader.close()
			for reader.rest() {
				if c := current.Load(); c != nil {
					reader.sight(c)
				}
			}
		})
	}
	all.Wait()
}

// raise writes the next round, and reports whether all of it was acknowledged.
func (c *redisClient) raise(ch *chain) bool {
	var (
		round    = ch.complete.Load() + 1
		kinds    = 1 + c.rng.IntN(4)
		ops      []history.Op
		commands [][]string
		decisive []int // for each key, the command whose reply says what happened
	)
	for i := range chainKeys {
		op := increment(ch.key(i))
		switch c.rng.IntN(kinds) {
		case 0:
			op = history.Op{Kind: history.Put, Key: op.Key, Value: strconv.FormatInt(round, 10)}
			fallthrough
		case 1:
			op.Form, commands = formPipeline, append(commands, redisCommand(&op))
		case 2:
			op.Form, commands = formScript, append(commands, []string{"EVAL", incrementScript, "1", op.Key})
		default:
			op.Form, commands = formTransaction, append(commands, []string{"MULTI"}, redisCommand(&op), []string{"EXEC"})
		}
		ops, decisive = append(ops, op), append(decisive, len(commands)-1)
	}
	c.record(ops, func(ctx context.Context) (results []respclient.Reply, _ error) {
		replies, err := c.resp.Pipeline(ctx, commands...)
		for i := 0; i < chainKeys && decisive[i] < len(replies); i++ {
			reply := replies[decisive[i]]
			if len(reply.Items) == 1 {
				reply = reply.Items[0]
			}
			if reply.Kind == respclient.Int && reply.Int != round {
				return results, fmt.Errorf("%w: %s became %d in round %d", errContract, ch.key(i), reply.Int, round)
			}
			results = append(results, reply)
		}
		return results, err
	})
	for i, op := range ops {
		if op.Outcome != history.NotApplied {
			ch.possible[i] = round
		}
		if op.Outcome == history.Done {
			ch.acknowledged[i] = round
		}
	}
	ch.complete.Store(slices.Min(ch.acknowledged[:]))
	return ch.complete.Load() == round
}

// sight reads a chain backward, and reports whether that has succeeded.
func (c *redisClient) sight(ch *chain) bool {
	s := sighting{least: ch.complete.Load()}
	ops, commands := make([]history.Op, chainKeys), make([][]string, chainKeys)
	for i := range ops {
		ops[i] = history.Op{Kind: history.Get, Key: ch.key(chainKeys - 1 - i)}
		commands[i] = redisCommand(&ops[i])
	}
	c.record(ops, func(ctx context.Context) ([]respclient.Reply, error) { return c.resp.Pipeline(ctx, commands...) })
	for i, op := range ops {
		if op.Outcome != history.Done {
			return false
		}
		s.values[chainKeys-1-i], _ = strconv.ParseInt(op.Value, 10, 64) // an absent key is in round 0
	}
	ch.sightings = append(ch.sightings, s)
	return true
}

// Settle implements Workload. It reads every chain once more, and checks all that was read.
func (p *pipelines) Settle(ctx context.Context, w *World) error {
	reader := p.connect(w, ctx.Done())
	defer reader.close()
	var errs []error
	for _, c := range slices.Concat(p.chains[:]...) {
		for !reader.sight(c) {
			if !reader.rest() {
				return fmt.Errorf("after the faults, chain %s: %w", c.name, ctx.Err())
			}
		}
		c.sightings[len(c.sightings)-1].least = slices.Max(c.acknowledged[:])
		errs = append(errs, c.check(p.ordered))
	}
	return errors.Join(errs...)
}

func (c *chain) check(ordered bool) error {
	for _, s := range c.sightings {
		least := s.least
		for i, value := range slices.Backward(s.values[:]) {
			if from := min(least, c.acknowledged[i]); value < from || value > c.possible[i] {
				return fmt.Errorf("%s must be from %d to %d, but a pipeline that read backward found %v", c.key(i), from, c.possible[i], s.values)
			}
			if ordered {
				least = max(least, value)
			}
		}
	}
	return nil
}
