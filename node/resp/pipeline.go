package resp

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/engine"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file divides a pipeline into turns, whose commands can run at once without breaking RP2.

const (
	// maxPipelineOps is how many operations are collected before they are run.
	maxPipelineOps = 1024
	// returnedValueWeight is how many operations a write counts for each stored value that it returns.
	// Unlike a read, it cannot be refused afterwards for lack of memory.
	returnedValueWeight = maxPipelineOps / 16
)

// step is a command in a pipeline. It is finished, or has operations, or needs a view.
type step struct {
	engine.Command
	entry *entry // nil if the request has been counted
	// alone runs a step that needs a view, if no job has served it.
	alone   func() protocol.Value
	answers []*kvv1.Answer
	shard   shardmap.ShardID // of the first key
	// crossSlot gives the step a turn of its own, because the executor orders operations by one slot.
	crossSlot bool
	// replyBytes is what a job has charged to requestMemory for the reply.
	replyBytes int
	// atReply runs a step without keys when its reply is due.
	atReply func() protocol.Value
}

// finished returns a step that only has to reply.
func finished(e *entry, reply protocol.Value) step {
	return step{entry: e, Command: engine.Command{Plan: command.Plan{Result: reply}}}
}

func (s *step) reads() bool { return len(s.Plan.Ops) > 0 && !s.Plan.Writes() }

func (s *step) needsOwnTurn() bool { return s.crossSlot || s.alone != nil }

// batchesWith reports whether the executor keeps two steps with keys in order, and in one round.
func (s *step) batchesWith(other *step) bool {
	return !s.needsOwnTurn() && !other.needsOwnTurn() && s.shard == other.shard && s.Writes == other.Writes
}

func (c *conn) enqueue(s step) {
	c.pipeline = append(c.pipeline, s)
	c.pipelineOps += max(len(s.Keys), 1)
	if s.Plan.Writes() {
		c.pipelineOps += returnedValueWeight * kvserver.ReturnedValues(s.Plan.Ops[0])
	}
	if c.pipelineOps >= maxPipelineOps {
		c.drain()
	}
}

// drain runs the collected commands and writes their replies.
func (c *conn) drain() {
	c.jobLimits.renew()
	var located *shardmap.Map
	steps := c.pipeline
	for len(steps) > 0 && c.out.Err() == nil {
		if m := c.opts.Executor.Map(); len(steps) > 1 && m != located {
			locate(steps, m)
			located = m
		}
		steps = steps[c.advance(steps):]
		c.flushIfSlow()
	}
	for i := range steps { // the client has gone, but jobs may have committed some of these
		c.publishCommitted(steps[i].Plan.Result)
	}
	clear(c.pipeline)
	c.pipeline, c.pipelineOps, c.pipelineBytes = c.pipeline[:0], 0, 0
}

func locate(steps []step, m *shardmap.Map) {
	for i := range steps {
		if s := &steps[i]; len(s.Keys) > 0 {
			record, _ := m.Lookup(shardmap.SlotOf(s.Keys[0]))
			s.shard = record.Shard
		}
	}
}

// advance runs the next turn, and returns how many steps it has answered. If it runs jobs instead, these
// finish some steps or lower the limits for further jobs.
func (c *conn) advance(steps []step) int {
	s, began := &steps[0], time.Now()
	if s.Plan.Ops == nil && s.alone == nil {
		c.answer(s, s.Plan.Result, began)
		return 1
	}
	turn, tryJobs := onOneShard, (*conn).tryJob
	if c.cluster || c.opts.ParallelPipelines {
		turn, tryJobs = independent, (*conn).tryJobsByShard
	}
	n := max(turn(steps), 1)
	switch {
	case n < len(steps) && len(s.Keys) > 0 && tryJobs(c, steps):
		return 0
	case s.alone == nil:
		return c.runTurn(steps[:n])
	}
	reply, moved := c.alreadyMoved(s.Keys)
	if !moved {
		reply = s.alone()
	}
	c.answer(s, reply, began)
	c.replyMemory.Release()
	return 1
}

// independent counts the leading steps of one slot each, among which no slot is both read and written.
func independent(steps []step) int {
	if !slices.ContainsFunc(steps, func(s step) bool { return s.needsOwnTurn() || s.reads() != steps[0].reads() }) {
		return len(steps)
	}
	written := make(map[shardmap.Slot]bool)
	for i, s := range steps {
		if s.needsOwnTurn() {
			return i
		}
		for _, op := range s.Plan.Ops {
			slot := shardmap.SlotOf(op.Key)
			if was, seen := written[slot]; seen && was != s.Plan.Writes() {
				return i
			}
			written[slot] = s.Plan.Writes()
		}
	}
	return len(steps)
}

