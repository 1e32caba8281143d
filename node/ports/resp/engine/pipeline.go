package engine

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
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

// Command is a compiled request. It is finished, or has operations, or needs a view. It may run several
// times, and on another connection's goroutine.
type Command struct {
	Plan   command.Plan
	Keys   [][]byte // none if the plan has only a result
	Bytes  int      // of the request
	Writes bool     // it may change its keys
	// CrossSlot gives the command a turn of its own, because the executor orders operations by one slot.
	CrossSlot bool
	// Transaction is set for EXEC, whose plan runs all of it on a view.
	Transaction *Transaction
	// AtReply runs a command without keys when its reply is due.
	AtReply func() protocol.Value
	// IfTooLarge, if set, runs instead of sending a refusal for size, and returns the reply.
	IfTooLarge func(refusal protocol.Value) protocol.Value
	Tag        any // for Client.Count

	answers    []*kvv1.Answer
	shard      shardmap.ShardID // of the first key
	family     string           // as of the last job that it was offered to
	replyBytes int              // what a job has charged to RequestMemory for the reply
}

// Finished returns a command that only has to reply.
func Finished(tag any, reply protocol.Value) Command {
	return Command{Tag: tag, Plan: command.Plan{Result: reply}}
}

func (c *Command) needsView() bool { return c.Plan.Apply != nil }

func (c *Command) reads() bool { return len(c.Plan.Ops) > 0 && !c.Plan.Writes() }

func (c *Command) needsOwnTurn() bool { return c.CrossSlot || c.needsView() }

// batchesWith reports whether the executor keeps two commands with keys in order, and in one round.
func (c *Command) batchesWith(other *Command) bool {
	return !c.needsOwnTurn() && !other.needsOwnTurn() && c.shard == other.shard && c.Writes == other.Writes
}

// Pending returns the commands that have not run yet, and the bytes that Reserve has charged for them.
func (s *Session) Pending() (commands []Command, bytes int) { return s.pipeline, s.pipelineBytes }

// Reserve charges a request. It returns an error reply if that does not fit even without the rest of the pipeline.
func (s *Session) Reserve(bytes int) protocol.Value {
	err := s.client.RequestMemory.Reserve(bytes)
	if err != nil && len(s.pipeline) > 0 {
		s.Drain()
		s.client.RequestMemory.Release()
		err = s.client.RequestMemory.Reserve(bytes)
	}
	if err != nil {
		return command.Failure(err)
	}
	s.pipelineBytes += bytes
	return protocol.Null
}

// Enqueue adds a command to the pipeline, and drains that if it is full.
func (s *Session) Enqueue(c Command) {
	s.pipeline = append(s.pipeline, c)
	s.pipelineOps += max(len(c.Keys), 1)
	if c.Plan.Writes() {
		s.pipelineOps += returnedValueWeight * kvserver.ReturnedValues(c.Plan.Ops[0])
	}
	if s.pipelineOps >= maxPipelineOps {
		s.Drain()
	}
}

// Drain runs the collected commands and writes their replies.
func (s *Session) Drain() {
	s.jobLimits.renew()
	var located *shardmap.Map
	commands, usage := s.pipeline, s.client.Env.Usage
	later, debt := afterFirstView(commands), usage.Debt()
	for len(commands) > 0 && s.client.Err() == nil {
		if m := s.executor.Map(); len(commands) > 1 && m != located {
			locate(commands, m)
			located = m
		}
		commands = commands[s.advance(commands):]
		if later > 0 && usage.Debt() > debt {
			s.recheck(commands[max(len(commands)-later, 0):], debt)
		}
		s.client.FlushIfSlow()
	}
	for i := range commands {
		s.client.Discard(commands[i].Plan.Result)
	}
	clear(s.pipeline)
	s.pipeline, s.pipelineOps, s.pipelineBytes = s.pipeline[:0], 0, 0
}

func locate(commands []Command, m *shardmap.Map) {
	for i := range commands {
		if c := &commands[i]; len(c.Keys) > 0 {
			c.shard = shardOf(m, c.Keys[0])
		}
	}
}

// advance runs the next turn, and returns how many commands it has answered. If it runs jobs instead, these
// finish some commands or lower the limits for further jobs.
func (s *Session) advance(commands []Command) int {
	c, began := &commands[0], time.Now()
	if c.Plan.Ops == nil && !c.needsView() {
		s.answer(c, c.Plan.Result, began)
		return 1
	}
	turn, tryJobs := onOneShard, (*Session).tryJob
	if len(commands) > 1 && s.client.OrderBySlot() {
		turn, tryJobs = independent, (*Session).tryJobsByShard
	}
	n := max(turn(commands), 1)
	switch {
	case n < len(commands) && len(c.Keys) > 0 && tryJobs(s, commands):
		return 0
	case !c.needsView():
		return s.runTurn(commands[:n])
	}
	s.answer(c, s.Run(c), began)
	s.client.ReplyMemory.Release()
	return 1
}

// independent counts the leading commands of one slot each, among which no slot is both read and written.
func independent(commands []Command) int {
	if !slices.ContainsFunc(commands, func(c Command) bool { return c.needsOwnTurn() || c.reads() != commands[0].reads() }) {
		return len(commands)
	}
	written := make(map[shardmap.Slot]bool)
	for i, c := range commands {
		if c.needsOwnTurn() {
			return i
		}
		for _, op := range c.Plan.Ops {
			slot := shardmap.SlotOf(op.Key)
			if was, seen := written[slot]; seen && was != c.Plan.Writes() {
				return i
			}
			written[slot] = c.Plan.Writes()
		}
	}
	return len(commands)
}

