package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// groupTimeout is how long a group waits for a shard or a busy key. Commands that run alone wait longer,
// because they keep no others waiting.
const groupTimeout = time.Second

var errReadInDoubt = protocol.Errorf("TRYAGAIN the command was run together with writes whose outcome is unknown")

// group is the jobs that run on one view.
type group struct {
	*Engine
	ctx         context.Context    // of one of the jobs
	memory      *clientmem.Account // for the view
	jobs        []*job             // those that have not been declined
	commands    int                // of all jobs at the start
	alone       *job               // set if the group is a single command
	manyClients bool               // several connections wait for it, and not only for moves (GC8)
	endsEarly   bool               // see widen
	first       *job               // whose goroutine runs it
	queue       queueID
	turn        *turn
	deadline    time.Time // for running again after a lost race

	reservation reservation
	hold        hold

	// These belong to one run and the dry runs before it.
	runBegan time.Time
	computed time.Duration // without the first reads and the commit, which contention prolongs
	reader   reader
	dry      dryRuns

	// The next view starts from these. Without answers, the keys have to be read.
	keys     [][]byte         // distinct
	answers  []*kvv1.Answer   // parallel to keys
	uses     []use            // likewise, on a shared view
	snapshot command.Answered // set if the answers are from one moment; has that moment's queries

	// Only a command that runs alone needs these.
	readMode    executor.Mode
	hadSnapshot bool
	lateReply   protocol.Value // for when the deadline has passed
}

// runGroup gives each job its results, or declines it.
func runGroup(jobs []*job, id queueID, t *turn) {
	first := jobs[0]
	g := &group{Engine: first.session.Engine, jobs: slices.Clone(jobs), first: first, queue: id, turn: t}
	if len(jobs) == 1 && first.single {
		g.alone, g.ctx, g.memory = first, first.ctx, first.memory
		g.readMode, g.lateReply = first.firstRead, errContention
		g.readMode.Memory, g.readMode.Waiting = g.memory, g.waiting
		defer time.AfterFunc(maxTurn, t.end).Stop()
		g.deadline = first.began.Add(executor.Timeout)
		if first.isHot() { // the wait for its family does not count
			g.deadline = time.Now().Add(executor.Timeout)
		}
	} else {
		g.declineIf(func(j *job) bool { return g.stalled.HasAny(j.shards...) || j.forbidden() }) // either may have changed while it waited
		if len(g.jobs) == 0 {
			return
		}
		g.ctx, g.deadline = g.jobs[0].ctx, time.Now().Add(groupTimeout)
		g.manyClients = len(jobs) > 1 && !first.onlyMoves
		g.memory = access.From(g.ctx).Usage.Memory(g.executor.Memory()).NewRequestAccount()
		defer g.memory.Release()
	}
	for _, j := range g.jobs {
		g.commands += len(j.commands)
	}
	g.runBegan, g.reader = time.Now(), reader{Engine: g.Engine, ownShard: g.ownShard()}
	for again := true; again && len(g.jobs) > 0; {
		again = g.attempt()
	}
	g.release()
	g.hold.release()
}

// attempt runs the jobs on a new view, and reports whether they have to run again. A view may mix different
// moments, so its replies stand only after a commit or a confirmation (RP4, RP5).
func (g *group) attempt() (again bool) {
	problem := g.load()
	if problem.IsError() {
		g.fail(problem)
		return false
	}
	began := time.Now()
	view := g.compute()
	g.computed += time.Since(began)
	if g.isDry() {
		g.endDryRun()
		return true
	}
	for _, j := range g.jobs {
		j.runs++
	}
	switch {
	case g.alone != nil && len(view.Postponed()) > 0:
		return g.awaitPostponed(view)
	case view.Stale():
		g.loseRace(view, nil)
		return true
	}
	txn := g.transactionOf(view)
	if txn == nil {
		return g.confirmWithoutCommit(view)
	}
	if problem := command.CheckSize(txn); problem.IsError() {
		view.Abort(problem)
		g.fail(problem)
		return g.confirm(view) // the size depends on what was read
	}
	return g.commit(view, txn)
}

