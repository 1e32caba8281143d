package resp

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/engine"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

var errContention = protocol.Errorf("TRYAGAIN other clients kept changing the keys for %v; the command was not applied", executor.Timeout)

// runInQueue runs a command that needs a view after this node's earlier ones with the same first key. If
// shared is set, it may commit together with those that wait there too.
func (c *conn) runInQueue(cmd *engine.Command, redirect, shared bool) protocol.Value {
	c.socket.watch.begin()
	defer c.socket.watch.end()
	j := c.groups.NewJob(c.ctx, c.replyMemory, &c.socket.watch.closed)
	alone := func(deadline time.Time) protocol.Value {
		return c.optimistic(j, cmd.Keys, redirect, deadline, cmd.Plan.Apply)
	}
	if shared && len(cmd.Keys) > 0 && !(redirect && c.mayRedirect(cmd.Keys)) {
		j.Add(cmd)
	}
	if reply, served := j.RunOne(cmd.Keys, alone); served {
		return reply
	}
	return errContention
}

// optimistic runs body on a view of keys, and commits its changes if the keys that it has read are
// unchanged. Otherwise it runs body again on a newer view (RP4).
//
// A view of several slots may mix different moments. A commit proves that it did not, so only a reply
// without a commit needs a snapshot.
func (c *conn) optimistic(j *engine.Job, keys [][]byte, redirect bool, deadline time.Time, body func(*command.View) protocol.Value) protocol.Value {
	var (
		declared                = command.Distinct(keys)
		current                 []*kvv1.Answer   // parallel to keys
		answered                command.Answered // from the same moment as current
		consistent, snapshotted bool
		problem                 protocol.Value
		failure                 = errContention
	)
	for r := c.newRedirector(redirect); time.Now().Before(deadline); r = nil {
		if len(current) == 0 {
			reads := readsOf(declared, command.Load)
			if current, problem = c.readAll(reads, r, j.Waiting); problem.IsError() {
				return problem
			}
			keys = declared
			consistent = command.OneState(reads, current)
		}
		view := c.newView(j, keys, current, answered)
		answered = nil
		reply, commit := runOnView(view, body, snapshotted)
		switch {
		case len(view.Postponed()) > 0: // the script waits for its shard without holding an interpreter
			if _, problem = c.readAll(readsOf(view.Postponed(), command.Probe), nil, j.Waiting); problem.IsError() {
				return problem
			}
			current, failure = nil, reply
			continue
		case view.Stale():
			current = nil
		case commit != nil:
			var answer *kvv1.Answer
			j.Await(func() { answer = c.commitView(commit) })
			if !command.Conflict(answer) {
				if answer.Error != nil {
					return command.Failure(wire.ErrorFromProto(answer.Error))
				}
				j.Committed(view)
				return reply
			}
			current = command.LeafAnswers(commit.Txn, answer)
			c.replyMemory.Release() // only the new values remain
			c.replyMemory.Adjust(kvserver.ValueBytes(answer))
		case consistent && !view.Undeclared() && !view.Torn(), view.Aborted().IsError() && (view.Torn() || view.Undeclared()):
			return reply
		default:
			var later *moment
			j.Await(func() { later, problem = c.confirmView(view, snapshotted) })
			switch {
			case problem.IsError():
				return problem
			case later == nil:
				return reply
			}
			keys, current, answered = later.keys, later.answers, later.answered
			consistent, snapshotted = true, true
			continue
		}
		if j.Lost(view) {
			break
		}
	}
	return failure
}

// moment is a snapshot for the next view. If it is empty, the keys have to be read again.
type moment struct {
	keys     [][]byte
	answers  []*kvv1.Answer
	answered command.Answered
}

