package deletejob

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// adoptInterval is how long a job that nobody awaits may pause after a failover.
	adoptInterval = 2 * time.Second
	awaitTime     = 500 * time.Millisecond
	// On a critical disk, jobs must leave the system shard's budget to operators (AD5).
	criticalStartInterval = 30 * time.Second
)

// Options configure a Coordinator. All are required.
type Options struct {
	// Lead returns the system shard if this node leads it.
	Lead func() (catalog.Catalog, error)
	// SystemShard returns the descriptor of the local replica, which shows a recovery before the map does.
	SystemShard  func() shardmap.Record
	DiskCritical func() bool
	Leaders      Leaders
	Guard        *auth.Guard
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Coordinator runs the jobs while its node leads the system shard.
type Coordinator struct {
	o              Options
	adopted        chan *runner // for Run to start
	criticalStarts *rate.Limiter

	mu      sync.Mutex
	runners map[string]*runner
}

// NewCoordinator returns a coordinator, which needs Run.
func NewCoordinator(o Options) *Coordinator {
	return &Coordinator{
		o: o, adopted: make(chan *runner, maxRunning), runners: make(map[string]*runner),
		criticalStarts: rate.NewLimiter(rate.Every(criticalStartInterval), maxPerUser),
	}
}

// Run coordinates until ctx ends.
func (c *Coordinator) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	tick := time.Tick(adoptInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			_, _ = c.load(ctx) // fails on all nodes but the leader, and the next tick retries
		case r := <-c.adopted:
			running.Go(func() {
				r.run(ctx)
				c.mu.Lock()
				defer c.mu.Unlock()
				delete(c.runners, r.id)
				close(r.done)
			})
		}
	}
}

// load reads the jobs, and resumes those that another leader has left.
func (c *Coordinator) load(ctx context.Context) (table, error) {
	system, err := c.o.Lead()
	if err != nil {
		return nil, err
	}
	jobs, err := readTable(ctx, system)
	for _, record := range jobs.running() {
		c.adopt(record)
	}
	return jobs, err
}

// adopt gives a job a runner unless it has one. The record may be outdated, which the runner checks.
func (c *Coordinator) adopt(record *peerv1.DeleteJobRecord) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runners[record.Job.Id] != nil {
		return
	}
	r := newRunner(&c.o, record)
	select {
	case c.adopted <- r:
		c.runners[r.id] = r
	default: // the next load retries
	}
}

func (c *Coordinator) runner(id string) *runner {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.runners[id]
}

// Status returns the jobs that this node is running, without their keys.
func (c *Coordinator) Status() (jobs []*adminv1.DeleteJob) {
	c.mu.Lock()
	runners := maps.Clone(c.runners)
	c.mu.Unlock()
	for _, r := range runners {
		job := r.status()
		job.Spec = nil
		jobs = append(jobs, job)
	}
	slices.SortFunc(jobs, byStart)
	return jobs
}

func byStart(a, b *adminv1.DeleteJob) int {
	return cmp.Or(cmp.Compare(a.StartedUs, b.StartedUs), cmp.Compare(a.Id, b.Id))
}

// Coordinate implements peerv1.DeleteJobsServer.
func (c *Coordinator) Coordinate(ctx context.Context, call *peerv1.DeleteJobCall) (*adminv1.ListDeleteJobsResponse, error) {
	if err := checkCluster(c.o.Leaders.Map(), call.ClusterId); err != nil {
		return nil, err
	}
	if call.Start != nil {
		job, err := c.start(ctx, call)
		return &adminv1.ListDeleteJobsResponse{Jobs: []*adminv1.DeleteJob{job}}, err
	}
	found, err := c.list(ctx, call)
	if err != nil || call.Id == "" || len(found.Jobs) == 0 {
		return found, err
	}
	if r := c.runner(call.Id); r != nil {
		timeout := time.After(awaitTime)
		if call.Cancel {
			r.cancel(call.User)
			timeout = nil
		}
		select {
		case <-r.done:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	found, err = c.list(ctx, call)
	if call.Cancel && len(found.GetJobs()) > 0 && found.Jobs[0].State == adminv1.DeleteJobState_DELETE_JOB_STATE_RUNNING {
		return nil, kverr.New(kverr.Unavailable, "the system shard has not recorded that delete job %s is canceled; retry", call.Id)
	}
	return found, err
}

// list returns the jobs that a call concerns.
func (c *Coordinator) list(ctx context.Context, call *peerv1.DeleteJobCall) (*adminv1.ListDeleteJobsResponse, error) {
	records, err := c.load(ctx)
	if err != nil {
		return nil, err
	}
	found := new(adminv1.ListDeleteJobsResponse)
	for _, record := range records {
		job := record.Job
		if call.Id != "" && call.Id != job.Id || !call.Operator && call.User != job.User {
			continue
		}
		if r := c.runner(job.Id); r != nil && isRunning(record) {
			job = r.status()
		}
		found.Jobs = append(found.Jobs, job)
	}
	slices.SortFunc(found.Jobs, byStart)
	return found, nil
}
