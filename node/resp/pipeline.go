package resp

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file divides a pipeline into groups of commands that can run at once without breaking RP2.

const (
	// maxPipelineOps is how many operations are collected before they are run.
	maxPipelineOps = 1024
	// returnedValueWeight is how many operations a write counts for each stored value that it returns.
	// Unlike a read, it cannot be refused afterwards for lack of memory.
	returnedValueWeight = maxPipelineOps / 16
)

// step is a pipelined command that needs no view.
type step struct {
	entry   *entry // nil if the request was rejected
	plan    command.Plan
	keys    [][]byte
	answers []*kvv1.Answer
	// crossSlot makes the step a group of its own, because the executor orders operations by one slot.
	crossSlot bool
}

func (s *step) reads() bool { return len(s.plan.Ops) > 0 && !s.plan.Writes() }

func (c *conn) enqueue(s step) {
	c.pipeline = append(c.pipeline, s)
	c.pipelineOps += max(len(s.plan.Ops), 1)
	if s.plan.Writes() {
		c.pipelineOps += returnedValueWeight * kvserver.ReturnedValues(s.plan.Ops[0])
	}
	if c.pipelineOps >= maxPipelineOps {
		c.drain()
	}
}

// drain runs the collected commands and writes their replies.
func (c *conn) drain() {
	speculate := true
	for steps := c.pipeline; len(steps) > 0 && c.out.Err() == nil; {
		n := 1
		switch {
		case len(steps) == 1:
		case c.cluster || c.opts.ParallelPipelines && !steps[0].crossSlot:
			n = independent(steps)
		default:
			n = c.onOneShard(steps)
			if reads := leadingReads(steps); speculate && n < reads && n+c.onOneShard(steps[n:]) < reads {
				n = c.readUnchanged(steps[:reads])
				steps, speculate = steps[n:], n == reads
				continue
			}
		}
		c.runGroup(steps[:n])
		c.flushIfSlow()
		steps = steps[n:]
	}
	clear(c.pipeline)
	c.pipeline, c.pipelineOps = c.pipeline[:0], 0
}

// independent counts the leading steps of one slot each, among which no slot is both read and written.
func independent(steps []step) int {
	if !slices.ContainsFunc(steps, func(s step) bool { return s.crossSlot || s.reads() != steps[0].reads() }) {
		return len(steps)
	}
	written := make(map[shardmap.Slot]bool)
	for i, s := range steps {
		if s.crossSlot {
			return i
		}
		for _, op := range s.plan.Ops {
			slot := shardmap.SlotOf(op.Key)
			if was, seen := written[slot]; seen && was != s.plan.Writes() {
				return i
			}
			written[slot] = s.plan.Writes()
		}
	}
	return len(steps)
}

// onOneShard counts the leading steps that all read or all write on one shard. It is at least one.
func (c *conn) onOneShard(steps []step) int {
	m := c.opts.Executor.Map()
	var first *step
	for i := range steps {
		if steps[i].crossSlot {
			return max(i, 1)
		}
		for _, op := range steps[i].plan.Ops {
			if first == nil {
				first = &steps[i]
			}
			if steps[i].reads() != first.reads() || executor.ShardOf(m, op) != executor.ShardOf(m, first.plan.Ops[0]) {
				return max(i, 1)
			}
		}
	}
	return len(steps)
}

func leadingReads(steps []step) int {
	if n := slices.IndexFunc(steps, func(s step) bool { return s.plan.Writes() }); n >= 0 {
		return n
	}
	return len(steps)
}

// readUnchanged serves reads on many shards in two rounds instead of one round per shard. It reads all
// keys concurrently, and then their versions. Values that did not change were all current at the moment
// between the rounds, so their order cannot be told. It replies to the leading steps for which that
// holds, and returns their number.
func (c *conn) readUnchanged(steps []step) (served int) {
	defer c.replyMemory.Release()
	began := time.Now()
	c.submit(steps, executor.Mode{})
	var probes []*kvv1.Operation
	for _, s := range steps {
		for _, op := range s.plan.Ops {
			probes = append(probes, command.Probe(op.Key))
		}
	}
	again := c.do(probes, executor.Mode{})
	for _, s := range steps {
		if !slices.EqualFunc(s.answers, again[:len(s.answers)], unchanged) {
			break
		}
		c.answer(&s, s.result(), began)
		again, served = again[len(s.answers):], served+1
	}
	return served
}