// onOneShard counts the leading steps that all read or all write on one shard.
func onOneShard(steps []step) int {
	for i := range steps {
		if s := &steps[i]; s.needsOwnTurn() || len(s.Keys) > 0 && !s.batchesWith(&steps[0]) {
			return i
		}
	}
	return len(steps)
}

// runTurn runs steps at once and writes their replies. It answers all unless the client has gone.
func (c *conn) runTurn(steps []step) (answered int) {
	r, began := c.newRedirector(c.cluster), time.Now()
	for i := range steps {
		if moved, is := c.alreadyMoved(steps[i].Keys); is {
			steps[i] = finished(steps[i].entry, moved)
		}
	}
	c.submit(steps, r.mode())
	// Values can be too large to return together, and a batch can end in the middle of a command. Then the
	// remaining reads are repeated one by one.
	squeezed := false
	for ; answered < len(steps) && c.out.Err() == nil; answered++ {
		s := &steps[answered]
		if !squeezed && len(steps) > 1 && s.reads() && (slices.ContainsFunc(s.answers, lacksRoom) || s.mayBeTorn()) {
			squeezed = true
			forgetReads(steps[answered:])
			c.replyMemory.Release()
		}
		if squeezed && s.reads() {
			s.answers = c.do(s.Plan.Ops, r.mode())
		}
		if moved, is := r.moved(s.Plan.Ops, s.answers); is {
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
	return answered
}

func forgetReads(steps []step) {
	for i := range steps {
		if steps[i].reads() {
			clear(steps[i].answers) // the steps share one array
		}
	}
}

// answer writes the reply of a step, and counts it.
func (c *conn) answer(s *step, reply protocol.Value, began time.Time) {
	if s.atReply != nil {
		reply = s.atReply()
	}
	if s.entry != nil {
		c.stats.served(s.entry, reply, began)
	}
	if s.reads() && !reply.IsError() {
		c.stats.countReads(s.answers)
	}
	c.write(reply)
	if s.replyBytes > 0 {
		c.requestMemory.Adjust(-s.replyBytes)
		*s = step{}
	}
}

func lacksRoom(a *kvv1.Answer) bool {
	return a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OVERLOADED || a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_TOO_LARGE
}

// mayBeTorn reports whether a step has read its keys, but possibly at different moments.
func (s *step) mayBeTorn() bool {
	return !command.OneState(s.Plan.Ops, s.answers) && !slices.ContainsFunc(s.answers, command.Refused)
}

// atomicResult is the result of a step that has run, from one moment (RP5).
func (c *conn) atomicResult(s *step) (problem protocol.Value) {
	if s.mayBeTorn() {
		if s.answers, problem = c.snapshot(s.Plan.Ops, s.answers); problem.IsError() {
			return problem
		}
	}
	return s.result()
}

func (s *step) result() protocol.Value {
	if s.Plan.Ops == nil {
		return s.Plan.Result
	}
	return s.Plan.Finish(s.answers)
}

// submit runs the operations of steps. The writes go first, so that each shard gets two batches at most.
func (c *conn) submit(steps []step, mode executor.Mode) {
	if len(steps) == 1 {
		steps[0].answers = c.do(steps[0].Plan.Ops, mode)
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
	inOrder(func(s *step) { ops = append(ops, s.Plan.Ops...) })
	answers := c.do(ops, mode)
	inOrder(func(s *step) { s.answers, answers = answers[:len(s.Plan.Ops)], answers[len(s.Plan.Ops):] })
}

// do runs operations, and charges the values in their answers until the replies are written.
func (c *conn) do(ops []*kvv1.Operation, mode executor.Mode) []*kvv1.Answer {
	if len(ops) == 0 {
		return nil
	}
	mode.Memory = c.replyMemory
	pops := slices.ContainsFunc(ops, executor.Pops)
	if pops {
		mode.Abandoned = c.socket.watch.closed.Load
	}
	if pops || len(c.pipeline) > 1 { // a pop may follow
		c.socket.watch.begin()
		defer c.socket.watch.end()
	}
	return c.opts.Executor.Do(c.ctx, ops, mode)
}
