package resp

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// maxNameBytes exceeds the length of every command name.
const maxNameBytes = 32

// dispatch serves a request, or adds it to the pipeline.
func (c *conn) dispatch(args [][]byte) {
	e, problem := c.admit(args)
	if problem.IsError() {
		c.delay = max(c.delay, c.usage.Denied())
	} else {
		problem = c.limit(e, args)
	}
	if !problem.IsError() {
		e.StoreKeys(c.env.Database, args)
		problem = c.session.Reserve(planOverhead*len(args) + argBytes(args))
	}
	switch {
	case problem.IsError():
		problem = c.reject(e, problem)
		c.stats.rejected(e, problem)
		c.session.Enqueue(engine.Finished(nil, problem))
	case c.subscriberMode():
		c.serveAlone(e, func() protocol.Value { return c.serveSubscriber(e, args) })
	case c.transaction.open && !e.immediate:
		c.session.Enqueue(engine.Finished(e, c.queue(e, args)))
	case e.Name == "select":
		c.serveAlone(e, func() protocol.Value { return c.selectDatabase(args) })
	case e.publishes():
		c.session.Enqueue(c.publishStep(e, args))
	case e.waits != nil:
		c.serveBlocking(e, args)
	case e.data != nil:
		c.serveData(e, args)
	case e.Name == "multi":
		c.session.Enqueue(engine.Finished(e, e.serve(c, args)))
	case e.Name == "exec" && c.transaction.canBeStep():
		c.session.Enqueue(c.execStep(e))
	case e.Name == "exec": // it has charged its reply before it commits
		c.serveAlone(e, func() protocol.Value { return e.serve(c, args) })
	default:
		c.serveAlone(e, func() protocol.Value { return c.chargeReply(e.serve(c, args)) })
	}
	if pending, _ := c.session.Pending(); len(pending) == 0 {
		c.requestMemory.Release()
	}
}

// serveAlone runs a command that cannot be a step of the pipeline, after those that are.
func (c *conn) serveAlone(e *entry, serve func() protocol.Value) {
	c.session.Drain()
	began := time.Now()
	reply := serve()
	c.stats.served(e, reply, began)
	c.reply(reply)
}

// admit finds the command of a request, and checks what does not depend on its data.
func (c *conn) admit(args [][]byte) (*entry, protocol.Value) {
	e := lookup(c.available(), args[0])
	if e == nil && c.sentinel {
		return nil, notOnSentinelPort(args[0])
	}
	if e == nil || e.Name == "sentinel" && c.hidesSentinel(args) {
		return nil, c.unknownCommand(args)
	}
	if e.leavesDatabase(c.env.Database, args) { // whichever check refuses it
		c.noDatabase = true
	}
	if e.subcommands != nil && len(args) > 1 {
		if e = lookup(e.subcommands, args[1]); e == nil {
			return nil, protocol.Errorf("ERR unknown subcommand '%.128s'. Try %s HELP.", args[1], bytes.ToUpper(args[0]))
		}
	}
	if !e.Accepts(len(args)) {
		return e, command.WrongArity(e.Name)
	}
	if len(args) > maxArgs && !e.deletes() {
		return e, command.TooLarge("a request other than DEL or UNLINK may have at most %d arguments", maxArgs)
	}
	if e.right == access.Anybody {
		return e, protocol.Null
	}
	if problem := c.authorize(e.Name, e.right); problem.IsError() {
		return e, problem
	}
	if e.clusterOnly && !c.cluster { // clients look for this text to find out which port they have
		return e, protocol.Errorf("ERR This instance has cluster support disabled")
	}
	if c.noDatabase {
		return e, c.checkDatabase(e)
	}
	return e, protocol.Null
}

func lookup(table map[string]*entry, name []byte) *entry {
	if len(name) > maxNameBytes {
		return nil
	}
	var lower [maxNameBytes]byte
	for i, b := range name {
		if lower[i] = b; 'A' <= b && b <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	return table[string(lower[:len(name)])]
}

func (s *Server) unknownCommand(args [][]byte) protocol.Value {
	if refusal := s.refuseUnsupported(args[0]); refusal.IsError() {
		return refusal
	}
	const quoted = 128
	var rest []byte
	for _, arg := range args[1:] {
		if arg = command.Quotable(arg); len(rest) < quoted {
			rest = fmt.Appendf(rest, "'%s' ", arg[:min(len(arg), quoted-len(rest))])
		}
	}
	return protocol.Errorf("ERR unknown command '%s', with args beginning with: %s", args[0][:min(len(args[0]), quoted)], rest)
}

// serveData serves a command of package command outside a transaction.
func (c *conn) serveData(e *entry, args [][]byte) {
	keys := e.Keys(args)
	crossSlot := !command.OneSlot(keys)
	if crossSlot && c.cluster {
		c.session.Enqueue(engine.Finished(e, command.ErrCrossSlot))
		return
	}
	plan := e.data.Plan(&c.env, args)
	if plan.Writes() {
		if problem := command.CheckSize(plan.Ops[0]); problem.IsError() {
			plan = command.Plan{Result: problem}
		}
	}
	cmd := engine.Finished(e, plan.Result)
	if plan.Ops != nil || plan.Apply != nil {
		cmd = engine.Command{Tag: e, Plan: plan, Keys: plan.Keys(keys), Writes: plan.Writes(), Bytes: argBytes(args), CrossSlot: crossSlot}
	}
	if plan.Apply != nil {
		cmd.Writes = e.Flags&command.Writes != 0
		cmd.Plan.Apply = command.WithOutbox(plan.Apply, c.audience)
	}
	if e.deletes() {
		c.enqueueDelete(cmd, keys)
		return
	}
	c.session.Enqueue(cmd)
}

func argBytes(args [][]byte) (n int) {
	for _, arg := range args {
		n += len(arg)
	}
	return n
}