// onOneShard counts the leading commands that all read or all write on one shard.
func onOneShard(commands []Command) int {
	for i := range commands {
		if c := &commands[i]; c.needsOwnTurn() || len(c.Keys) > 0 && !c.batchesWith(&commands[0]) {
			return i
		}
	}
	return len(commands)
}

// runTurn runs commands at once and writes their replies. It answers all unless the client has gone.
func (s *Session) runTurn(commands []Command) (answered int) {
	began := time.Now()
	for i := range commands {
		if moved := s.alreadyMoved(commands[i].Keys); moved.IsError() {
			commands[i] = Finished(commands[i].Tag, moved)
		}
	}
	s.submit(commands)
	s.repeatIfLocked(commands)
	// Values can be too large to return together, and a batch can end in the middle of a command. Then the
	// remaining reads are repeated one by one.
	squeezed := false
	for ; answered < len(commands) && s.client.Err() == nil; answered++ {
		c := &commands[answered]
		if !squeezed && len(commands) > 1 && c.reads() && (slices.ContainsFunc(c.answers, lacksRoom) || c.mayBeTorn() || command.LockedMeanwhile(c.answers)) {
			squeezed = true
			forgetReads(commands[answered:])
			s.client.ReplyMemory.Release()
		}
		if squeezed && c.reads() {
			c.answers = s.do(c.Plan.Ops, s.directMode())
		}
		s.answer(c, s.resultOf(c), began)
		c.answers = nil
		if squeezed {
			s.client.ReplyMemory.Release()
			s.client.FlushIfSlow()
		}
	}
	s.client.ReplyMemory.Release()
	return answered
}

// repeatIfLocked gives a batch of reads a second chance, since repeating them one by one is much slower.
func (s *Session) repeatIfLocked(commands []Command) {
	locked := func(c Command) bool { return command.LockedMeanwhile(c.answers) }
	writes := func(c Command) bool { return c.Plan.Writes() }
	if len(commands) > 1 && slices.ContainsFunc(commands, locked) && !slices.ContainsFunc(commands, writes) {
		forgetReads(commands)
		s.client.ReplyMemory.Release()
		s.submit(commands)
	}
}

func forgetReads(commands []Command) {
	for i := range commands {
		if commands[i].reads() {
			clear(commands[i].answers) // the commands share one array
		}
	}
}

// answer writes the reply of a command, and counts it.
func (s *Session) answer(c *Command, reply protocol.Value, began time.Time) {
	if c.AtReply != nil {
		reply = c.AtReply()
	}
	if c.IfTooLarge != nil && command.IsTooLarge(reply) {
		reply = c.IfTooLarge(reply)
	}
	found := 0
	for _, a := range c.answers {
		if a.GetFound() {
			found++
		}
	}
	s.count(c, reply, began, found, len(c.answers))
	s.client.Write(reply)
	if c.replyBytes > 0 {
		s.client.RequestMemory.Adjust(-c.replyBytes)
		*c = Command{}
	}
}

// count notes a command that has run, and has found some of the keys that it looked up.
func (s *Session) count(c *Command, reply protocol.Value, began time.Time, found, lookups int) {
	if c.Tag != nil {
		s.client.Count(c.Tag, reply, began)
	}
	if c.reads() && !reply.IsError() {
		s.Hits.Add(int64(found))
		s.Misses.Add(int64(lookups - found))
	}
}

func lacksRoom(a *kvv1.Answer) bool {
	return a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OVERLOADED || a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_TOO_LARGE
}

// mayBeTorn reports whether a command has read its keys, but possibly at different moments.
func (c *Command) mayBeTorn() bool {
	return !command.OneState(c.Plan.Ops, c.answers) && !slices.ContainsFunc(c.answers, command.Refused)
}

// resultOf returns the reply of a command that has run, from one moment (RP5).
func (s *Session) resultOf(c *Command) protocol.Value {
	problem := s.redirectFor(c.Plan.Ops, c.answers)
	if c.mayBeTorn() {
		c.answers, problem = s.snapshot(c.Plan.Ops, c.answers, 0)
	}
	if problem.IsError() {
		return problem
	}
	return c.Plan.Finish(c.answers)
}

// submit runs the operations of commands. The writes go first, so that each shard gets two batches at most.
func (s *Session) submit(commands []Command) {
	if len(commands) == 1 {
		commands[0].answers = s.do(commands[0].Plan.Ops, s.directMode())
		return
	}
	inOrder := func(visit func(*Command)) {
		for _, reads := range []bool{false, true} {
			for i := range commands {
				if commands[i].reads() == reads {
					visit(&commands[i])
				}
			}
		}
	}
	ops := make([]*kvv1.Operation, 0, len(commands))
	inOrder(func(c *Command) { ops = append(ops, c.Plan.Ops...) })
	answers := s.do(ops, s.directMode())
	inOrder(func(c *Command) { c.answers, answers = answers[:len(c.Plan.Ops)], answers[len(c.Plan.Ops):] })
}
