package engine

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file confirms that reads show one moment (RP5). Keys that are unchanged in two successive rounds
// all had their values between the rounds, and so did the keys that were read at once in that interval.

const (
	// lockFreeRounds is how often keys are read again before any are locked.
	lockFreeRounds = 2
	// maxRounds bounds the work for keys that keep changing and cannot be locked.
	maxRounds = 32
)

var errNoSnapshot = protocol.Errorf("TRYAGAIN the keys kept changing and could not be locked for an atomic read; "+
	"read fewer keys and at most %d MiB at a time, or send a pipeline of GETs", state.MaxTxnRead>>20)

func sameVersion(a, b *kvv1.Answer) bool { return a.Version == b.Version }

// confirm takes the place of the commit if nothing was written, and reports whether the group has to run again.
func (g *group) confirm(view *command.View) (again bool) {
	surveyed := len(view.Surveyed()) > 0 && !view.Aborted().IsError() // the keys must have held after those reads
	readLater := view.Torn() || view.Undeclared() || surveyed
	switch {
	case len(g.jobs) == 0, g.snapshot != nil && !readLater:
		return false
	case view.Aborted().IsError() && readLater:
		return g.confirmAbort(view)
	}
	read := command.Probe
	if g.alone != nil { // it may run again on the answers
		read = command.Load
	}
	keys, answers := view.Loaded()
	reads, seen := make([]*kvv1.Operation, 0, len(keys)), answers[:0]
	for i, a := range answers {
		if a != notRead && a.Error == nil { // no remaining job depends on the others
			reads, seen = append(reads, read(keys[i])), append(seen, a)
		}
	}
	switch {
	case !view.Torn() && !surveyed && command.OneState(reads, seen):
	case g.alone != nil:
		g.turn.await(func() { again = g.confirmBySnapshot(view, reads, seen) })
	case view.Torn():
		g.fail(errNoSnapshot)
	default:
		g.keepUnchanged(view, newKeyReads(reads, seen))
	}
	return again
}

// confirmAbort has a command run once more, on the leaders alone, unless the keys that have led to its error are
// current (LR1). The reply has only the reason and no data, so they need not be from one moment.
func (g *group) confirmAbort(view *command.View) (again bool) {
	if g.reader.confirmsEach || command.IsTransient(view.Aborted()) {
		return false
	}
	changed, problem := g.changedKeys(view)
	if problem.IsError() {
		g.fail(problem)
		return false
	}
	if len(changed) == 0 && !view.Torn() {
		return false
	}
	g.restart()
	g.reader.confirmsEach = true
	return true
}

// changedKeys returns the keys of a view that now have another version.
func (g *group) changedKeys(view *command.View) (changed [][]byte, problem protocol.Value) {
	keys, seen := view.Loaded()
	current, problem := g.jobs[0].session.readWith(keys, command.Probe, g.readLeaders)
	for i, a := range current {
		if a.Error == nil && !sameVersion(a, seen[i]) {
			changed = append(changed, keys[i])
		}
	}
	return changed, problem
}

func (g *group) readLeaders(ops []*kvv1.Operation) []*kvv1.Answer {
	if g.alone == nil {
		return g.readShared(ops, g.executor.Do)
	}
	return g.executor.Do(g.ctx, ops, g.readMode)
}

// keepUnchanged gives a shared view one more round. A job keeps its results up to the first key that has changed.
func (g *group) keepUnchanged(view *command.View, reads []*keyRead) {
	changed, _ := readAgain(reads, true, g.readLeaders, g.memory)
	g.declineIf(func(*job) bool { return view.Undeclared() && len(changed) > 0 }) // any script may have used them
	for _, j := range g.jobs {
		if i := j.firstWith(func(key []byte) bool { return changed[string(key)] }); i >= 0 {
			j.declineFrom(min(i, len(j.results)))
		}
	}
}

// confirmBySnapshot has a command run again on a snapshot, unless its reply holds there. For busy collections,
// the snapshot includes the answers to the view's queries, so the next run needs no read and cannot lose another
// race, unless it asks something else (RP7).
func (g *group) confirmBySnapshot(view *command.View, reads []*kvv1.Operation, seen []*kvv1.Answer) (again bool) {
	var queries []*kvv1.Operation
	var answers []*kvv1.Answer
	var problem protocol.Value
	if view.Torn() || g.hadSnapshot {
		queries, _ = view.Queries()
		answers, problem = g.alone.session.readAtOneMoment(append(reads, queries...), g.reservation.id)
	} else {
		answers, problem = g.alone.session.snapshot(reads, seen, g.reservation.id)
	}
	g.hadSnapshot = true
	switch {
	case command.IsWrongType(problem): // a collection was replaced
		g.restart()
		return true
	case problem.IsError():
		g.fail(problem)
		return false
	}
	current, replies := answers[:len(reads)], answers[len(reads):]
	unchanged := !view.Torn() && slices.EqualFunc(seen, current, sameVersion)
	if unchanged || view.HoldsAt(current, replies) {
		return false
	}
	g.restart(answers...)
	g.keys, _ = view.Loaded()
	g.answers, g.snapshot = current, command.NewAnswered(queries, replies)
	return true
}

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

