package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/workload"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// job is one measurement to make.
type job struct {
	shape shape
	rate  float64 // operations per second; 0 for a closed loop
	// count, if not nil, reads further running totals to report per operation.
	count func(context.Context) (map[string]float64, error)
	// measure, if not nil, replaces [options.measure].
	measure measurer
	// operation, if not nil, replaces the gets and puts of the mix.
	operation operation

	mix  workload.Mix
	keys *workload.Keys
	seed uint64
}

// operation is what a caller repeats.
type operation func(context.Context, caller) error

// measurer makes one measurement of a contender.
type measurer func(context.Context, *contender, job) (result, error)

// result is one measurement. Times are in microseconds.
type result struct {
	Operations int                `json:"operations"`
	ByCaller   []int              `json:"-"` // operations of each caller
	Unsent     uint64             `json:"unsent"`
	PerSecond  float64            `json:"ops_per_second"`
	P50        float64            `json:"p50_us"`
	P99        float64            `json:"p99_us"`
	P999       float64            `json:"p99_9_us"`
	ServerCPU  float64            `json:"server_cpu_us_per_operation"`
	ClientCPU  float64            `json:"client_cpu_us_per_operation"`
	Counts     map[string]float64 `json:"per_operation,omitempty"`
	Figures    map[string]float64 `json:"figures,omitempty"` // of measurements with their own loop
	Settled    bool               `json:"settled"`           // all servers were nearly idle beforehand
}

func key(i int) string { return fmt.Sprintf("bench/%08d", i) }

// measure connects, warms up and measures.
func (o *options) measure(ctx context.Context, c *contender, j job) (result, error) {
	stores, err := c.connectAll(ctx, j.shape.clients)
	defer closeAll(stores)
	if err != nil {
		return result{}, err
	}
	return o.measureWith(ctx, c.system, stores, j)
}

func closeAll(stores []store) {
	for _, s := range stores {
		s.close()
	}
}

// connectAll opens client objects, which the caller closes even after an error.
func (c *contender) connectAll(ctx context.Context, clients int) (stores []store, _ error) {
	s := c.system
	for range clients {
		client, err := s.connect(ctx)
		if err != nil {
			return stores, fmt.Errorf("connect: %w", err)
		}
		stores = append(stores, client)
	}
	// Clients connect to a server when they first need it. Reading a few keys per
	// server keeps that out of the measurement, however short the warm-up is.
	first, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := each(first, len(stores), func(ctx context.Context, i int) (err error) {
		for k := 0; k < min(8*len(s.pids()), c.keys) && err == nil; k++ {
			err = stores[i].get(ctx, key(k))
		}
		return err
	}); err != nil {
		return stores, fmt.Errorf("connect: %w", err)
	}
	return stores, nil
}

// callersOf spreads the callers of a job over the client objects.
func (o *options) callersOf(stores []store, j job) []caller {
	callers := make([]caller, j.shape.callers)
	for i := range callers {
		callers[i] = caller{
			stores[i%len(stores)], workload.NewGenerator(j.keys, j.mix, j.seed, i),
			workload.NewValues(j.seed, i), make([]byte, o.ValueSize), j.operation,
		}
	}
	return callers
}

// measureWith is measure for clients that are connected.
func (o *options) measureWith(ctx context.Context, s system, stores []store, j job) (result, error) {
	callers := o.callersOf(stores, j)
	if _, _, err := drive(ctx, callers, o.Warmup, j.rate); err != nil {
		return result{}, fmt.Errorf("warm up: %w", err)
	}

	var countsBefore, counts map[string]float64
	var errs [5]error
	var serverBefore, server time.Duration
	if j.count != nil {
		countsBefore, errs[0] = j.count(ctx)
	}
	serverBefore, errs[1] = proc.CPU(s.pids())
	clientBefore, start := clientTime(), time.Now()
	took, unsent, err := drive(ctx, callers, o.Duration, j.rate)
	elapsed, client := max(time.Since(start), o.Duration), clientTime()-clientBefore
	server, errs[2] = proc.CPU(s.pids())
	if j.count != nil {
		counts, errs[3] = j.count(ctx)
	}
	all := slices.Concat(took...)
	errs[4] = require(err != nil || len(all) > 0, "no operation was sent")
	if err = errors.Join(err, errors.Join(errs[:]...)); err != nil {
		return result{}, err
	}

	if slices.Contains(s.pids(), os.Getpid()) {
		client = 0 // It is already counted as the server's.
	}
	n := float64(len(all))
	for name := range counts {
		counts[name] = (counts[name] - countsBefore[name]) / n
	}
	byCaller := make([]int, len(took))
	for i := range took {
		byCaller[i] = len(took[i])
	}
	slices.Sort(all)
	return result{
		Operations: len(all), ByCaller: byCaller, Unsent: unsent, PerSecond: n / elapsed.Seconds(),
		P50: micros(all[len(all)/2]), P99: micros(all[len(all)*99/100]), P999: micros(all[len(all)*999/1000]),
		ServerCPU: micros(server-serverBefore) / n, ClientCPU: micros(client) / n, Counts: counts,
	}, nil
}

func micros(d time.Duration) float64 { return d.Seconds() * 1e6 }

type caller struct {
	store  store
	ops    *workload.Generator
	values workload.Values
	value  []byte

	operation operation // see job
}

func (c caller) do(ctx context.Context) (err error) {
	if c.operation != nil {
		return c.operation(ctx, c)
	}
	op, number := c.ops.Next()
	k := key(number)
	if op != workload.Put {
		err = c.store.get(ctx, k)
	}
	if op != workload.Get && err == nil {
		err = c.store.put(ctx, k, c.values.Fill(c.value))
	}
	return err
}

var errStalled = fmt.Errorf("no answer within %v", stallTimeout)

// drive runs the callers for a duration, waits for their last operations and
// returns the latencies by caller.
func drive(ctx context.Context, callers []caller, duration time.Duration, rate float64) (took [][]time.Duration, unsent uint64, err error) {
	// This is not a deadline, because some clients would send one with every call.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(duration+stallTimeout, func() { cancel(errStalled) }).Stop()

	start := time.Now()
	next := func(ctx context.Context) (time.Time, bool) {
		now := time.Now()
		return now, now.Sub(start) < duration && ctx.Err() == nil
	}
	var schedule *workload.Schedule
	if rate > 0 {
		schedule = workload.NewSchedule(start, duration, rate)
		next = schedule.Wait
	}
	took = make([][]time.Duration, len(callers))
	err = each(ctx, len(callers), func(ctx context.Context, i int) error {
		for from, ok := next(ctx); ok; from, ok = next(ctx) {
			if err := callers[i].do(ctx); err != nil {
				return err
			}
			took[i] = append(took[i], time.Since(from))
		}
		return nil
	})
	if schedule != nil {
		unsent = schedule.Unsent(time.Now())
	}
	return took, unsent, err
}

// each runs fn so many times side by side. The first error cancels the others.
func each(ctx context.Context, n int, fn func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if err := fn(ctx, i); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}
