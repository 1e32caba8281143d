package resp

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/kvop"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file reads many keys at one moment (RP5). Keys that are unchanged in two successive rounds all
// had their values between the rounds, and so did the keys that were read at once in that interval.

const (
	// lockFreeRounds is how often keys are read again before any are locked.
	lockFreeRounds = 2
	// maxRounds bounds the work for keys that keep changing and cannot be locked.
	maxRounds = 32
)

var errNoSnapshot = protocol.Errorf("TRYAGAIN the keys kept changing and could not be locked for an atomic read; "+
	"read fewer keys and at most %d MiB at a time, or send a pipeline of GETs", state.MaxTxnRead>>20)

func sameVersion(a, b *kvv1.Answer) bool { return a.Version == b.Version }

// keyRead is the latest answer to a read.
type keyRead struct {
	op     *kvv1.Operation
	answer *kvv1.Answer
	// unstable is set if the key has changed or was absent. Reading it again is then likely to prove nothing.
	unstable bool
}

// replace gives back the memory of the previous answer, so that many rounds need no more than two.
func (r *keyRead) replace(answer *kvv1.Answer, memory *clientmem.Account) {
	memory.Adjust(-kvserver.ValueBytes(r.answer))
	r.answer = answer
}

// readAtOneMoment is snapshot with its first round, which is the only one for the usual reads of one slot.
func (c *conn) readAtOneMoment(reads []*kvv1.Operation) ([]*kvv1.Answer, protocol.Value) {
	answers := c.do(reads, executor.Mode{})
	if problem := firstRefusal(answers); problem.IsError() || command.OneState(reads, answers) {
		return answers, problem
	}
	return c.snapshot(reads, answers)
}

// snapshot returns answers to reads that all held at one moment, given those of a first round. Otherwise
// it returns the error reply.
func (c *conn) snapshot(reads []*kvv1.Operation, first []*kvv1.Answer) ([]*kvv1.Answer, protocol.Value) {
	all := make([]*keyRead, len(reads))
	for i := range all {
		all[i] = &keyRead{op: reads[i], answer: first[i]}
	}
	deadline := time.Now().Add(executor.Timeout)
	lockable := state.MaxTxnOps // how many of the keys a transaction may be able to read
	for round := 1; round <= maxRounds && time.Now().Before(deadline); round++ {
		together, rest := divide(all, round > lockFreeRounds, lockable)
		switch atOnce, problem := c.readTogether(together); {
		case problem.IsError():
			return nil, problem
		case !atOnce:
			lockable = len(together) - 1
			continue
		}
		switch same, problem := c.readAgain(rest); {
		case problem.IsError():
			return nil, problem
		case same:
			answers := make([]*kvv1.Answer, len(all))
			for i, r := range all {
				answers[i] = r.answer
			}
			return answers, protocol.Null
		}
	}
	return nil, errNoSnapshot
}

// divide chooses the keys that a round reads at once. If it cannot take all, it takes the unstable ones.
func divide(all []*keyRead, mayLock bool, lockable int) (together, rest []*keyRead) {
	if mayLock && len(all) <= lockable {
		return all, nil
	}
	for _, r := range all {
		if r.unstable {
			together = append(together, r)
		} else {
			rest = append(rest, r)
		}
	}
	if len(together) == 0 || len(together) > lockable || !mayLock && !command.InOneSlot(opsOf(together)) {
		return nil, all
	}
	return together, rest
}

func opsOf(reads []*keyRead) []*kvv1.Operation {
	ops := make([]*kvv1.Operation, len(reads))
	for i, r := range reads {
		ops[i] = r.op
	}
	return ops
}

// readTogether reads keys at one moment, which takes locks unless they share a slot. It returns false if
// they exceed a limit.
func (c *conn) readTogether(reads []*keyRead) (atOnce bool, problem protocol.Value) {
	if len(reads) == 0 {
		return true, protocol.Null
	}
	var answers []*kvv1.Answer
	ops := opsOf(reads)
	// Only a transaction can read more of a busy collection at once than a batch holds.
	exceedsBatch := len(ops) > c.opts.Executor.Limits().MaxOpsPerFrame && slices.ContainsFunc(ops, kvop.IsCommand)
	if command.InOneSlot(ops) && !exceedsBatch {
		answers = c.do(ops, executor.Mode{})
		if problem := firstRefusal(answers); problem.IsError() || !command.OneState(ops, answers) {
			return false, problem
		}
	} else {
		op := command.LockingRead(ops)
		answer := c.do([]*kvv1.Operation{op}, executor.Mode{})[0]
		switch kind := kverr.Kind(answer.Error.GetKind()); {
		case kind == kverr.TooLarge || kind == kverr.TxnTooLarge || kind == kverr.NoSpace || answer.DetailDropped:
			return false, protocol.Null
		case kind == kverr.OutcomeUnknown: // it writes nothing, so it is safe to repeat
			return false, protocol.Errorf("TRYAGAIN the keys could not be read at one moment: %s", answer.Error.Message)
		case kind != kverr.None:
			return false, firstRefusal([]*kvv1.Answer{answer})
		}
		answers = command.LeafAnswers(op.Txn, answer)
	}
	for i, r := range reads {
		r.replace(answers[i], c.replyMemory)
	}
	return true, protocol.Null
}

// readAgain reports whether keys are unchanged. It fetches only the values of those that are not.
func (c *conn) readAgain(reads []*keyRead) (same bool, problem protocol.Value) {
	ops := make([]*kvv1.Operation, len(reads))
	for i, r := range reads {
		ops[i] = command.Get(r.op.Key)
		ops[i].Value = r.op.Value
		ops[i].KeysOnly, ops[i].AnyType, ops[i].IfNotVersion = r.op.KeysOnly, r.op.AnyType, r.answer.Version
	}
	answers := c.do(ops, executor.Mode{})
	if problem := firstRefusal(answers); problem.IsError() {
		return false, problem
	}
	same = true
	for i, r := range reads {
		if !command.SameState(r.answer, answers[i]) {
			r.replace(answers[i], c.replyMemory)
			r.unstable, same = true, false
		}
		r.unstable = r.unstable || !r.answer.Found
	}
	return same, protocol.Null
}
