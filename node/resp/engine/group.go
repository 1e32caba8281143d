package engine

import (
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// maxRunTime is how long the commands of a group may compute. A slow script then runs by itself.
const maxRunTime = 250 * time.Millisecond

var errReadInDoubt = protocol.Errorf("TRYAGAIN the command was run together with writes whose outcome is unknown")

// group is the jobs that share a view.
type group struct {
	*Committer
	ctx    context.Context    // of one of the jobs
	memory *clientmem.Account // for the view
	jobs   []*Job             // those that have not been declined
	turn   *turn
	shared bool // several connections wait for it, and not only for moves (GC8)

	keys    [][]byte       // distinct
	answers []*kvv1.Answer // parallel to keys
	uses    []use          // likewise
}

// run gives each job its results, or declines it.
func (c *Committer) run(jobs []*Job, id queueID) {
	g := &group{Committer: c, jobs: slices.Clone(jobs), turn: jobs[0].turn, shared: len(jobs) > 1 && !jobs[0].onlyMoves}
	g.declineIf(func(j *Job) bool { return c.stalled.hasAny(j.shards...) || j.forbidden() }) // either may have changed while it waited
	if len(g.jobs) == 0 {
		return
	}
	g.ctx = g.jobs[0].ctx
	g.memory = access.From(g.ctx).Usage.Memory(c.executor.Memory()).NewRequestAccount()
	defer g.memory.Release()
	for deadline := time.Now().Add(groupTimeout); len(g.jobs) > 0 && g.attempt(); {
		// A smaller job is more likely to win a race, except on a single busy key.
		persist := (id.key != "" && c.hot.familyOf(g.keys) == "" || id.family != "") && time.Now().Before(deadline)
		g.declineIf(func(j *Job) bool { return j.reads && !(persist && j.needsView) })
	}
}

func (g *group) declineIf(unfit func(*Job) bool) {
	g.jobs = slices.DeleteFunc(g.jobs, func(j *Job) bool {
		declined := unfit(j)
		if declined {
			j.decline()
		}
		return declined
	})
}

// attempt runs the jobs once, and reports whether another writer came first.
func (g *group) attempt() (conflict bool) {
	if len(g.answers) == 0 {
		g.load()
	}
	g.declineIf((*Job).forbidden) // the shard checks only the credentials in g.ctx

	g.declineIf(func(j *Job) bool { return j.onlyMoves && j.gone.Load() }) // X6
	view := g.compute()
	if view.Stale() {
		g.noteHeat(view, true)
		g.answers = nil
		g.memory.Release()
		return true
	}
	commit := view.Commit()
	if commit == nil && (view.Torn() || view.Undeclared() || slices.ContainsFunc(g.jobs, (*Job).Hot) && !command.OneSlot(g.keys)) {
		if _, onlyReads := view.Queries(); !onlyReads { // RP7
			commit = view.Verify()
		}
	}
	if commit == nil {
		g.confirmReads(view)
		return false
	}
	if g.shared && executor.Pops(commit) { // GC8: a job has read a collection, and one has deleted it
		g.declineIf(func(j *Job) bool { return !g.claim(j) })
		return false
	}
	var answer *kvv1.Answer
	mode := executor.Mode{Memory: g.memory, RetryTimeout: groupTimeout, Abandoned: g.abandoned}
	g.turn.await(func() { answer = g.executor.Do(g.ctx, []*kvv1.Operation{commit}, mode)[0] })
	g.noteHeat(view, command.Conflict(answer))
	switch {
	case answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN:
		g.reportDoubt(command.Failure(wire.ErrorFromProto(answer.Error)))
	case command.Conflict(answer):
		g.answers = command.LeafAnswers(commit.Txn, answer)
		g.memory.Release() // only the new values remain
		g.memory.Adjust(kvserver.ValueBytes(answer))
		return true
	case answer.Error != nil: // X4
		g.declineIf(func(*Job) bool { return true })
	}
	return false
}

// abandoned reports whether all clients have closed their connections.
func (g *group) abandoned() bool {
	return !slices.ContainsFunc(g.jobs, func(j *Job) bool { return !j.gone.Load() })
}

// claim reports whether a job has the group to itself. If not, it will in its next turn.
func (g *group) claim(j *Job) bool {
	j.displaced = g.shared
	return !g.shared
}

func (g *group) noteHeat(view *command.View, conflict bool) {
	if slices.ContainsFunc(g.jobs, func(j *Job) bool { return j.needsView }) {
		g.hot.note(view.CollectionKeys(), conflict || len(g.jobs) > 1 && g.jobs[0].Hot()) // a backlog keeps them hot
	}
}

// compute runs the jobs on a new view.
func (g *group) compute() *command.View {
	ctx, cancel := context.WithTimeout(g.ctx, maxRunTime)
	defer cancel()
	view := command.NewView(g.env, g.keys, g.answers)
	view.ChargeTo(g.memory)
	if g.executor.Map().Level() >= shardmap.NewVersionLevel && command.OneSlot(g.keys) {
		view.SeparateSteps()
	}
	var running *Job
	view.ReadFrom(command.Source{
		Read:          g.read,
		Admits:        func(keys [][]byte) bool { return g.admits(running, keys) },
		AdmitsRemoval: func() bool { return g.claim(running) }, // GC8
	})
	g.prefetch(view)
	g.declineIf(func(j *Job) bool {
		running = j
		return !view.Stale() && !j.runOn(ctx, view) && !view.Stale()
	})
	return view
}

// runOn reports whether the job has results. A hot job keeps those before the first command that cannot share
// the commit, since only the view knows which strings its scripts write.
func (j *Job) runOn(ctx context.Context, view *command.View) bool {
	j.decline()
	j.results = make([]Result, 0, len(j.commands))
	if !j.Hot() {
		return view.Try(ctx, func() { j.runSteps(view, j.commands) })
	}
	for one := range slices.Chunk(j.commands, 1) {
		if !view.Try(ctx, func() { j.runSteps(view, one) }) {
			break
		}
	}
	return len(j.results) > 0
}

// runSteps aborts the view unless each command gets a result.
func (j *Job) runSteps(view *command.View, commands []*Command) {
	for _, c := range commands {
		reply, found := view.Step(&c.Plan, c.Keys)
		if view.Aborted().IsError() {
			return
		}
		size := reply.Size()
		if err := j.memory.Reserve(size); err != nil {
			view.Abort(command.Failure(err))
			return
		}
		j.results = append(j.results, Result{reply.Clone(), found, size}) // it must not keep the values of the view in memory
	}
}

// reportDoubt replaces the replies that depend on a commit with an unknown outcome. A read is not declined,
// because it could then see the writes that follow it.
func (g *group) reportDoubt(unknown protocol.Value) {
	for _, j := range g.jobs {
		for i, c := range j.commands[:len(j.results)] {
			if c.Writes {
				j.results[i].Reply = unknown
			} else if len(c.Keys) > 0 {
				j.results[i].Reply = errReadInDoubt
			}
		}
	}
}
