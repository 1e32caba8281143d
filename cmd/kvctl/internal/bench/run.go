package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/workload"
)

// Run preloads, warms up, measures and reports. If ctx ends before the
// measurement does, the report covers the time until then and the context's
// cause is returned beside it; before that there is no report.
func Run(ctx context.Context, cfg Config, kvs []KV, probe Probe, note func(string)) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	arcs, err := probe.Shards(ctx)
	if err != nil {
		if refusal, ok := errors.AsType[*kverr.Error](err); ok && refusal.Kind == kverr.Denied {
			err = refusal // every node says the same
		}
		note(fmt.Sprintf("cannot report the nodes' figures or gaps per shard: %v", err))
	}
	mix, _ := cfg.mix() // Validate has checked it.
	r := &run{
		cfg: cfg, kvs: kvs, keys: newKeySpace(cfg.Prefix, arcs),
		mix: mix, choice: workload.NewKeys(mix.Distribution, cfg.Keys), measuring: make(chan struct{}),
	}
	if mix.NeedsKeys() && cfg.Preload {
		note(fmt.Sprintf("writing %d keys", cfg.Keys))
		if err := r.preload(ctx); err != nil {
			return nil, err
		}
	}
	r.gaps = newGaps(r.keys.shards)
	for range stripes {
		r.recorders = append(r.recorders, newRecorder())
	}
	return r.measure(ctx, probe, note)
}

type run struct {
	cfg       Config
	kvs       []KV
	keys      *keySpace
	mix       workload.Mix
	choice    *workload.Keys
	gaps      *gaps
	recorders []*recorder

	// began is set when the warm-up is over; until then nothing is recorded.
	began atomic.Pointer[time.Time]
	over  atomic.Bool

	// At a fixed rate the measurement has its own schedule, so that it does not
	// inherit a backlog from the warm-up. It is set before measuring is closed.
	warmup, schedule *workload.Schedule
	measuring        chan struct{}
}

// preload writes every key once.
func (r *run) preload(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var clients sync.WaitGroup
	for i := range r.cfg.Clients {
		clients.Go(func() {
			// These streams follow those of the measurement, so that no value repeats.
			values, value := workload.NewValues(r.cfg.Seed, r.cfg.Clients+i), make([]byte, r.cfg.ValueSize)
			for ctx.Err() == nil {
				k := int(next.Add(1)) - 1
				if k >= r.cfg.Keys {
					return
				}
				if err := r.kv(i).Put(ctx, r.keys.key(k), values.Fill(value)); err != nil {
					stop(fmt.Errorf("preload: %w", err))
				}
			}
		})
	}
	clients.Wait()
	return context.Cause(ctx)
}

func (r *run) kv(client int) KV { return r.kvs[client%len(r.kvs)] }

func (r *run) measure(ctx context.Context, probe Probe, note func(string)) (*Report, error) {
	if r.cfg.Rate > 0 {
		r.warmup = workload.NewSchedule(time.Now(), r.cfg.Warmup, r.cfg.Rate)
	}
	var clients sync.WaitGroup
	for i := range r.cfg.Clients {
		clients.Go(func() { r.client(ctx, i) })
	}
	_ = clock.Sleep(ctx, r.cfg.Warmup)
	if ctx.Err() != nil {
		clients.Wait()
		return nil, context.Cause(ctx)
	}
	before := snapshot(ctx, probe)
	began := time.Now()
	r.began.Store(&began)
	if r.cfg.Rate > 0 {
		r.schedule = workload.NewSchedule(began, r.cfg.Duration, r.cfg.Rate)
	}
	close(r.measuring)
	note(fmt.Sprintf("measuring for %v", r.cfg.Duration))
	_ = clock.Sleep(ctx, r.cfg.Duration)
	measured := time.Since(began)
	r.over.Store(true)
	// The counters end with the measurement, while the clients finish what they
	// have under way, each within the timeout of its KV.
	after := snapshot(context.WithoutCancel(ctx), probe)
	clients.Wait()
	report := r.report(measured)
	if r.schedule != nil {
		report.Unsent = r.schedule.Unsent(began.Add(measured))
	}
	report.addCounters(before, after)
	if r.cfg.Leases {
		report.Leases = leasesBetween(before.client, after.client)
	}
	return report, context.Cause(ctx)
}

// client does one operation after the other until the measurement is over.
func (r *run) client(ctx context.Context, i int) {
	choose, record, kv := workload.NewGenerator(r.choice, r.mix, r.cfg.Seed, i), r.recorders[i%stripes], r.kv(i)
	values, value := workload.NewValues(r.cfg.Seed, i), make([]byte, r.cfg.ValueSize)
	for {
		op, number := choose.Next()
		key := r.keys.key(number)
		bucket := r.keys.bucketOf(key)
		if op != workload.Get {
			values.Fill(value)
		}
		from, ok := r.await(ctx)
		if !ok {
			return
		}
		r.gaps.asked(bucket)
		var err error
		if op != workload.Put {
			_, err = kv.Get(ctx, key)
		}
		if op != workload.Get && err == nil {
			err = kv.Put(ctx, key, value)
		}
		now := time.Now()
		// At a fixed rate an operation counts even if it ends after the measurement:
		// leaving it out would hide the slowest ones.
		if r.over.Load() && r.cfg.Rate == 0 || ctx.Err() != nil {
			return
		}
		r.settle(record, bucket, op, from, now, err)
		if err != nil && r.cfg.Rate == 0 {
			// A cluster that refuses at once must not be asked a million times.
			_ = clock.Sleep(ctx, failurePause)
		}
	}
}

// await waits until a client may send and returns the time from which latency
// counts. It returns false when the run is over.
func (r *run) await(ctx context.Context) (from time.Time, ok bool) {
	if r.cfg.Rate == 0 {
		return time.Now(), ctx.Err() == nil && !r.over.Load()
	}
	if r.began.Load() == nil {
		if due, ok := r.warmup.Wait(ctx); ok {
			return due, true
		}
	}
	select {
	case <-r.measuring:
		return r.schedule.Wait(ctx)
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// settle records an operation's outcome. Of one begun in the warm-up only the
// success counts, as proof that the shard served.
func (r *run) settle(record *recorder, bucket uint16, op workload.Op, from, now time.Time, err error) {
	began := r.began.Load()
	if began == nil {
		return
	}
	if err == nil {
		r.gaps.success(bucket, min(now.Sub(*began), r.cfg.Duration))
	}
	switch {
	case from.Before(*began):
	case err == nil:
		record.success(op, now.Sub(from))
	default:
		record.failure(err)
	}
}

const failurePause = time.Millisecond
