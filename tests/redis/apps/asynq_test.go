//go:build unix

package apps

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hibiken/asynq"

	"github.com/ringfort/ringfort/tests/harness"
)

func handleAsynqTask(ctx context.Context, task *asynq.Task) error {
	retries, _ := asynq.GetRetryCount(ctx)
	switch {
	case task.Type() == "endless":
		<-ctx.Done()
		return ctx.Err()
	case task.Type() == "flaky" && retries < 2:
		return errors.New("planned failure")
	}
	_, err := fmt.Fprintf(task.ResultWriter(), "attempt %d", retries+1)
	return err
}

// asynqOptions raises the timeout of 3 seconds, after which go-redis would repeat a slow write.
func asynqOptions(address string) asynq.RedisClientOpt {
	return asynq.RedisClientOpt{Addr: address, ReadTimeout: timeout}
}

func startAsynqWorker(t *testing.T, address string) {
	worker := asynq.NewServer(asynqOptions(address), asynq.Config{
		Concurrency:              4,
		LogLevel:                 asynq.WarnLevel,
		TaskCheckInterval:        100 * time.Millisecond,
		DelayedTaskCheckInterval: 100 * time.Millisecond,
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	harness.Check(t, worker.Start(asynq.HandlerFunc(handleAsynqTask)))
	t.Cleanup(worker.Shutdown)
}

func checkAsynq(t *testing.T, addresses []string) {
	const queue = "default"
	for _, address := range addresses[1:] {
		startAsynqWorker(t, address)
	}
	options := asynqOptions(addresses[0])
	client, inspector := asynq.NewClient(options), asynq.NewInspector(options)
	defer client.Close()
	defer inspector.Close()

	enqueue := func(kind string, options ...asynq.Option) (id string) {
		t.Helper()
		task, err := client.Enqueue(asynq.NewTask(kind, nil, asynq.Retention(time.Hour)), options...)
		harness.Check(t, err)
		return task.ID
	}
	await := func(id string, state asynq.TaskState, result string) {
		t.Helper()
		harness.Eventually(t, fmt.Sprintf("a task is %v with the result %q", state, result), timeout, func() bool {
			task, err := inspector.GetTaskInfo(queue, id)
			harness.Check(t, err)
			return task.State == state && string(task.Result) == result
		})
	}

	later := enqueue("unique", asynq.ProcessIn(time.Hour), asynq.Unique(time.Hour))
	endless := enqueue("endless", asynq.MaxRetry(0))
	await(enqueue("plain"), asynq.TaskStateCompleted, "attempt 1")
	await(enqueue("plain", asynq.ProcessIn(time.Second)), asynq.TaskStateCompleted, "attempt 1")
	await(enqueue("flaky"), asynq.TaskStateCompleted, "attempt 3")
	await(enqueue("flaky", asynq.MaxRetry(1)), asynq.TaskStateArchived, "")

	await(endless, asynq.TaskStateActive, "")
	// A cancellation is published, so it is missed until the worker has subscribed and begun the task.
	harness.Eventually(t, "the task is canceled", timeout, func() bool {
		harness.Check(t, inspector.CancelProcessing(endless))
		task, err := inspector.GetTaskInfo(queue, endless)
		harness.Check(t, err)
		return task.State == asynq.TaskStateArchived
	})

	if _, err := client.Enqueue(asynq.NewTask("unique", nil), asynq.Unique(time.Hour)); !errors.Is(err, asynq.ErrDuplicateTask) {
		t.Errorf("enqueuing a unique task again: %v", err)
	}
	info, err := inspector.GetQueueInfo(queue)
	if err != nil || info.Completed != 3 || info.Archived != 2 || info.Scheduled != 1 || info.MemoryUsage <= 0 {
		t.Errorf("the queue is %+v, %v", info, err)
	}
	harness.Check(t, inspector.RunTask(queue, later))
	await(later, asynq.TaskStateCompleted, "attempt 1")

	harness.Eventually(t, "both workers have sent a heartbeat", timeout, func() bool {
		servers, err := inspector.Servers()
		harness.Check(t, err)
		return len(servers) == 2
	})
	if n, err := inspector.DeleteAllArchivedTasks(queue); err != nil || n != 2 {
		t.Errorf("deleted %d of 2 archived tasks: %v", n, err)
	}
	harness.Check(t, inspector.DeleteQueue(queue, true))
}