// confirmView returns nil if the replies of a view without changes have held at one moment. Otherwise it returns
// a later moment. For busy collections, that includes the answers to the view's queries, so the next run needs
// no read and cannot lose another race, unless it asks something else (RP7).
func (c *conn) confirmView(view *command.View, repeated bool) (later *moment, problem protocol.Value) {
	keys, seen := view.Loaded()
	reads := readsOf(keys, command.Load)
	var queries []*kvv1.Operation
	var answers []*kvv1.Answer
	switch {
	case !view.Torn() && command.OneState(reads, seen):
		return nil, protocol.Null
	case view.Torn() || repeated:
		queries, _ = view.Queries()
		answers, problem = c.readAtOneMoment(append(reads, queries...))
	default:
		answers, problem = c.snapshot(reads, seen)
	}
	switch {
	case command.IsWrongType(problem): // a collection was replaced
		return &moment{}, protocol.Null
	case problem.IsError():
		return nil, problem
	}
	current, replies := answers[:len(keys)], answers[len(keys):]
	unchanged := !view.Torn() && slices.EqualFunc(seen, current, sameVersion)
	if unchanged || view.HoldsAt(current, replies) {
		return nil, protocol.Null
	}
	c.replyMemory.Release() // only the new answers remain
	for _, a := range answers {
		c.replyMemory.Adjust(kvserver.ValueBytes(a))
	}
	return &moment{keys, current, command.NewAnswered(queries, replies)}, protocol.Null
}

func (c *conn) newView(j *engine.Job, keys [][]byte, answers []*kvv1.Answer, answered command.Answered) *command.View {
	view := command.NewView(&c.env, keys, answers)
	view.ChargeTo(c.replyMemory)
	view.ReadFrom(command.Source{
		Read:     func(ops []*kvv1.Operation) []*kvv1.Answer { return c.do(ops, executor.Mode{Waiting: j.Waiting}) },
		Answered: answered,
		Scan:     c.keysUntil,
	})
	return view
}

// commitView runs the transaction of a view. Its second branch only saves a round trip, so it is left out
// if the values that it reads have grown too large.
func (c *conn) commitView(commit *kvv1.Operation) *kvv1.Answer {
	answer := c.do([]*kvv1.Operation{commit}, executor.Mode{})[0]
	if answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_TXN_TOO_LARGE && len(commit.Txn.Otherwise) > 0 {
		return c.commitView(command.WithoutOtherwise(commit.Txn))
	}
	return answer
}

// runOnView returns the reply of body, and the transaction that must commit first if there is one. Writes
// without an effect need one where a snapshot cannot help: for torn elements, and if a script keeps finding
// other keys.
func runOnView(view *command.View, body func(*command.View) protocol.Value, snapshotted bool) (reply protocol.Value, commit *kvv1.Operation) {
	reply = body(view)
	if reason := view.Aborted(); reason.IsError() {
		return reason, nil
	}
	if commit = view.Commit(); commit == nil && (view.Torn() || snapshotted && view.Undeclared()) {
		if _, onlyReads := view.Queries(); !onlyReads {
			commit = view.Verify()
		}
	}
	if commit != nil {
		if problem := command.CheckSize(commit); problem.IsError() {
			return problem, nil
		}
	}
	return reply, commit
}

func readsOf(keys [][]byte, read func([]byte) *kvv1.Operation) []*kvv1.Operation {
	ops := make([]*kvv1.Operation, len(keys))
	for i, key := range keys {
		ops[i] = read(key)
	}
	return ops
}

// readAll runs reads concurrently, or returns the error reply.
func (c *conn) readAll(reads []*kvv1.Operation, r *redirector, waiting executor.WaitFunc) ([]*kvv1.Answer, protocol.Value) {
	c.replyMemory.Release()
	mode := r.mode()
	mode.Waiting = waiting
	answers := c.do(reads, mode)
	if moved, is := r.moved(reads, answers); is {
		return nil, moved
	}
	return answers, firstRefusal(answers)
}

// firstRefusal returns the error reply for the first answer that is one, or null.
func firstRefusal(answers []*kvv1.Answer) protocol.Value {
	if i := slices.IndexFunc(answers, command.Refused); i >= 0 {
		return command.Failure(wire.ErrorFromProto(answers[i].Error))
	}
	return protocol.Null
}
