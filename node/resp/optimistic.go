package resp

import (
	"bytes"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

var errContention = protocol.Errorf("TRYAGAIN other clients kept changing the keys for %v; the command was not applied", executor.Timeout)

// optimistic runs body on a view of keys, and commits its changes if the keys that it has read are
// unchanged. Otherwise it runs body again on a newer view (RP4).
//
// A view of several slots may mix different moments. A commit proves that it did not, so only a reply
// without a commit needs a snapshot.
func (c *conn) optimistic(keys [][]byte, redirect bool, body func(*command.View) protocol.Value) protocol.Value {
	deadline := time.Now().Add(executor.Timeout)
	distinct := slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
	if len(keys) > 0 {
		unlock, locked := c.locks.lock(string(keys[0]), deadline)
		if !locked {
			return errContention
		}
		defer unlock()
	}
	var (
		reads      = readsOf(distinct, command.Get)
		current    []*kvv1.Answer
		consistent bool
		problem    protocol.Value
	)
	for r := c.newRedirector(redirect); time.Now().Before(deadline); r = nil {
		if len(current) == 0 {
			if current, problem = c.readAll(reads, r); problem.IsError() {
				return problem
			}
			consistent = oneState(reads, current)
		}
		view := command.NewView(&c.env, distinct, current)
		view.ChargeTo(c.replyMemory)
		reply, commit := runOnView(view, body)
		if commit != nil {
			switch answer := c.commitView(commit); {
			case answer.Error != nil:
				return command.Failure(wire.ErrorFromProto(answer.Error))
			case !answer.Otherwise:
				return reply
			default:
				current = command.LeafAnswers(commit.Txn, answer)
				c.replyMemory.Release() // only the new values remain
				c.replyMemory.Adjust(kvserver.ValueBytes(answer))
				continue
			}
		}
		if consistent {
			return reply
		}
		seen := current
		if current, problem = c.snapshot(reads, seen); problem.IsError() {
			return problem
		}
		if consistent = true; slices.EqualFunc(seen, current, sameVersion) {
			return reply
		}
	}
	return errContention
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

// runOnView returns the reply of body, and the transaction that must commit first if there is one.
func runOnView(view *command.View, body func(*command.View) protocol.Value) (reply protocol.Value, commit *kvv1.Operation) {
	reply = body(view)
	if reason := view.Aborted(); reason.IsError() {
		return reason, nil
	}
	if commit = view.Commit(); commit != nil {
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

// keyLocks queues this node's optimistic commands by their first key. Correctness does not depend on
// it, but without it all but one of the commands on a busy key would fail in every round.
type keyLocks struct {
	mu    sync.Mutex
	locks map[string]*keyLock
}

type keyLock struct {
	held  chan struct{} // capacity 1
	users int
	turns int // belongs to the holder
}

// A node pauses on a busy key from time to time. The leader is closest to the log, and would
// otherwise win every race against the other nodes.
const (
	turnsBeforePause = 8
	maxPause         = 50 * time.Millisecond
)

func (l *keyLocks) lock(key string, deadline time.Time) (unlock func(), locked bool) {
	k := l.use(key, 1)
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case k.held <- struct{}{}:
		began := time.Now()
		return func() {
			if k.turns++; k.turns%turnsBeforePause == 0 {
				time.Sleep(min(max(2*time.Since(began), time.Millisecond), maxPause))
			}
			<-k.held
			l.use(key, -1)
		}, true
	case <-timer.C:
		l.use(key, -1)
		return nil, false
	}
}

// use counts the users of a key's lock, which exists only while there are some.
func (l *keyLocks) use(key string, delta int) *keyLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.locks[key]
	if k == nil {
		if l.locks == nil {
			l.locks = make(map[string]*keyLock)
		}
		k = &keyLock{held: make(chan struct{}, 1)}
		l.locks[key] = k
	}
	if k.users += delta; k.users == 0 {
		delete(l.locks, key)
	}
	return k
}
