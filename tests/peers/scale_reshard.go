package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
)

// reshardAll changes the number of shards of the variants that ask for it, one cluster at a time.
func (b *scaleBench) reshardAll(ctx context.Context, fleet []*contender) error {
	for _, c := range fleet {
		if c.reshard == 0 {
			continue
		}
		if err := b.reshard(ctx, c); err != nil {
			return fmt.Errorf("reshard %s: %w", c.name, err)
		}
	}
	return nil
}

// reshard adds a row for its load. Failed transfers fail that row, but do not end the run.
func (b *scaleBench) reshard(ctx context.Context, c *contender) error {
	s := b.shapeOf(c, 0)
	stores, err := c.connectAll(ctx, s.clients)
	defer closeAll(stores)
	if err != nil {
		return err
	}
	totalBefore, err := totals(ctx, []*contender{c})
	if err != nil {
		return err
	}
	l := ownKeys("reshard")
	callers := b.callersOf(stores, job{shape: s, operation: transferBetweenAccounts,
		mix: l.mix, keys: workload.NewKeys(l.mix.Distribution, c.keys), seed: b.Seed})
	var seen outcomes
	if err := underLoad(ctx, callers, func(ctx context.Context) error { return b.runReshard(ctx, c) }, seen.add); err != nil {
		return err
	}
	totalAfter, err := totals(ctx, []*contender{c})
	if err != nil {
		return err
	}
	summary, err := awaitRest(ctx, c, min(b.Rest, formedRest))
	if err != nil {
		return err
	}
	c.version += "; resharded to " + summary
	fmt.Printf("Of %d transfers at %v, %d failed, and the longest took %v.\nIt now has %s.\n\n",
		seen.all, s, seen.failed, seen.longest.Round(time.Millisecond), summary)
	r := row{System: c.name, Version: c.version, Keys: c.keys, Load: l.name, Shape: s.String(), Rounds: []result{{Operations: seen.all}}}
	if err := errors.Join(seen.err(), require(totalBefore[0] == totalAfter[0], "the total of the accounts has changed")); err != nil {
		r.Error = err.Error()
	}
	b.rows = append(b.rows, r)
	return nil
}

// runReshard runs the command once the load has warmed up.
func (b *scaleBench) runReshard(ctx context.Context, c *contender) error {
	ctx, cancel := context.WithTimeout(ctx, restTimeout)
	defer cancel()
	command := []string{"cluster", "reshard", strconv.Itoa(c.reshard)}
	text := "kvctl " + strings.Join(command, " ")
	if err := clock.Sleep(ctx, b.Warmup); err != nil {
		return err
	}
	began := time.Now()
	cmd := c.kvctl(ctx, append(command, "--wait")...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s --wait: %w", text, err)
	}
	fmt.Printf("On %s, %s --wait took %v.\n", c.name, text, time.Since(began).Round(100*time.Millisecond))
	return nil
}

// outcomes counts the requests of a load that goes on after failures.
type outcomes struct {
	mu          sync.Mutex
	all, failed int
	longest     time.Duration
	first       error
}

func (o *outcomes) add(took time.Duration, err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all++
	o.longest = max(o.longest, took)
	if err != nil {
		o.failed++
		o.first = cmp.Or(o.first, err)
	}
	return nil
}

func (o *outcomes) err() error {
	if o.failed == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d requests failed, the first with: %w", o.failed, o.all, o.first)
}

// kvctl returns a command for the contender's first cluster, with the kvctl of its own build.
func (c *contender) kvctl(ctx context.Context, args ...string) *exec.Cmd {
	r := c.system.(*clusters).ringforts()[0]
	var endpoints []string
	for _, n := range r.nodes {
		endpoints = append(endpoints, n.Address)
	}
	return kvctlCommand(ctx, kvctlBeside(c.binary), r.cluster.Dir(), endpoints, args...)
}
