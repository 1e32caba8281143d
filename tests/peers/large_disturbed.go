package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
)

const (
	otherClients = 16
	otherKeys    = 10_000
	kills        = 5
)

// amongClients is timed beside clients that get and put other keys without a pause. It also records
// the share of their earlier rate that they keep.
func amongClients(operation step, checks ...step) step {
	return func(t *turn, ctx context.Context) error {
		if err := t.options.preload(ctx, &contender{system: t.nodes, keys: otherKeys}, key); err != nil {
			return err
		}
		var done atomic.Int64
		var clients sync.WaitGroup
		var failed error
		running, stop := context.WithCancel(ctx)
		defer clients.Wait()
		defer stop()
		clients.Go(func() { failed = t.runOtherClients(running, &done) })

		rateDuring := func(run func() error) (float64, error) {
			before, began := done.Load(), time.Now()
			err := run()
			return float64(done.Load()-before) / time.Since(began).Seconds(), err
		}
		if err := clock.Sleep(ctx, t.options.Warmup); err != nil {
			return err
		}
		alone, err := rateDuring(func() error { return clock.Sleep(ctx, t.options.Duration) })
		if err != nil {
			return err
		}
		var beside float64
		err = timed(func(t *turn, ctx context.Context) (err error) {
			beside, err = rateDuring(func() error { return operation(t, ctx) })
			stop()
			if clients.Wait(); !errors.Is(failed, context.Canceled) {
				return errors.Join(err, fmt.Errorf("another client: %w", failed))
			}
			return errors.Join(err, require(alone > 0, "the other clients completed no request; raise -duration"))
		}, checks...)(t, ctx)
		if err == nil {
			t.record("of the other clients' rate", beside/alone)
		}
		return err
	}
}

// runOtherClients counts requests until one fails or ctx ends.
func (t *turn) runOtherClients(ctx context.Context, done *atomic.Int64) error {
	mix, err := workload.ParseMix("50/50")
	if err != nil {
		return err
	}
	keys, seed := workload.NewKeys(workload.Uniform, otherKeys), t.options.Seed
	return each(ctx, otherClients, func(ctx context.Context, i int) error {
		s, err := t.nodes.connect(ctx)
		if err != nil {
			return err
		}
		defer s.close()
		c := caller{store: s, ops: workload.NewGenerator(keys, mix, seed, i), values: workload.NewValues(seed, i), value: make([]byte, t.data.valueSize)}
		for {
			if err := c.do(ctx); err != nil {
				return err
			}
			done.Add(1)
		}
	})
}

// interrupted measures a restore during which kvctl and a node are killed in turns, after each seventh
// of the time of the uninterrupted row. One that always started over would take 1.7 times as long.
func interrupted(restore step, uninterrupted string) step {
	disturbed := func(t *turn, ctx context.Context) error {
		interval := t.took[uninterrupted] / (kills + 2)
		if interval == 0 {
			return fmt.Errorf("%s has failed", uninterrupted)
		}
		return t.runThroughKills(ctx, restore, interval)
	}
	return sequence(timed(sequence(disturbed, (*turn).replicated), (*turn).peakMemory, (*turn).export), relativeTo(uninterrupted))
}

// runThroughKills repeats a command until it succeeds. It may fail once for each kill.
func (t *turn) runThroughKills(ctx context.Context, command step, interval time.Duration) error {
	exited := make(chan error)
	start := func() context.CancelFunc {
		ctx, kill := context.WithCancel(ctx)
		go func() {
			defer kill()
			exited <- command(t, ctx)
		}()
		return kill
	}
	killed, failures, killCommand, due := 0, 0, start(), time.Tick(interval)
	for {
		select {
		case <-due:
			if killed++; killed == kills {
				due = nil
			}
			if killed%2 == 1 {
				killCommand()
			} else if err := t.nodes.crash((t.round + killed/2 + 1) % deployedNodes); err != nil {
				killCommand()
				return errors.Join(err, <-exited)
			}
		case err := <-exited:
			if err == nil {
				return expectCount("kills before the restore ended", killed, kills)
			}
			if failures++; failures > killed || ctx.Err() != nil {
				return err
			}
			note("%v: repeating after kill %d: %v", t, killed, err)
			killCommand = start()
		}
	}
}

func (t *turn) peakMemory(context.Context) error {
	for i, pid := range t.nodes.pids() {
		t.nodes.notePeak(nodeName(i), pid)
	}
	for _, name := range slices.Sorted(maps.Keys(t.nodes.peaks)) {
		t.record("MiB at most in "+name, float64(t.nodes.peaks[name]>>20))
	}
	return nil
}
