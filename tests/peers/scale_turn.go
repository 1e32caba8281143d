package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// The Figures of a turn.
const (
	busiestCPU  = "busiest_node_cpu_us_per_operation"
	machineIdle = "machine_idle_share"
)

// measureTurn lets the callers run through the warm-up and the measurement without a break. Under a
// quota a request can take much of a short turn, so the start and the end of a load would distort it.
func (o *options) measureTurn(ctx context.Context, s system, callers []caller) (result, error) {
	var finished atomic.Int64
	var before, after reading
	measure := func(ctx context.Context) (err error) {
		if before, err = readAfter(ctx, o.Warmup, s, &finished); err != nil {
			return err
		}
		after, err = readAfter(ctx, o.Duration, s, &finished)
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(o.Warmup+o.Duration+stallTimeout, func() { cancel(errStalled) }).Stop()
	if err := underLoad(ctx, callers, measure, func(_ time.Duration, err error) error {
		finished.Add(1)
		return err
	}); err != nil {
		return result{}, err
	}
	return after.since(before)
}

// underLoad calls during while the callers repeat their operations, and then waits for their last ones.
// It passes the outcome of each operation to finished, whose error ends everything.
func underLoad(ctx context.Context, callers []caller, during func(context.Context) error, finished func(time.Duration, error) error) error {
	var over atomic.Bool
	return each(ctx, len(callers)+1, func(ctx context.Context, i int) (err error) {
		if i == len(callers) {
			defer over.Store(true)
			return during(ctx)
		}
		for err == nil && ctx.Err() == nil && !over.Load() {
			began := time.Now()
			err = callers[i].do(ctx)
			err = finished(time.Since(began), err)
		}
		return err
	})
}

// reading holds the running totals at one moment.
type reading struct {
	at         time.Time
	operations int64
	servers    []time.Duration // CPU time
	client     time.Duration
	machine    proc.Ticks
}

func readAfter(ctx context.Context, wait time.Duration, s system, operations *atomic.Int64) (r reading, err error) {
	if err := clock.Sleep(ctx, wait); err != nil {
		return r, err
	}
	r = reading{at: time.Now(), operations: operations.Load(), client: platform.CPUTime()}
	for _, pid := range s.pids() {
		cpu, err := proc.CPU([]int{pid})
		if err != nil {
			return r, err
		}
		r.servers = append(r.servers, cpu)
	}
	r.machine, err = proc.MachineTicks()
	return r, err
}

func (r reading) since(before reading) (result, error) {
	n := float64(r.operations - before.operations)
	if n == 0 {
		return result{}, errors.New("no request finished in a whole turn; raise -duration")
	}
	var all, busiest time.Duration
	for i := range r.servers {
		used := r.servers[i] - before.servers[i]
		all += used
		busiest = max(busiest, used)
	}
	return result{
		Operations: int(n), PerSecond: n / r.at.Sub(before.at).Seconds(),
		ServerCPU: micros(all) / n, ClientCPU: micros(r.client-before.client) / n,
		Figures: map[string]float64{busiestCPU: micros(busiest) / n, machineIdle: r.machine.IdleShareSince(before.machine)},
	}, nil
}
