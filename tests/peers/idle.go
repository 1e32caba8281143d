package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// idleCPU names the CPU time of one node, in milliseconds per second.
const idleCPU = "idle_cpu_ms_per_s"

func runIdle(ctx context.Context, args []string) error {
	var o options
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers idle", flag.ExitOnError)
	o.register(shared, "put")
	o.Rounds, o.Duration, o.Warmup = 5, 10*time.Second, 15*time.Second
	for _, name := range []string{"bin", "json", "ringfort", "tls", "rounds", "duration"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.IntVar(&o.Keys, "keys", 1000, "number of keys")
	f.DurationVar(&o.Warmup, "warmup", o.Warmup, "unmeasured time before the first round")
	parse(f, args, o.check)

	var fleet []*contender
	for _, v := range o.variants() {
		binary, version, err := v.find(o.Bin)
		if err != nil {
			return err
		}
		fleet = append(fleet, &contender{name: v.Name, version: version, binary: binary, keys: cmp.Or(v.Keys, o.Keys), start: v.starter(3)})
	}
	return o.withFleet(ctx, fleet, func() error {
		rows := make([]row, len(fleet))
		err := each(ctx, len(fleet), func(ctx context.Context, i int) (err error) {
			rows[i], err = o.measureIdle(ctx, fleet[i])
			return err
		})
		if err != nil {
			return err
		}
		o.printConditions(fleet)
		fmt.Print("\nCPU time of one node, with all builds running at once:\n\n")
		printHeader("load", "system", "CPU", "ratio to "+fleet[0].name, "ratio to the row above")
		printCosts(rows, "idle", "ms/s", named(idleCPU))
		return writeJSON(o.JSON, o, rows)
	})
}

func (o *options) measureIdle(ctx context.Context, c *contender) (row, error) {
	r := row{System: c.name, Version: c.version, Keys: c.keys, Load: "idle"}
	if c.err != nil {
		return r, fmt.Errorf("%s: %w", c.name, c.err)
	}
	if err := clock.Sleep(ctx, o.Warmup); err != nil {
		return r, err
	}
	pids := c.system.pids()
	for range o.Rounds {
		began := time.Now()
		before, errBefore := proc.CPU(pids)
		interrupted := clock.Sleep(ctx, o.Duration)
		after, errAfter := proc.CPU(pids)
		if err := errors.Join(errBefore, interrupted, errAfter); err != nil {
			return r, fmt.Errorf("%s: %w", c.name, err)
		}
		cores := (after - before).Seconds() / time.Since(began).Seconds() / float64(len(pids))
		r.Rounds = append(r.Rounds, result{Settled: true, Figures: map[string]float64{idleCPU: 1000 * cores}})
	}
	return r, nil
}