// confirmWithoutCommit confirms the keys and ranges that a view has read, and then its watches.
func (g *group) confirmWithoutCommit(view *command.View) (again bool) {
	if len(view.Surveyed()) > 0 && !view.Aborted().IsError() {
		again = g.confirmSurveys(view)
	} else {
		again = g.confirm(view)
	}
	if !again && len(view.Watched()) > 0 { // a transaction with watches runs alone
		r := &g.alone.results[0]
		g.turn.await(func() { r.reply = g.alone.session.unlessChanged(view.Watched(), r.reply) })
	}
	return again
}

// load reads the keys, unless the last attempt has left their answers.
func (g *group) load() (problem protocol.Value) {
	switch {
	case g.alone != nil && g.isLate() && !g.hasReservedRun() && g.hold.end == nil:
		return g.lateReply
	case len(g.answers) > 0:
	case g.alone == nil:
		g.loadShared()
	default:
		g.chargeOnly(nil, g.dry.fetchedBytes)
		g.keys = command.Distinct(g.alone.commands[0].Keys)
		g.answers, problem = g.alone.session.readWith(g.keys, command.Load, g.read)
		g.readMode.Redirect = nil
	}
	return problem
}

// isLate reports whether a command that runs alone has used up its time for further runs.
func (g *group) isLate() bool { return !time.Now().Before(g.deadline) && !g.alone.isOwedARun() }

// compute runs the jobs on a new view. A command that runs alone may use any key, and its reply is not copied.
func (g *group) compute() *command.View {
	if g.alone == nil {
		return g.computeShared()
	}
	s := g.alone.session
	view := command.NewView(s.client.Env, g.keys, g.answers, command.Source{
		Memory:   g.memory,
		Read:     g.readLazily,
		Guess:    g.guess,
		Answered: g.snapshot,
		Alone:    true,
	})
	g.alone.results = []result{{reply: view.Run(&g.alone.commands[0].Plan)}}
	if reason := view.Aborted(); reason.IsError() {
		g.fail(reason)
	}
	return view
}

// awaitPostponed lets a script wait for its shard without holding an interpreter.
func (g *group) awaitPostponed(view *command.View) (again bool) {
	g.restart()
	g.hold.release()
	g.lateReply = view.Aborted()
	_, problem := g.alone.session.Read(view.Postponed(), command.Probe, g.readMode)
	if problem.IsError() {
		g.fail(problem)
	}
	return !problem.IsError()
}

// transactionOf returns what must commit before the replies of a view stand, or nil if reads can confirm them.
// Reads cannot repeat a write that had no effect, so they confirm one only if all keys are unchanged. Where
// that is unlikely, it takes a transaction too. A view that has only read never does (RP7).
func (g *group) transactionOf(view *command.View) *kvv1.Operation {
	if view.Aborted().IsError() {
		return nil
	}
	if txn := view.Commit(); txn != nil {
		return txn
	}
	shared := g.alone == nil
	keepsFindingKeys := view.Undeclared() && (shared || g.hadSnapshot)
	hotAcrossSlots := shared && slices.ContainsFunc(g.jobs, (*job).isHot) && !command.OneSlot(g.keys)
	if view.Torn() || keepsFindingKeys || hotAcrossSlots {
		if _, onlyReads := view.Queries(); !onlyReads {
			return view.Verify()
		}
	}
	return nil
}

// commit runs the transaction of a view, and reports whether another writer came first.
func (g *group) commit(view *command.View, txn *kvv1.Operation) (again bool) {
	if g.manyClients && executor.Pops(txn) { // GC8: a job has read a collection, and one has deleted it
		g.declineIf(func(j *job) bool { return !g.claim(j) })
		return false
	}
	if g.hold.id == 0 { // the commit would wait for a reader's hold
		g.hold.release()
	}
	var answer *kvv1.Answer
	g.turn.await(func() { answer = g.send(txn) })
	switch {
	case view.WatchFailed(txn.Txn, answer):
		g.alone.results = []result{{reply: protocol.NullArray}}
	case command.Conflict(answer):
		g.noteConflict(txn.Txn, answer)
		g.loseRace(view, command.LeafAnswers(txn.Txn, answer))
		return true
	case answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN:
		g.chargeWrites(txn.Txn)
		g.reportDoubt(firstRefusal(answer))
	case answer.Error != nil: // X4
		g.fail(firstRefusal(answer))
	default:
		g.chargeWrites(txn.Txn)
		g.noteHeat(view, false)
	}
	return false
}

