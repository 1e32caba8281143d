package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/shardmap"
)

// beginAttempts bounds how often a plan is proposed again because the cluster got a mark without one.
const beginAttempts = 3

func sharedLeader(env *cmdenv.Env) sharedrestore.Leader {
	timeout := env.TimeoutOr(cmdenv.FailoverTimeout)
	on := func(ctx context.Context, do func(context.Context, adminv1.SharedRestoresClient) error) error {
		return env.SystemLeader(timeout)(ctx, func(ctx context.Context, conn admin.Conn) error { return do(ctx, conn) })
	}
	return sharedrestore.Leader{On: on, Timeout: timeout}
}

// restoreInSteps begins or joins a restore whose slots are closed until it is complete, and returns the source
// that its processes have agreed on. Unless it joins a plan, it calls propose for the source that its flags name.
func restoreInSteps(ctx context.Context, env *cmdenv.Env, f Flags, propose func() (*Source, error)) (*Source, restoreResult, error) {
	state, err := findOrBegin(ctx, env, f, propose)
	if err != nil {
		return nil, restoreResult{}, err
	}
	if state.GetRestore().GetState() == adminv1.SharedRestoreState_SHARED_RESTORE_STATE_ABANDONED {
		return nil, restoreResult{}, &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster's restore is being abandoned; nothing was written"),
			Hint: "wait for kvctl backup abandon-restore, or run it again if it was interrupted"}
	}
	p, err := planOf(state.GetRestore())
	if err != nil {
		return nil, restoreResult{}, err
	}
	source, err := p.open(ctx, env, f)
	if err != nil {
		return nil, restoreResult{}, err
	}
	source.seeded = seedmark.Is(state.GetMark())
	noteSource(ctx, env.Out, source)
	source.setClock(ctx, env)
	if err := inheritKeys(ctx, env, source); err != nil {
		return source, restoreResult{}, source.explainPartial(err, p.flags())
	}
	s := &sharer{env: env, flags: f, plan: p, source: source, mark: state.GetMark()}
	done, err := s.run(ctx, state.GetRestore().GetId())
	if f.lostShard {
		return source, done, source.explainPartial(err, source.pinned())
	}
	return source, done, source.explainPartial(err, p.flags())
}

// currentRestore asks the system shard's leader, because another node may not have heard that a restore has ended.
func currentRestore(ctx context.Context, env *cmdenv.Env) (*adminv1.GetSharedRestoreResponse, error) {
	return sharedLeader(env).Get(ctx)
}

// findOrBegin returns the state of the cluster once it has a plan, whichever process has made it.
func findOrBegin(ctx context.Context, env *cmdenv.Env, f Flags, propose func() (*Source, error)) (*adminv1.GetSharedRestoreResponse, error) {
	before, err := currentRestore(ctx, env)
	if err != nil || mustJoin(sharedrestore.Unfinished(before)) {
		return before, err
	}
	propose = sync.OnceValues(propose) // "latest" and "-10m" must keep their meaning
	for range beginAttempts {
		after, err := beginOrJoin(ctx, env, f, before, propose)
		if err != nil || after.GetRestore().GetId() > before.GetMarkVersion() {
			return after, err
		}
		if after.GetMark() == "" {
			break
		}
		before = after // The leader may have failed between storing the mark and storing the plan.
	}
	return nil, &exit.Error{Code: exit.Conflict, Err: errors.New("another restore has begun or ended at the same time; nothing was written"),
		Hint: "check kvctl cluster status, and retry"}
}

// mustJoin reports false if there is no restore, or if this command takes it over at once. That is the case with
// a restore without --parts, whose process has usually been killed.
func mustJoin(unfinished *adminv1.SharedRestore) bool {
	if unfinished == nil {
		return false
	}
	p, err := planOf(unfinished)
	return err != nil || p.Options.Parts > 0 || unfinished.GetState() != adminv1.SharedRestoreState_SHARED_RESTORE_STATE_RUNNING
}

// beginOrJoin proposes a plan and returns the state that follows, which has no new plan if only the mark has changed.
func beginOrJoin(ctx context.Context, env *cmdenv.Env, f Flags, before *adminv1.GetSharedRestoreResponse, propose func() (*Source, error)) (*adminv1.GetSharedRestoreResponse, error) {
	failure := begin(ctx, env, f, before, propose)
	var timeout time.Duration
	if failure != nil && seedmark.Is(before.GetMark()) && strings.HasPrefix(f.at, "-") {
		// Another process may have formed the cluster for its reading of that time, and be about to store its plan.
		timeout = env.TimeoutOr(cmdenv.FailoverTimeout)
	}
	after, err := awaitPlan(ctx, env, before.GetMarkVersion(), timeout)
	if err == nil && after.GetRestore().GetId() > before.GetMarkVersion() { // the keys of another process are no failure
		return after, nil
	}
	return after, cmp.Or(failure, err)
}

// awaitPlan returns the state of the cluster when it has a plan that follows a version of the mark, or after a time.
func awaitPlan(ctx context.Context, env *cmdenv.Env, markVersion uint64, timeout time.Duration) (*adminv1.GetSharedRestoreResponse, error) {
	for began := time.Now(); ; {
		state, err := sharedLeader(env).Get(ctx)
		if err != nil || state.GetRestore().GetId() > markVersion || time.Since(began) >= timeout {
			return state, err
		}
		if err := clock.Sleep(ctx, replicasPoll); err != nil {
			return nil, err
		}
	}
}

