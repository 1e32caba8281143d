package resp

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/groupcommit"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

var errContention = protocol.Errorf("TRYAGAIN other clients kept changing the keys for %v; the command was not applied", executor.Timeout)

// runInQueue runs a command that needs a view after this node's earlier ones with the same first key. If
// shared is set, it may commit together with those that wait there too.
func (c *conn) runInQueue(cmd *groupcommit.Command, redirect, shared bool) protocol.Value {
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
func (c *conn) optimistic(j *groupcommit.Job, keys [][]byte, redirect bool, deadline time.Time, body func(*command.View) protocol.Value) protocol.Value {
	var (
		declared                = command.Distinct(keys)
		current                 []*kvv1.Answer // parallel to keys
		consistent, snapshotted bool
		problem                 protocol.Value
	)
	for r := c.newRedirector(redirect); time.Now().Before(deadline); r = nil {
		if len(current) == 0 {
			reads := readsOf(declared, command.Load)
			if current, problem = c.readAll(reads, r); problem.IsError() {
				return problem
			}
			keys = declared
			consistent = command.OneState(reads, current)
		}
		view := c.newView(keys, current)
		reply, commit := runOnView(view, body, snapshotted)
		switch {
		case view.Stale():
			current = nil
		case commit != nil:
			answer := c.commitView(commit)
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
		case consistent && !view.Undeclared(), view.Aborted().IsError() && (view.Torn() || view.Undeclared()):
			return reply
		default:
			var seen []*kvv1.Answer
			keys, seen = view.Loaded()
			reads := readsOf(keys, command.Load)
			if command.OneState(reads, seen) {
				return reply
			}
			if current, problem = c.snapshot(reads, seen); problem.IsError() {
				return problem
			}
			if consistent, snapshotted = true, true; slices.EqualFunc(seen, current, sameVersion) {
				return reply
			}
			continue
		}
		if j.Lost(view) {
			break
		}
	}
	return errContention
}

func (c *conn) newView(keys [][]byte, answers []*kvv1.Answer) *command.View {
	view := command.NewView(&c.env, keys, answers)
	view.ChargeTo(c.replyMemory)
	view.ReadFrom(command.Source{
		Read: func(ops []*kvv1.Operation) []*kvv1.Answer { return c.do(ops, executor.Mode{}) },
		Scan: c.keysUntil,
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

// runOnView returns the reply of body, and the transaction that must commit first if there is one. Reads
// need one where a snapshot cannot help: for torn elements, and if a script keeps finding other keys.
func runOnView(view *command.View, body func(*command.View) protocol.Value, snapshotted bool) (reply protocol.Value, commit *kvv1.Operation) {
	reply = body(view)
	if reason := view.Aborted(); reason.IsError() {
		return reason, nil
	}
	if commit = view.Commit(); commit == nil && (view.Torn() || snapshotted && view.Undeclared()) {
		commit = view.Verify()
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
func (c *conn) readAll(reads []*kvv1.Operation, r *redirector) ([]*kvv1.Answer, protocol.Value) {
	c.replyMemory.Release()
	answers := c.do(reads, r.mode())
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