func newKeyReads(ops []*kvv1.Operation, answers []*kvv1.Answer) []*keyRead {
	all, reads := make([]keyRead, len(ops)), make([]*keyRead, len(ops))
	for i := range reads {
		all[i], reads[i] = keyRead{op: ops[i], answer: answers[i]}, &all[i]
	}
	return reads
}

// readAtOneMoment is snapshot with its first round, which is the only one for the usual reads of one slot.
func (s *Session) readAtOneMoment(reads []*kvv1.Operation, reservation uint64) ([]*kvv1.Answer, protocol.Value) {
	answers := s.forward(reads)
	if problem := firstRefusal(answers...); problem.IsError() || command.OneState(reads, answers) {
		return answers, problem
	}
	return s.snapshot(reads, answers, reservation)
}

// snapshot returns answers to reads that all held at one moment, given those of a first round. Otherwise
// it returns the error reply. Its locks do not wait for the caller's own reservation, which may be 0.
func (s *Session) snapshot(reads []*kvv1.Operation, first []*kvv1.Answer, reservation uint64) ([]*kvv1.Answer, protocol.Value) {
	all := newKeyReads(reads, first)
	deadline := time.Now().Add(executor.Timeout)
	lockable := state.MaxTxnOps // how many of the keys a transaction may be able to read
	for round := 1; round <= maxRounds && time.Now().Before(deadline); round++ {
		together, rest := divide(all, round > lockFreeRounds, lockable)
		switch atOnce, problem := s.readTogether(together, reservation); {
		case problem.IsError():
			return nil, problem
		case !atOnce:
			lockable = len(together) - 1
			continue
		}
		changed, problem := readAgain(rest, len(together) == 0, s.forward, s.client.ReplyMemory)
		switch {
		case problem.IsError():
			return nil, problem
		case len(changed) == 0:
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
func (s *Session) readTogether(reads []*keyRead, reservation uint64) (atOnce bool, problem protocol.Value) {
	if len(reads) == 0 {
		return true, protocol.Null
	}
	var answers []*kvv1.Answer
	ops := opsOf(reads)
	// Only a transaction can read more of a busy collection at once than a batch holds.
	exceedsBatch := len(ops) > s.executor.Limits().MaxOpsPerFrame && slices.ContainsFunc(ops, kvop.IsCommand)
	if command.InOneSlot(ops) && !exceedsBatch {
		answers = s.forward(ops)
		switch problem := firstRefusal(answers...); {
		case problem.IsError():
			return false, problem
		case command.OneState(ops, answers):
		case command.LockedMeanwhile(answers):
			answers = nil
		default:
			return false, protocol.Null
		}
	}
	if answers == nil {
		op := command.LockingRead(ops)
		op.Txn.Reservation = reservation
		answer := s.forward([]*kvv1.Operation{op})[0]
		switch kind := kverr.Kind(answer.Error.GetKind()); {
		case kind == kverr.TooLarge || kind == kverr.TxnTooLarge || kind == kverr.NoSpace || answer.DetailDropped:
			return false, protocol.Null
		case kind == kverr.OutcomeUnknown: // it writes nothing, so it is safe to repeat
			return false, protocol.Errorf("TRYAGAIN the keys could not be read at one moment: %s", answer.Error.Message)
		case kind != kverr.None:
			return false, firstRefusal(answer)
		}
		answers = command.LeafAnswers(op.Txn, answer)
	}
	for i, r := range reads {
		r.replace(answers[i], s.client.ReplyMemory)
	}
	return true, protocol.Null
}

// readAgain returns the keys that have changed or were refused. It fetches only the values of those. If the
// reads are all that matter and this round shows one moment, an absent key only has to be absent again.
func readAgain(reads []*keyRead, all bool, do func([]*kvv1.Operation) []*kvv1.Answer, memory *clientmem.Account) (changed map[string]bool, problem protocol.Value) {
	ops := opsOf(reads)
	for i, r := range reads {
		if !r.op.KeysOnly {
			ops[i] = command.Get(r.op.Key)
			ops[i].Value, ops[i].AnyType, ops[i].IfNotVersion = r.op.Value, r.op.AnyType, r.answer.Version
		}
	}
	answers, changed := do(ops), make(map[string]bool)
	problem = firstRefusal(answers...)
	same := command.SameState
	if all && !problem.IsError() && command.OneState(ops, answers) {
		same = sameVersion
	}
	for i, r := range reads {
		if !same(r.answer, answers[i]) {
			r.replace(answers[i], memory)
			r.unstable, changed[string(r.op.Key)] = true, true
		}
		r.unstable = r.unstable || !r.answer.Found
	}
	return changed, problem
}