// begin checks the backup and the cluster, and proposes a plan.
func begin(ctx context.Context, env *cmdenv.Env, f Flags, state *adminv1.GetSharedRestoreResponse, propose func() (*Source, error)) error {
	source, err := propose()
	if err != nil {
		return err
	}
	p := plan{Format: planFormat, Options: f.planOptions(), ID: f.ID, At: f.time()}
	request := &adminv1.BeginSharedRestoreRequest{MarkVersion: state.GetMarkVersion()}
	request.Mark, err = planRestore(ctx, env, source, state.GetMark())
	if err != nil {
		return err
	}
	p.Limits, err = limitsToRaise(ctx, env, source, f)
	if err != nil {
		return err
	}
	if replaced, err := planOf(sharedrestore.Unfinished(state)); err == nil && len(replaced.Limits) > 0 {
		p.Limits = replaced.Limits // the settings may still be as that plan has raised them
	}
	if err := f.checkAccess(ctx, env, source); err != nil {
		return err
	}
	if err := f.checkPermissions(ctx, env, source); err != nil {
		return err
	}
	p.Pin, err = source.Past.Pin(ctx, source.storage)
	if err != nil {
		return err
	}
	request.Plan, err = json.Marshal(p)
	if err != nil {
		return err
	}
	var shards []shardmap.Arc
	if source.seeded { // one process loads a whole shard
		shards, err = seededCluster{env}.shards(ctx)
		if err != nil {
			return err
		}
	}
	if source.lostShard {
		shards = []shardmap.Arc{restoring.Slots(request.Mark)}
	}
	request.PartEnds = sharedrestore.Divide(max(1, f.parts), shards)
	return sharedLeader(env).Begin(ctx, request)
}

// sharer carries out the steps that this process gets.
type sharer struct {
	env    *cmdenv.Env
	flags  Flags
	plan   *plan
	source *Source
	mark   string
}

// finished is the result of the last step.
type finished struct {
	Access   *restoredAccess   `json:"access"`
	Settings map[string]string `json:"settings"`
}

func (s *sharer) run(ctx context.Context, id uint64) (done restoreResult, err error) {
	host, _ := os.Hostname() // the name is unique without it
	participant := sharedrestore.Participant{
		Leader: sharedLeader(s.env), Name: fmt.Sprintf("%.200s:%d/%.8s", host, os.Getpid(), rand.Text()),
		Restore: s.restorePart, Count: s.count, Finish: s.finish,
		Waiting: func(r *adminv1.SharedRestore) {
			s.env.Out.Note("waiting for other processes, and ready to take over from one that stops; %s", health.SharedRestoreOf(r))
		},
	}
	result, err := participant.Run(ctx, id)
	if err != nil {
		return done, err
	}
	var last finished
	if err := json.Unmarshal(result.Finished, &last); err != nil {
		return done, fmt.Errorf("the restore is complete, but its result cannot be read: %w", err)
	}
	if result.Finisher != participant.Name {
		s.noteOtherFinisher(result.Finisher, last)
	}
	noteOmissions(s.env.Out, s.source, result.Restored)
	s.noteSharing("the restore is complete: %s records in all parts; %s had expired and were skipped", humanize.Comma(result.Records), humanize.Comma(result.Due))
	return restoreResult{Restored: result.Restored, access: last.Access, settings: last.Settings}, nil
}

// noteSharing prints what matters only with --parts.
func (s *sharer) noteSharing(format string, args ...any) {
	if s.flags.parts > 0 {
		s.env.Out.Note(format, args...)
	}
}

// noteOtherFinisher keeps a process from hiding what the last step has left undone. That step runs as the
// user of whichever process takes it.
func (s *sharer) noteOtherFinisher(name string, last finished) {
	s.env.Out.Note("process %s has completed the restore; check its output for warnings about settings, quotas and users", name)
	if last.Access == nil && !s.flags.noAccess {
		s.env.Out.Note("warning: users and roles were not restored; the output of that process says why")
	}
}

func (s *sharer) restorePart(ctx context.Context, part *sharedrestore.Part) (restores.Restored, error) {
	s.noteSharing("restoring part %d of %d, slots %d-%d", part.Number, part.Of, part.Slots.From, part.Slots.To-1)
	if err := ensureLimits(ctx, s.env, s.plan.Limits); err != nil {
		return restores.Restored{}, err
	}
	source := *s.source
	source.part = part
	if source.seeded {
		return seedAllKeys(ctx, s.env, &source, s.mark)
	}
	return writeAllKeys(ctx, s.env, &source, part.Resumed)
}

func (s *sharer) count(ctx context.Context, slots shardmap.Arc) (uint64, error) {
	to, err := openRestoreTarget(ctx, s.env, sharedrestore.Scanning()...)
	if err != nil {
		return 0, err
	}
	defer to.Client.Close() // it has written nothing
	return to.Client.Count(ctx, client.All().InSlots(slots), client.Piecewise())
}

func (s *sharer) finish(ctx context.Context) ([]byte, error) {
	s.noteSharing("all parts are done; completing the restore")
	if err := putLimitsBack(ctx, s.env, s.plan.Limits); err != nil {
		return nil, err
	}
	var done restoreResult
	if err := followKeys(ctx, s.env, s.source, s.flags, &done); err != nil {
		return nil, err
	}
	return json.Marshal(finished{Access: done.access, Settings: done.settings})
}
