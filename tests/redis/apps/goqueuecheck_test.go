//go:build unix

package apps

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
)

// jobPayload is not valid UTF-8, and is large enough to dominate the memory usage of the queue.
var jobPayload = strings.Repeat("\x00\xff\r\n", 2500)

// goProducer enqueues and inspects jobs, and fails the test on any error.
type goProducer struct {
	goQueue
	t *testing.T
}

// checkGoQueue takes jobs through all their states, with the producer and two workers on three nodes.
func checkGoQueue(t *testing.T, addresses []string) {
	ctx := t.Context()
	clock := new(atomic.Int64)
	p := goProducer{openGoQueue(t, addresses[0], clock), t}

	// A worker takes this job and then dies.
	p.enqueue("abandoned", "plain", 2, 0)
	harness.Check(t, p.run(ctx, takeScript, 20).Err())
	for i, address := range addresses[1:3] {
		startGoWorker(t, openGoQueue(t, address, clock), fmt.Sprint(i))
	}

	p.enqueue("soon", "plain", 1, 10)
	p.enqueue("later", "plain", 1, 1e6)
	p.enqueue("endless", "endless", 1, 0)
	p.enqueue("plain", "plain", 1, 0)
	p.enqueue("retried", "flaky", 3, 0)
	p.enqueue("exhausted", "flaky", 2, 0)
	p.want(0, enqueueScript, "later", "plain", "a duplicate", 1, 0)
	p.await("plain", "completed", jobPayload+"1")
	p.await("retried", "completed", jobPayload+"3")
	p.await("exhausted", "failed", "failure 2")
	p.await("endless", "active", "")
	p.wantQueue(map[string]int64{"active": 2, "leases": 2, "scheduled": 2, "completed": 2, "failed": 1})

	if receivers, err := p.Publish(ctx, cancelChannel, "endless").Result(); err != nil || receivers != 2 {
		t.Fatalf("the cancellation has reached %d of 2 workers: %v", receivers, err)
	}
	p.await("endless", "failed", "canceled")
	clock.Store(10)
	p.await("soon", "completed", jobPayload+"1")
	clock.Store(20)
	p.await("abandoned", "completed", jobPayload+"2")
	p.wantQueue(map[string]int64{"scheduled": 1, "completed": 4, "failed": 2})
	p.want(1, runNowScript, "later")
	p.await("later", "completed", jobPayload+"1")
	if err := p.run(ctx, finishScript, "later", true, "again").Err(); !redis.HasErrorPrefix(err, "INACTIVE") {
		t.Errorf("finishing a job twice returns %v, want the script's error", err)
	}

	p.wantExpiring(queuePrefix+"runs", "10")
	p.wantWorkers("0", "1")
	p.want(2, clearScript, "failed")
	p.wantQueue(map[string]int64{"completed": 5})
	p.want(5, clearScript, "completed")
	if keys, err := p.Keys(ctx, queuePrefix+"*").Result(); err != nil || !slices.Equal(keys, []string{queuePrefix + "runs"}) {
		t.Errorf("the empty queue has the keys %q, want only its counter: %v", keys, err)
	}
}

// want runs a script that must return a number.
func (p goProducer) want(want int, script *redis.Script, args ...any) {
	p.t.Helper()
	if got, err := p.run(p.t.Context(), script, args...).Int(); err != nil || got != want {
		p.t.Fatalf("the script returns %d for %q, want %d: %v", got, args[0], want, err)
	}
}

func (p goProducer) enqueue(id, kind string, attempts, due int) {
	p.t.Helper()
	p.want(1, enqueueScript, id, kind, jobPayload, attempts, due)
}

func (p goProducer) await(id, state, result string) {
	p.t.Helper()
	var job map[string]string
	harness.Eventually(p.t, fmt.Sprintf("the job %q is %s", id, state), timeout, func() bool {
		var err error
		job, err = p.HGetAll(p.t.Context(), queuePrefix+"job:"+id).Result()
		harness.Check(p.t, err)
		return job["state"] == state || p.t.Failed()
	})
	if job["state"] != state || job["result"] != result {
		p.t.Fatalf("the job %q is %s with the result %.20q, want %s with %.20q", id, job["state"], job["result"], state, result)
	}
}

// wantQueue checks the sizes of the queue's keys, and its memory usage within a factor of two.
func (p goProducer) wantQueue(want map[string]int64) {
	p.t.Helper()
	got, err := p.run(p.t.Context(), inspectScript).Int64Slice()
	harness.Check(p.t, err)
	payloads := want["completed"] // Each result repeats the payload.
	for i, key := range queueKeys {
		name := strings.TrimPrefix(key, queuePrefix)
		payloads += want[name]
		if got[i] != want[name] {
			p.t.Errorf("%s has %d jobs, want %d", key, got[i], want[name])
		}
	}
	least := payloads * int64(len(jobPayload))
	if usage := got[len(queueKeys)]; usage < least || usage > 2*least {
		p.t.Errorf("the queue uses %d bytes for %d bytes of payloads", usage, least)
	}
}

func (p goProducer) wantExpiring(key, want string) {
	p.t.Helper()
	got, err := p.Get(p.t.Context(), key).Result()
	harness.Check(p.t, err)
	ttl, err := p.TTL(p.t.Context(), key).Result()
	harness.Check(p.t, err)
	if got != want || ttl <= 0 || ttl > 2*time.Hour {
		p.t.Errorf("%s is %q for %v, want %q for about an hour", key, got, ttl, want)
	}
}

func (p goProducer) wantWorkers(want ...string) {
	p.t.Helper()
	got, err := p.SMembers(p.t.Context(), workersKey).Result()
	harness.Check(p.t, err)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		p.t.Errorf("the workers are %q, want %q", got, want)
	}
	for _, name := range got {
		p.wantExpiring("worker:"+name, "alive")
	}
}
