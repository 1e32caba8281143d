package resp

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// argOverhead is what an argument costs in memory beside its bytes.
const argOverhead = 48

// maxStepBytes bounds a transaction that waits in a pipeline.
const maxStepBytes = 64 << 10

var (
	queued     = protocol.Status("QUEUED")
	errEvicted = protocol.Errorf("it was open for too long while it held memory; send it again without pauses")
)

// transaction is a connection's state between WATCH or MULTI and EXEC. It is forwarded rather than
// redirected, because a client would have to repeat all of it elsewhere.
type transaction struct {
	open     bool
	admitted bool // by the user's rate limits
	rejected bool // a command could not be queued
	evicted  bool // its commands and watches were dropped
	requests []queuedRequest
	bytes    int
	watched  []*kvv1.Compare
	absent   []absentKey // those of the watched keys that did not exist
}

// absentKey has no version that could show that it was created and deleted again. The change history after a
// version of its shard shows that.
type absentKey struct {
	key   []byte
	since uint64
}

// rangeOverhead is about the memory of the range with which EXEC checks such a key, without its bounds.
const rangeOverhead = 384

type queuedRequest struct {
	command *command.Command // nil for UNWATCH, which has no effect there
	args    [][]byte
}

func (c *conn) endTransaction() {
	c.transaction = transaction{}
	c.watchTurn.end()
	c.queueMemory.Release()
	c.queueWait.Reset()
}

// evictTransaction frees a transaction that was left open for too long. The connection stays, and EXEC
// fails. It runs while the connection's goroutine waits for input.
func (c *conn) evictTransaction() {
	c.transaction = transaction{open: c.transaction.open, evicted: true}
	c.queueMemory.Release()
}

// reject notes that a request was refused, which dooms an open transaction.
func (c *conn) reject(e *entry, problem protocol.Value) protocol.Value {
	if e != nil && e.Name == "exec" {
		c.endTransaction()
		return execAbort(problem)
	}
	c.transaction.rejected = c.transaction.open
	return problem
}

func execAbort(reason protocol.Value) protocol.Value {
	return protocol.Errorf("EXECABORT Transaction discarded because of: %s", bytes.TrimPrefix(reason.Text, []byte("ERR ")))
}

func (c *conn) multi([][]byte) protocol.Value {
	if c.transaction.open {
		return protocol.Errorf("ERR MULTI calls can not be nested")
	}
	c.transaction.open = true
	return protocol.OK
}

func (c *conn) discard([][]byte) protocol.Value {
	if !c.transaction.open {
		return protocol.Errorf("ERR DISCARD without MULTI")
	}
	c.endTransaction()
	return protocol.OK
}

func (c *conn) queue(e *entry, args [][]byte) protocol.Value {
	cmd := e.data
	switch {
	case e.survey != nil:
		cmd = c.surveyCommand(e)
	case cmd == nil && e.Flags&command.Writes != 0:
		return c.reject(e, protocol.Errorf("ERR Command not allowed inside a transaction: send %s outside MULTI; "+
			"with redis-py, use pipeline(transaction=False)", strings.ToUpper(e.Name)))
	case cmd == nil && e.Name != "unwatch":
		return c.reject(e, protocol.Errorf("ERR Command not allowed inside a transaction"))
	}
	if c.transaction.evicted {
		return queued
	}
	if problem := c.retain(args); problem.IsError() {
		return c.reject(e, problem)
	}
	c.transaction.requests = append(c.transaction.requests, queuedRequest{cmd, args})
	return queued
}

// maxQueuedBytes exceeds the limit of a commit, because scripts write less than their keys and arguments.
const maxQueuedBytes = 32 << 20

// retain accounts for arguments that are kept until EXEC.
func (c *conn) retain(args [][]byte) protocol.Value {
	size := 0
	for _, arg := range args {
		size += argOverhead + len(arg)
	}
	if c.transaction.bytes+size > maxQueuedBytes {
		return command.TooLarge("the commands of a transaction may have at most %d bytes", maxQueuedBytes)
	}
	if err := c.queueMemory.Reserve(size); err != nil {
		return command.Failure(err)
	}
	c.transaction.bytes += size
	return protocol.Null
}

func (c *conn) watch(args [][]byte) protocol.Value {
	t, keys := &c.transaction, args[1:]
	if t.open {
		return protocol.Errorf("ERR WATCH inside MULTI is not allowed")
	}
	if c.cluster && !command.OneSlot(keys) {
		return command.ErrCrossSlot
	}
	if len(keys)+len(t.watched) > txnsize.MaxParts {
		return command.TooLarge("a connection may watch at most %d keys", txnsize.MaxParts)
	}
	c.awaitWatchTurn(keys)
	answers, problem := c.session.Read(keys, command.Probe, executor.Mode{})
	if !problem.IsError() {
		problem = c.retain(args)
	}
	if problem.IsError() {
		return problem
	}
	for i, key := range keys {
		// The list is sorted, so that watching many keys does not compare all pairs.
		if at, found := slices.BinarySearchFunc(t.watched, key, func(w *kvv1.Compare, key []byte) int { return bytes.Compare(w.Key, key) }); !found {
			t.watched = slices.Insert(t.watched, at, command.Unchanged(key, answers[i].Version))
			if !answers[i].Found {
				t.absent = append(t.absent, absentKey{key, answers[i].ShardVersion})
			}
		}
	}
	return protocol.OK
}

