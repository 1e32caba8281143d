package console

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// maxRunningJobs is small because the cluster changes the placement of one shard at a time.
	maxRunningJobs = 4
	// keptJobs bounds the list. The oldest job that has ended makes room.
	keptJobs = 32
	// jobTimeout is how long a move may take.
	jobTimeout = time.Hour
)

var (
	jobRunning = badge{neutral, "Running"}
	jobDone    = badge{good, "Done"}
	jobFailed  = badge{bad, "Failed"}
	jobUnknown = badge{warning, "Outcome unknown"}
)

// job is a confirmed action.
type job struct {
	User, formID   string
	Title, Command string
	Subject        link // the page that shows its effect
	Started, Ended time.Time
	State          badge
	Result         string
}

// jobs runs actions independently of the requests that confirm them.
type jobs struct {
	now      func() time.Time
	stopping context.Context
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu   sync.Mutex
	list []*job // newest first
}

func (js *jobs) init(now func() time.Time) {
	js.now = now
	js.stopping, js.stop = context.WithCancel(context.Background())
}

// close interrupts the jobs and waits for them.
func (js *jobs) close() {
	js.mu.Lock()
	js.stop() // under the lock, so that no job starts during the wait
	js.mu.Unlock()
	js.running.Wait()
}

// has reports whether a user's form has started a job.
func (js *jobs) has(user, formID string) bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.hasLocked(user, formID)
}

func (js *jobs) hasLocked(user, formID string) bool {
	return slices.ContainsFunc(js.list, func(j *job) bool { return j.User == user && j.formID == formID })
}

// start runs a job as the user of ctx, unless its form has started one.
func (js *jobs) start(ctx context.Context, j *job, run func(context.Context) (result string, err error)) error {
	js.mu.Lock()
	defer js.mu.Unlock()
	running, oldestEnded := 0, 0
	for i, other := range js.list {
		if other.State == jobRunning {
			running++
		} else {
			oldestEnded = i
		}
	}
	switch {
	case js.hasLocked(j.User, j.formID):
		return nil
	case js.stopping.Err() != nil:
		return kverr.New(kverr.Unavailable, "this node is stopping; use another node")
	case running == maxRunningJobs:
		return kverr.New(kverr.Overloaded, "this node is already running %d actions; wait until one has ended", running)
	case len(js.list) == keptJobs:
		js.list = slices.Delete(js.list, oldestEnded, oldestEnded+1)
	}
	j.State, j.Started = jobRunning, js.now()
	js.list = slices.Insert(js.list, 0, j)
	js.running.Go(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobTimeout)
		defer cancel()
		defer context.AfterFunc(js.stopping, cancel)()
		result, err := run(ctx)
		js.end(j, result, err, ctx.Err() != nil)
	})
	return nil
}

func (js *jobs) end(j *job, result string, err error, interrupted bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	switch j.Ended = js.now(); {
	case err == nil:
		j.State, j.Result = jobDone, result
	case interrupted || errors.Is(err, kverr.OutcomeUnknown) || errors.Is(err, context.DeadlineExceeded):
		j.State, j.Result = jobUnknown, err.Error()
	default:
		j.State, j.Result = jobFailed, err.Error()
	}
}

type jobRow struct {
	job
	Took time.Duration
}

func jobsPage(r *request) (page, error) {
	r.jobs.mu.Lock()
	defer r.jobs.mu.Unlock()
	var rows []jobRow
	for _, j := range r.jobs.list {
		row := jobRow{*j, j.Ended.Sub(j.Started)}
		if j.State == jobRunning {
			row.Took = r.now().Sub(j.Started)
		}
		rows = append(rows, row)
	}
	return page{template: "jobs", Title: "Actions", Refresh: liveRefresh, Data: rows}, nil
}