// send runs a transaction. Its second branch only saves a round trip, so it is left out if the values that it
// reads have grown too large.
func (g *group) send(txn *kvv1.Operation) *kvv1.Answer {
	txn.Txn.Reservation, txn.Txn.Hold = g.reservation.id, g.hold.id
	txn.Txn.RefuseOutdated = true // the executor withdraws it once an attempt is in doubt
	mode := executor.Mode{Memory: g.memory, Abandoned: g.abandoned}
	if g.alone == nil {
		mode.RetryTimeout = groupTimeout
	}
	answer := g.executor.Do(g.ctx, []*kvv1.Operation{txn}, mode)[0]
	if answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_TXN_TOO_LARGE && len(txn.Txn.Otherwise) > 0 {
		return g.send(command.WithoutOtherwise(txn.Txn))
	}
	return answer
}

// loseRace decides which jobs run again in this turn. They start from the current answers, if there are any.
func (g *group) loseRace(view *command.View, current []*kvv1.Answer) {
	g.noteHeat(view, true)
	if g.alone == nil {
		// A smaller job is more likely to win a race, except on a single busy key or in a family.
		onBusyKey := g.queue.key != "" && g.hot.familyOf(g.keys) == ""
		persist := (onBusyKey || g.queue.family != "") && time.Now().Before(g.deadline)
		g.declineIf(func(j *job) bool { return j.reads && !(persist && j.needsView) })
	}
	if g.holdRanges(view) || g.reserve(view) {
		g.restart()
		g.fetchUndeclared(view)
		return
	}
	g.restart(current...)
	g.answers = current
	if g.alone != nil {
		// A hot command queues again. Retrying at once could outlast the lock, and then lose every race.
		g.alone.family = cmp.Or(g.alone.family, g.hot.familyOf(view.CollectionKeys()))
		hasOtherQueue := g.queueKey(g.alone.commands[0]) != g.queue.key
		g.declineIf(func(j *job) bool { return j.isHot() || hasOtherQueue || g.turn.hasEnded() })
	}
}

// restart discards the last view. Only the answers that are kept for the next one remain charged.
func (g *group) restart(kept ...*kvv1.Answer) {
	g.answers, g.snapshot = nil, nil
	g.runBegan, g.computed, g.dry = time.Now(), 0, dryRuns{}
	g.reader.baselines, g.reader.ownShard = nil, 0 // LR3: the leaders may have more to tell by now
	g.chargeOnly(kept, 0)
}

func (g *group) chargeOnly(answers []*kvv1.Answer, bytes int) {
	for _, a := range answers {
		bytes += kvserver.ValueBytes(a)
	}
	g.memory.Release()
	g.memory.Adjust(bytes)
}

// fail reports a problem to a command that runs alone. Others are declined, since it may not be theirs (GC2).
func (g *group) fail(problem protocol.Value) {
	if g.alone != nil {
		g.alone.results = []result{{reply: problem}}
		return
	}
	g.declineIf(func(*job) bool { return true })
}

func (g *group) declineIf(unfit func(*job) bool) {
	g.jobs = slices.DeleteFunc(g.jobs, func(j *job) bool {
		declined := unfit(j)
		if declined {
			j.decline()
		}
		return declined
	})
}

// abandoned reports whether all clients have closed their connections.
func (g *group) abandoned() bool {
	return !slices.ContainsFunc(g.jobs, func(j *job) bool { return !j.gone() })
}

func (g *group) noteHeat(view *command.View, conflict bool) {
	if slices.ContainsFunc(g.jobs, func(j *job) bool { return j.needsView }) {
		g.hot.note(view.CollectionKeys(), conflict || len(g.jobs) > 1 && g.jobs[0].isHot()) // a backlog keeps them hot
	}
}

// reportDoubt replaces the replies that depend on a commit with an unknown outcome. A read is not declined,
// because it could then see the writes that follow it.
func (g *group) reportDoubt(unknown protocol.Value) {
	for _, j := range g.jobs {
		for i, c := range j.commands[:len(j.results)] {
			if c.Writes || g.alone != nil {
				j.results[i].reply = unknown
			} else {
				j.results[i].reply = errReadInDoubt
			}
		}
	}
}