func (c *conn) unwatch([][]byte) protocol.Value {
	c.endTransaction()
	return protocol.OK
}

func (c *conn) exec([][]byte) protocol.Value {
	t := c.transaction
	if !t.open {
		return protocol.Errorf("ERR EXEC without MULTI")
	}
	defer c.endTransaction()
	if t.evicted {
		return execAbort(errEvicted)
	}
	if t.rejected {
		return protocol.Errorf("EXECABORT Transaction discarded because of previous errors.")
	}
	cmd := c.stepOf(&t)
	body := cmd.Transaction
	reply := c.session.Run(&cmd)
	if body != nil && len(t.watched) > 0 {
		c.watchTurn.note(body.Changed, cmd.Keys[:len(cmd.Keys)-len(t.watched)])
	}
	if len(t.watched) > 0 && reply.IsError() && (bytes.HasPrefix(reply.Text, []byte("TRYAGAIN")) || bytes.HasPrefix(reply.Text, []byte("MOVED"))) {
		return execAbort(reply) // an automatic retry would run without the watches
	}
	return reply
}

// canBeStep reports whether EXEC can be a step of the pipeline. Watches compare stored versions, which do not
// show the changes of earlier commands on a shared view.
func (t *transaction) canBeStep() bool {
	return t.open && !t.evicted && !t.rejected && len(t.watched) == 0 && t.bytes <= maxStepBytes
}

// execStep ends the transaction, and returns it as a step.
func (c *conn) execStep(e *entry) engine.Command {
	defer c.endTransaction()
	// Compiling must not fail for memory that the earlier steps hold.
	if most := c.transaction.bytes + c.transaction.bytes/argOverhead*planOverhead; c.requestMemory.Reserve(most) == nil {
		c.requestMemory.Adjust(-most)
	} else {
		c.session.Drain()
		c.requestMemory.Release()
	}
	c.requestMemory.Adjust(c.transaction.bytes)
	s := c.stepOf(&c.transaction)
	s.Tag = e
	return s
}

func (c *conn) stepOf(t *transaction) engine.Command {
	plans, keys, problem := c.compile(t)
	crossSlot, watched := !command.OneSlot(keys), t.watched
	switch {
	case problem.IsError():
		return engine.Finished(nil, problem)
	case c.cluster && crossSlot:
		return engine.Finished(nil, command.ErrCrossSlot)
	}
	cmd := engine.Command{Keys: keys, Bytes: t.bytes, CrossSlot: crossSlot}
	cmd.Writes = slices.ContainsFunc(plans, func(p command.Plan) bool { return p.Writes() || p.Apply != nil })
	body := &engine.Transaction{Plans: plans, Watched: watched}
	for _, a := range t.absent {
		if err := c.requestMemory.Reserve(rangeOverhead + 2*len(a.key)); err != nil {
			return engine.Finished(nil, command.Failure(err))
		}
		body.Absent = append(body.Absent, command.RangeOfKey(a.key, a.since))
	}
	cmd.Transaction = body
	cmd.Plan.Apply = func(v *command.View) protocol.Value {
		if i := slices.IndexFunc(watched, func(w *kvv1.Compare) bool { return v.Version(w.Key) != w.Version }); i >= 0 {
			body.Changed = watched[i].Key
			return protocol.NullArray
		}
		v.Watch(body.Absent)
		ctx, stop := timelimit.Start(v.Context(c.life))
		defer stop()
		return v.RunAll(ctx, plans)
	}
	cmd.Plan.Apply = command.WithOutbox(cmd.Plan.Apply, c.audience)
	return cmd
}

// compile returns the plans of a transaction and all keys that it involves, with the watched ones last.
func (c *conn) compile(t *transaction) (plans []command.Plan, keys [][]byte, problem protocol.Value) {
	began := time.Now()
	for _, r := range t.requests {
		if err := c.requestMemory.Reserve(planOverhead * len(r.args)); err != nil {
			return nil, nil, command.Failure(err)
		}
		if c.life.Err() != nil || time.Since(began) > timelimit.Running { // scripts wait for the compiler
			return nil, nil, command.Stopped(cmp.Or(c.life.Err(), timelimit.ErrExceeded))
		}
		plan := command.Plan{Result: protocol.OK}
		if r.command != nil {
			plan = r.command.Plan(&c.env, r.args)
		}
		if plan.Ops != nil || plan.Apply != nil {
			keys = append(keys, plan.Keys(r.command.Keys(r.args))...)
		}
		plans = append(plans, plan)
	}
	for _, w := range t.watched {
		keys = append(keys, w.Key)
	}
	return plans, keys, protocol.Null
}
