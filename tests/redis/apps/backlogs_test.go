//go:build unix

package apps

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// caseTimeout bounds a case of TestBacklogs, or the filling of a queue.
const caseTimeout = 30 * time.Minute

var backlog = flag.Int("apps.backlog", 100_000, "the number of jobs that each queue works off in TestBacklogs")

// backlogCases lists the roles that build up a backlog, make a call on it and check the result.
var backlogCases = []struct {
	app   application
	roles []string
}{
	{application{"redis-py", condaPython, "redis_py_cases.py", ""},
		[]string{"zremrangebyscore_small", "zremrangebyscore_large", "ltrim", "xadd", "lrange", "linsert", "sintercard"}},
	{application{"BullMQ", "node", "bullmq_cases.js", ""},
		[]string{"due", "fetch", "removeOnComplete", "drain", "clean", "obliterate", "flow"}},
	{application{"Bull", "node", "bull_cases.js", ""}, []string{"addBulk", "pause"}},
	{application{"Huey", condaPython, "huey_cases.py", ""}, []string{"read_schedule"}},
	{celery, []string{"chord"}},
	{laravel.withoutWorkers(), []string{"due"}},
	{rq.withoutWorkers(), []string{"empty"}},
	{sidekiq.withoutWorkers(), []string{"push_bulk"}},
	{symfony.withoutWorkers(), []string{"invalidateTags"}},
}

func TestBacklogs(t *testing.T) {
	for _, c := range backlogCases {
		for _, role := range c.roles {
			t.Run(c.app.name+"-"+role, func(t *testing.T) {
				onBothStores(t, func(t *testing.T, addresses []string) { c.app.run(t, role, addresses, caseTimeout) })
			})
		}
	}
	for _, app := range []application{bullMQ, sidekiq, celery} {
		t.Run(app.name+"-backlog", func(t *testing.T) { onBothStores(t, app.workOffBacklog) })
	}
}

// workOffBacklog fills a queue before it starts a worker on each node. Every job must run.
func (a application) workOffBacklog(t *testing.T, addresses []string) {
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	defer cancel()
	began := time.Now()
	fill := a.prepare(ctx, t, "fill", addresses[0])
	fill.Env = append(fill.Env, fmt.Sprint("JOBS=", *backlog))
	harness.Check(t, fill.start().Wait())
	t.Logf("enqueued %d jobs in %v", *backlog, time.Since(began).Round(time.Second))

	began = time.Now()
	var workers workers
	for _, address := range addresses {
		workers = append(workers, a.prepare(t.Context(), t, "work", address).start())
	}
	workers.drain(t, startProducer(t, a, addresses[0], nil))
	runs, distinct := workers.runs(), make(map[string]bool)
	for _, line := range runs {
		distinct[string(line)] = true
	}
	t.Logf("worked them off within %v, with %d repetitions", time.Since(began).Round(time.Second), len(runs)-len(distinct))
	if len(distinct) != *backlog {
		t.Errorf("%d of %d jobs have run", len(distinct), *backlog)
	}
}
