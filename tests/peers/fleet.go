package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// store is one client object. A get of a missing key is an error.
type store interface {
	put(ctx context.Context, key string, value []byte) error
	get(ctx context.Context, key string) error
	putMany(ctx context.Context, keys []string, values [][]byte) error
	close()
}

// system is a running cluster.
type system interface {
	connect(ctx context.Context) (store, error)
	pids() []int // of its servers
	stop()
}

// setup is what a system is started with.
type setup struct {
	dir, binary     string
	keys, valueSize int
	tls             *tlsFiles // nil without TLS
	firstPort       int       // where the search for free ports starts; 0 leaves it to the system
}

// contender is a system under a name.
type contender struct {
	name, version, binary string
	keys                  int
	floor                 bool
	reshard               int // see variant
	start                 func(context.Context, setup) (system, error)

	system system
	err    error // why it could not be started or preloaded
}

// withFleet starts and preloads the contenders, calls run, and removes everything again.
// With -delay, a copy of this program does that.
func (o *options) withFleet(ctx context.Context, fleet []*contender, run func() error) error {
	if o.Delay > 0 {
		if os.Getenv(delayedVariable) == "" {
			return o.rerunDelayed(ctx)
		}
		if err := o.measureRoundTrip(); err != nil {
			return fmt.Errorf("measure the round trip: %w", err)
		}
	}
	dir, err := os.MkdirTemp("", "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var files *tlsFiles
	if o.TLS {
		if files, err = newTLSFiles(dir); err != nil {
			return err
		}
	}
	for i, c := range fleet {
		began := time.Now()
		note("%s: starting and writing %d keys", c.name, c.keys)
		c.system, c.err = c.start(ctx, setup{fmt.Sprintf("%s/%d", dir, i), c.binary, c.keys, o.ValueSize, files, o.firstPort})
		if c.err == nil {
			defer c.system.stop()
			c.err = o.preload(ctx, c, key)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if c.err != nil {
			note("%s failed: %v", c.name, c.err)
			continue
		}
		note("%s: ready after %v", c.name, time.Since(began).Round(time.Second))
	}
	if !settle(ctx, fleet, time.Second, o.Settle) {
		note("the servers are still busy; measuring anyway")
	}
	return run()
}

// preload writes every key once, in batches.
func (o *options) preload(ctx context.Context, c *contender, name func(int) string) error {
	const writers = 16
	batch := max(1, min(128, (512<<10)/(o.ValueSize+1))) // within etcd's limits on a transaction
	s, err := c.system.connect(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	var next atomic.Int64
	return each(ctx, writers, func(ctx context.Context, w int) (err error) {
		random := workload.NewValues(o.Seed, w)
		for err == nil && ctx.Err() == nil {
			end := int(next.Add(int64(batch)))
			var keys []string
			var values [][]byte
			for i := end - batch; i < min(end, c.keys); i++ {
				keys, values = append(keys, name(i)), append(values, random.Fill(make([]byte, o.ValueSize)))
			}
			if len(keys) == 0 {
				break
			}
			err = putBatch(ctx, s, keys, values)
		}
		return err
	})
}

// putBatch retries, because an election during a load should not cost the whole run.
func putBatch(ctx context.Context, s store, keys []string, values [][]byte) (err error) {
	const attempts = 3
	for range attempts {
		once, cancel := context.WithTimeout(ctx, stallTimeout)
		err = s.putMany(once, keys, values)
		if cancel(); err == nil {
			break
		}
	}
	return err
}

// settle waits until all servers have been nearly idle for one window, so that
// no system pays for the compactions of another. It gives up after limit.
func settle(ctx context.Context, fleet []*contender, window, limit time.Duration) bool {
	const idleCores = 0.05 // of one server
	used := func() (times []time.Duration) {
		for _, c := range fleet {
			var cpu time.Duration
			if c.err == nil {
				cpu, _ = proc.CPU(c.system.pids()) // Its measurement reports a dead server.
				cpu /= time.Duration(len(c.system.pids()))
			}
			times = append(times, cpu)
		}
		return times
	}
	idle := func(before, after time.Duration) bool { return (after - before).Seconds() < idleCores*window.Seconds() }
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); {
		before := used()
		if clock.Sleep(ctx, window) != nil || slices.EqualFunc(before, used(), idle) {
			return true
		}
	}
	return false
}

// row is what one contender did in all rounds of one load and shape.
type row struct {
	System       string                `json:"system"`
	Version      string                `json:"version,omitempty"`
	Floor        bool                  `json:"floor,omitempty"`
	Keys         int                   `json:"keys"`
	Load         string                `json:"load"`
	Distribution workload.Distribution `json:"distribution"`
	Shape        string                `json:"shape"`
	Rate         float64               `json:"rate,omitempty"`
	Rounds       []result              `json:"rounds"`
	Error        string                `json:"error,omitempty"`
}

// inTurns measures each contender once per round, in rotating order. The rows
// are in the order of the fleet. A contender that fails skips its other rounds.
func (o *options) inTurns(ctx context.Context, fleet []*contender, l load, jobOf func(i int) job) ([]row, error) {
	l.mix.Distribution = cmp.Or(o.Distribution, l.mix.Distribution)
	rows := make([]row, len(fleet))
	for round := range o.Rounds {
		// A repeated sequence of keys would find them in the caches.
		o.draws++
		for turn := range fleet {
			i := (turn + round) % len(fleet)
			c, r, j := fleet[i], &rows[i], jobOf(i)
			if round == 0 {
				*r = row{System: c.name, Version: c.version, Floor: c.floor, Keys: c.keys,
					Load: l.name, Distribution: l.mix.Distribution, Shape: j.shape.String(), Rate: j.rate}
			}
			if c.err != nil {
				r.Error = "not started: " + c.err.Error()
			}
			if r.Error != "" {
				continue
			}
			j.mix, j.keys, j.seed = l.mix, workload.NewKeys(l.mix.Distribution, c.keys), o.Seed+o.draws<<32
			settled := settle(ctx, fleet, min(200*time.Millisecond, o.Duration/8), o.Settle/40)
			if j.measure == nil {
				j.measure = o.measure
			}
			result, err := j.measure(ctx, c, j)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			if err != nil {
				r.Error = err.Error()
				continue
			}
			result.Settled = settled
			r.Rounds = append(r.Rounds, result)
		}
	}
	return rows, nil
}

// failures is the error with which a run ends if some of its rows failed.
func failures(rows []row) (err error) {
	for _, r := range rows {
		if r.Error != "" {
			err = errors.Join(err, fmt.Errorf("%s, %s at %s: %s", r.System, r.Load, r.Shape, r.Error))
		}
	}
	return err
}
