package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// putInterval is the time between the starts of a writer's puts, and thus the shortest stall.
	putInterval = 25 * time.Millisecond
	retryPause  = 5 * time.Millisecond
	// lastPuts is how many puts a writer makes after an event. A single one could be answered
	// before a signal has taken effect.
	lastPuts = 3
)

// port is a way to write to a cluster. Each of its keys gets a writer.
type port struct {
	name     string
	keys     []string
	deadline time.Duration // of one attempt
	put      func(ctx context.Context, key string, value []byte) error
}

// timedPut lasts from its first attempt to its acknowledgment.
type timedPut struct {
	began, ended time.Time
	failures     int
}

// trace holds the puts of one writer, in order.
type trace []timedPut

// writeDuring calls event once every writer has succeeded, and returns when all have recovered from
// it. The traces are by port and key.
func writeDuring(ctx context.Context, ports []port, event func(context.Context) error) ([][]trace, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var writers, warm sync.WaitGroup
	var over atomic.Bool
	traces := make([][]trace, len(ports))
	for i, p := range ports {
		traces[i] = make([]trace, len(p.keys))
		for k, key := range p.keys {
			warm.Add(1)
			writers.Go(func() {
				first, err := p.putUntilAcknowledged(ctx, key)
				warm.Done()
				if err == nil {
					traces[i][k], err = p.keepWriting(ctx, key, trace{first}, &over)
				}
				if err != nil {
					cancel(fmt.Errorf("%s: put %s: %w", p.name, key, err))
				}
			})
		}
	}
	warm.Wait()
	if err := event(ctx); err != nil {
		cancel(err)
	}
	over.Store(true)
	writers.Wait()
	return traces, context.Cause(ctx)
}

func (p port) keepWriting(ctx context.Context, key string, t trace, over *atomic.Bool) (trace, error) {
	pause := rand.N(putInterval) // This keeps the writers out of step.
	for left := lastPuts; left > 0; {
		if err := clock.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		if over.Load() {
			left--
		}
		put, err := p.putUntilAcknowledged(ctx, key)
		if err != nil {
			return nil, err
		}
		t, pause = append(t, put), putInterval-time.Since(put.began)
	}
	return t, nil
}

func (p port) putUntilAcknowledged(ctx context.Context, key string) (timedPut, error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	value := make([]byte, 256)
	for put := (timedPut{began: time.Now()}); ; put.failures++ {
		attempt, cancel := context.WithTimeout(ctx, p.deadline)
		err := p.put(attempt, key, value)
		cancel()
		if err == nil {
			put.ended = time.Now()
			return put, nil
		}
		if ended := clock.Sleep(ctx, retryPause); ended != nil {
			return put, errors.Join(err, ended)
		}
	}
}
