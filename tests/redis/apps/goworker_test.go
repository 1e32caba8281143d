//go:build unix

package apps

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	workersKey   = "workers"
	pollInterval = 20 * time.Millisecond
)

// goWorker runs the jobs of a goQueue, one at a time.
type goWorker struct {
	goQueue
	name          string
	cancellations <-chan *redis.Message
}

// startGoWorker returns once the worker has subscribed to cancellations. It runs until the test ends.
func startGoWorker(t *testing.T, q goQueue, name string) {
	subscription := q.Subscribe(t.Context(), cancelChannel)
	t.Cleanup(func() { harness.Check(t, subscription.Close()) })
	_, err := subscription.Receive(t.Context())
	harness.Check(t, err)

	w := goWorker{q, name, subscription.Channel()}
	var working sync.WaitGroup
	t.Cleanup(working.Wait)
	working.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; harness.Pause(ctx, pollInterval) {
			if err := w.poll(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("worker %s: %v", name, err)
				return
			}
		}
	})
}

// poll sends a heartbeat, and runs one job if there is any.
func (w goWorker) poll(ctx context.Context) error {
	_, err := w.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.SetEx(ctx, "worker:"+w.name, "alive", time.Hour)
		p.SAdd(ctx, workersKey, w.name)
		return nil
	})
	if err != nil {
		return fmt.Errorf("send a heartbeat: %w", err)
	}
	if err := w.run(ctx, releaseScript).Err(); err != nil {
		return fmt.Errorf("release due jobs: %w", err)
	}
	fields, err := w.run(ctx, takeScript, leaseTicks).StringSlice()
	if errors.Is(err, redis.Nil) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("take a job: %w", err)
	}
	job := takenJob{fields[0], fields[1], fields[2], fields[3]}
	result, succeeded := w.perform(ctx, job)
	return w.run(ctx, finishScript, job.id, succeeded, result).Err()
}

type takenJob struct{ id, kind, payload, attempt string }

func (w goWorker) perform(ctx context.Context, job takenJob) (result string, succeeded bool) {
	switch {
	case job.kind == "endless":
		return w.awaitCancellation(ctx, job.id), false
	case job.kind == "flaky" && job.attempt != "3":
		return "failure " + job.attempt, false
	}
	return job.payload + job.attempt, true
}

func (w goWorker) awaitCancellation(ctx context.Context, id string) (result string) {
	for {
		select {
		case <-ctx.Done():
			return "stopped"
		case message := <-w.cancellations:
			if message.Payload == id {
				return "canceled"
			}
		}
	}
}
