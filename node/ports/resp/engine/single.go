package engine

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// This file runs single commands that need a view.

// maxFamilyWait is how long a single command waits in the queue of a family. The clients of job queues do
// not retry, so a late reply is better than a refusal.
const maxFamilyWait = 3 * executor.Timeout

// minRuns is how often a single command may run although its deadline has passed, so that one slow run is not
// its only chance. The last of them has a reservation.
const minRuns = runsBeforeReserving + 2

func (j *job) isOwedARun() bool { return j.runs < minRuns && time.Since(j.began) < timelimit.Total }

var errContention = protocol.Errorf("TRYAGAIN other clients kept changing the keys for %v; the command was not applied", executor.Timeout)

// Transaction is what a client has sent between WATCH or MULTI and EXEC.
type Transaction struct {
	Plans   []command.Plan
	Watched []*kvv1.Compare
	Absent  []*kvv1.KeyRange // one for each watched key that did not exist
	Changed []byte           // after a null reply: a watched key that has changed, if that is known
}

// combinable reports whether there is a transaction that may need no view when it runs by itself.
func (t *Transaction) combinable() bool {
	return t != nil && !slices.ContainsFunc(t.Plans, func(p command.Plan) bool { return p.Apply != nil })
}

// Run returns the reply of a command that is finished or needs a view. The caller releases ReplyMemory.
func (s *Session) Run(c *Command) protocol.Value {
	switch moved := s.alreadyMoved(c.Keys); {
	case moved.IsError():
		return moved
	case !c.needsView():
		return c.Plan.Result
	case c.Transaction != nil:
		return s.runTransaction(c)
	}
	return s.runSingle(c, s.redirecting, len(c.Keys) > 0 && !s.mayRedirect(c.Keys))
}

// Try makes one attempt at a blocking command, which is never redirected.
func (s *Session) Try(c *Command, retryTimeout time.Duration) protocol.Value {
	if c.needsView() {
		return s.runSingle(c, executor.Mode{}, true)
	}
	return c.Plan.Finish(s.do(c.Plan.Ops, executor.Mode{RetryTimeout: retryTimeout}))
}

// runTransaction uses a view only if the shards cannot run the transaction directly.
func (s *Session) runTransaction(c *Command) protocol.Value {
	t := c.Transaction
	if plan, combined := command.CombineReads(t.Plans, t.Watched); combined { // RP7
		answers, problem := s.readAtOneMoment(plan.Ops, 0)
		switch {
		case !problem.IsError():
			return s.unlessChanged(t.Absent, plan.Finish(answers))
		case !command.IsWrongType(problem): // on a view, that fails only its own command
			return problem
		}
	} else if plan, combined := command.Combine(t.Plans, t.Watched, t.Absent); combined {
		answers := s.forward(plan.Ops)
		if t.Changed = command.ChangedKey(plan.Ops[0].Txn, answers[0]); t.Changed != nil {
			return protocol.NullArray
		}
		switch answers[0].Error.GetKind() {
		case kvv1.ErrorKind_ERROR_KIND_NOT_A_NUMBER, kvv1.ErrorKind_ERROR_KIND_OVERFLOW, kvv1.ErrorKind_ERROR_KIND_WRONG_TYPE:
			// Such a failure aborts all of that transaction, but only its own command in Redis.
		case kvv1.ErrorKind_ERROR_KIND_TOO_LARGE, kvv1.ErrorKind_ERROR_KIND_TXN_TOO_LARGE:
			// A view reads and writes each key only once, so its transaction may fit.
		default:
			return plan.Finish(answers)
		}
	}
	c.Transaction = nil // from here on, it is like a script
	return s.runSingle(c, executor.Mode{}, len(t.Watched) == 0)
}

// unlessChanged returns the reply of a transaction that has committed nothing, or null if one of its absent
// keys has changed. The check follows its reads, so they held at a moment when the watches did too.
func (s *Session) unlessChanged(absent []*kvv1.KeyRange, reply protocol.Value) protocol.Value {
	if len(absent) == 0 || reply.IsError() {
		return reply
	}
	switch unchanged, err := s.executor.Unchanged(s.client.Context(), absent); {
	case err != nil:
		return command.Failure(err)
	case !unchanged:
		return protocol.NullArray
	}
	return reply
}

// runSingle runs a command in the queue of its family or of one key, since all but one of the commands on a
// busy key would otherwise fail in every round. If it is declined, it takes another turn alone.
func (s *Session) runSingle(c *Command, mode executor.Mode, mayShare bool) protocol.Value {
	s.client.Watch.Begin()
	defer s.client.Watch.End()
	j := s.newJob(s.client.ReplyMemory)
	j.single, j.firstRead = true, mode
	mayShare = mayShare && j.add(c)
	if !mayShare {
		j.commands, j.needsView, j.exclusive = []*Command{c}, true, true
	}
	var last queueID
	for len(j.results) == 0 {
		if !j.isHot() {
			j.family = s.hot.familyOf(c.Keys)
		}
		id, wait := queueID{}, executor.Timeout
		if j.isHot() {
			id, wait = j.queueID(), maxFamilyWait
		} else {
			id.key = s.queueKey(c)
		}
		if id != last { // a group of the new queue may still serve it
			j.exclusive, last = !mayShare, id
		}
		deadline := j.began.Add(wait)
		if j.isOwedARun() {
			deadline = time.Now().Add(wait)
		}
		hadTurn := time.Now().Before(deadline) && s.queues.serve(id, j, deadline)
		if !hadTurn {
			return errContention
		}
		j.exclusive = true
	}
	return j.results[0].reply
}
