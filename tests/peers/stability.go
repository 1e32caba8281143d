package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/harness"
)

// The conditions are hard on all nodes alike, so none of them is a reason to replace a leader.
const (
	saturated = "load"
	slowDisks = "disks"
	delayed   = "delay"
	busyLoops = "busy"
)

// stabilityBench counts the elections and failed calls of several builds that run at once.
type stabilityBench struct {
	options
	conditions               []string
	sync, roundTrip, timeout time.Duration
	logs                     string // the directory for the nodes' logs; empty without -v
}

func runStability(ctx context.Context, args []string) (err error) {
	var b stabilityBench
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers stability", flag.ExitOnError)
	b.register(shared, "put")
	b.Duration, b.Settle = 10*time.Minute, 2*time.Second
	for _, name := range []string{"bin", "ringfort", "duration"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	known := []string{saturated, slowDisks, delayed, busyLoops}
	listFlag(f, &b.conditions, "conditions", strings.Join(known, ","), "saturating load, slow disks, long round trips or four busy loops",
		func(name string) (string, error) {
			return name, require(slices.Contains(known, name), fmt.Sprintf("%q is not a condition", name))
		})
	f.IntVar(&b.Keys, "keys", 10000, "number of keys")
	f.DurationVar(&b.sync, "sync", 100*time.Millisecond, "time added to each sync in the condition disks")
	f.DurationVar(&b.roundTrip, "delay", 50*time.Millisecond, "round-trip time in the condition delay, which needs root")
	f.DurationVar(&b.timeout, "deadline", 10*time.Second, "deadline of each call")
	verbose := f.Bool("v", false, "keep the nodes' logs")
	parse(f, args, func() error {
		return errors.Join(b.check(), require(min(b.sync, b.roundTrip, b.timeout) > 0, "-sync, -delay and -deadline must be positive"))
	})
	if len(b.Variants) == 0 {
		release := harness.Releases[len(harness.Releases)-1]
		dir, err := release.Programs()
		if err != nil {
			return err
		}
		b.Variants = []variant{{Name: release.Version, Binary: filepath.Join(dir, "kvnode")}, {Name: "Ringfort"}}
	}
	if os.Getenv(delayedVariable) != "" { // The parent process runs the others.
		b.conditions = []string{delayed}
	}
	for _, condition := range b.conditions {
		if ctx.Err() == nil {
			err = errors.Join(err, b.run(ctx, condition, *verbose))
		}
	}
	return err
}

func (b *stabilityBench) run(ctx context.Context, condition string, verbose bool) error {
	var fleet []*contender
	for _, v := range b.Variants {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return err
		}
		start := v.withInjection(condition == slowDisks).starter(3)
		fleet = append(fleet, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: start})
	}
	o := b.options
	if condition == delayed {
		o.Delay = b.roundTrip
	}
	return o.withFleet(ctx, fleet, func() (err error) {
		if verbose {
			if b.logs, err = os.MkdirTemp("", "peers-logs-"); err != nil {
				return err
			}
			defer note("The nodes' logs are in %s.", b.logs)
		}
		return b.table(ctx, fleet, condition)
	})
}

func (b *stabilityBench) table(ctx context.Context, fleet []*contender, condition string) error {
	var loops servers
	defer loops.stop()
	for condition == busyLoops && len(loops) < 4 {
		// Linux may share the processors by session, and each node has its own.
		if err := loops.start("setsid", "sh", "-c", "while :; do :; done"); err != nil {
			return err
		}
	}
	rows := make([][]string, len(fleet))
	err := each(ctx, len(fleet), func(ctx context.Context, i int) (err error) {
		if rows[i], err = b.endure(ctx, fleet[i], condition); err != nil {
			return fmt.Errorf("%s, %s: %w", fleet[i].name, condition, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Printf("\nThe condition %s for %v, with all builds running at once:\n\n", condition, b.Duration)
	printHeader("build", "elections", "transfers", "new terms", "marked slow", "failed calls", "successful calls", "p99", "longest call")
	for _, cells := range rows {
		printCells(cells...)
	}
	return nil
}

// endure puts one cluster under load, and returns its row.
func (b *stabilityBench) endure(ctx context.Context, c *contender, condition string) ([]string, error) {
	if c.err != nil {
		return nil, c.err
	}
	r := c.system.(*ringfort)
	if err := keepLogs(b.logs, c.name+"-"+condition, r.logFiles()); err != nil {
		return nil, err
	}
	before, err := r.unrest()
	if err != nil {
		return nil, err
	}
	if condition == slowDisks {
		if err := r.inject(ctx, func(int) faults.Set { return slowSyncs(b.sync) }); err != nil {
			return nil, err
		}
	}
	markedSlow := r.watchSlowMarks(ctx)
	calls, err := b.kvctlBench(ctx, c, condition)
	marked := markedSlow()
	if err != nil {
		return nil, err
	}
	after, err := r.unrest()
	return slices.Concat([]string{c.name}, after.cellsSince(before), []string{marked}, calls.cells()), err
}
