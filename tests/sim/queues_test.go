package sim

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/workload"
)

// newQueuePlan slows down all replicas, so that faults often strike between a commit and its reply.
func newQueuePlan(seed uint64) Plan {
	p := drawPlan(seed, seed%2 == 0)
	p.Ports, p.Shards, p.Loads = true, p.Shards+2, []string{workload.Queues}
	p.NoMirrors, p.ApplyDelay = true, 20*time.Millisecond
	p.Length += breath
	return p
}

// No element of a queue is lost, duplicated or reordered by faults, splits and merges.
func TestQueues(t *testing.T) {
	delivered, total := make(workload.QueueActivity), newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) {
		report := runPlan(t, newQueuePlan(seed))
		total.add(report)
		for way, n := range report.Queues {
			delivered[way] += n
		}
	})
	summarize(t, "%d operations, %d splits, %d merges; delivered %v", total.Traffic[workload.Queues], total.Splits, total.Merges, delivered)
	if err := delivered.Enough(); err != nil {
		t.Error(err)
	}
}