// runGroup runs steps at once and writes their replies.
func (c *conn) runGroup(steps []step) {
	r, began := c.newRedirector(c.cluster), time.Now()
	for i := range steps {
		if moved, is := c.alreadyMoved(steps[i].keys); is {
			steps[i] = step{entry: steps[i].entry, plan: command.Plan{Result: moved}}
		}
	}
	c.submit(steps, r.mode())
	// Values can be too large to return together, and a batch can end in the middle of a command. Then the
	// remaining reads are repeated one by one.
	squeezed := false
	for i := 0; i < len(steps) && c.out.Err() == nil; i++ {
		s := &steps[i]
		if squeezed = squeezed || len(steps) > 1 && s.reads() && (slices.ContainsFunc(s.answers, lacksRoom) || s.mayBeTorn()); squeezed && s.reads() {
			s.answers = c.do(s.plan.Ops, r.mode())
		}
		if moved, is := r.moved(s.plan.Ops, s.answers); is {
			c.answer(s, moved, began)
		} else {
			c.answer(s, c.atomicResult(s), began)
		}
		if s.answers = nil; squeezed {
			c.replyMemory.Release()
			c.flushIfSlow()
		}
	}
	c.replyMemory.Release()
}

// answer writes the reply of a step, and counts it.
func (c *conn) answer(s *step, reply protocol.Value, began time.Time) {
	if s.entry != nil {
		c.stats.served(s.entry, reply, began)
	}
	if s.reads() && !reply.IsError() {
		c.stats.countReads(s.answers)
	}
	c.write(reply)
}

func lacksRoom(a *kvv1.Answer) bool {
	return a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OVERLOADED || a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_TOO_LARGE
}

// mayBeTorn reports whether a step has read its keys, but possibly at different moments.
func (s *step) mayBeTorn() bool {
	return !oneState(s.plan.Ops, s.answers) && !slices.ContainsFunc(s.answers, command.Refused)
}

// atomicResult is the result of a step that has run, from one moment (RP5).
func (c *conn) atomicResult(s *step) (problem protocol.Value) {
	if s.mayBeTorn() {
		if s.answers, problem = c.snapshot(s.plan.Ops, s.answers); problem.IsError() {
			return problem
		}
	}
	return s.result()
}

func (s *step) result() protocol.Value {
	if s.plan.Ops == nil {
		return s.plan.Result
	}
	return s.plan.Finish(s.answers)
}

// submit runs the operations of steps. The writes go first, so that each shard gets two batches at most.
func (c *conn) submit(steps []step, mode executor.Mode) {
	if len(steps) == 1 {
		steps[0].answers = c.do(steps[0].plan.Ops, mode)
		return
	}
	inOrder := func(visit func(*step)) {
		for _, reads := range []bool{false, true} {
			for i := range steps {
				if steps[i].reads() == reads {
					visit(&steps[i])
				}
			}
		}
	}
	ops := make([]*kvv1.Operation, 0, len(steps))
	inOrder(func(s *step) { ops = append(ops, s.plan.Ops...) })
	answers := c.do(ops, mode)
	inOrder(func(s *step) { s.answers, answers = answers[:len(s.plan.Ops)], answers[len(s.plan.Ops):] })
}

// do runs operations, and charges the values in their answers until the replies are written.
func (c *conn) do(ops []*kvv1.Operation, mode executor.Mode) []*kvv1.Answer {
	if len(ops) == 0 {
		return nil
	}
	mode.Memory = c.replyMemory
	return c.opts.Executor.Do(c.ctx, ops, mode)
}
