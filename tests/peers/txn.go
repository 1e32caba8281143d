package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/workload"
)

// txnParts are in the order in which they run. The builds are compared first, while their
// clusters have the same history.
var txnParts = []string{"single", "commit", "contention"}

// txnBench measures cross-shard transactions, and what they cost operations that do not use them.
type txnBench struct {
	options
	Parts []string `json:"parts"`

	shapes []shape
	builds []*contender // of Ringfort; the last runs the transactions
	etcd   *contender   // nil if no part needs it
	rows   []row        // of all tables
}

func runTxn(ctx context.Context, args []string) error {
	b := &txnBench{}
	f := flag.NewFlagSet("peers txn", flag.ExitOnError)
	b.register(f, "get,put")
	b.Rounds, b.Duration, b.Settle = 5, 5*time.Second, 20*time.Second
	f.VisitAll(func(shared *flag.Flag) { shared.DefValue = shared.Value.String() }) // for -h
	f.Lookup("loads").Usage += "; for the part single"
	f.IntVar(&b.Keys, "keys", 100_000, "number of keys, which are also the accounts")
	f.IntVar(&b.firstPort, "first-port", 0, "`port` where the search for free ports starts; gossip starts 100 below")
	listFlag(f, &b.shapes, "shapes", "256/64", "callers/client-objects of the part single", parseShape)
	listFlag(f, &b.Parts, "parts", "single,commit,contention", "what to measure", func(text string) (string, error) {
		return text, require(slices.Contains(txnParts, text), fmt.Sprintf("%q is not single, commit or contention", text))
	})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Keys >= 100, "-keys must be at least 100"),
			require(b.ValueSize >= balanceBytes, fmt.Sprintf("-value-size must be at least %d", balanceBytes)),
			require(b.firstPort == 0 || b.firstPort > 100 && b.firstPort < 1<<16, "-first-port must be from 101 to 65535"),
			require(!slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Keys != 0 }), "-ringfort cannot have keys=N"),
			require(!slices.Contains(b.Parts, "commit") || !slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Shards == 1 }),
				"the part commit needs more than one shard"))
	})
	fleet, err := b.chooseFleet()
	if err := errors.Join(err, writeJSON(b.JSON, b, b.rows)); err != nil {
		return err
	}
	return b.withFleet(ctx, fleet, func() error {
		err := b.run(ctx, fleet)
		printUnsettled(b.rows)
		return errors.Join(err, writeJSON(b.JSON, b, b.rows), failures(b.rows))
	})
}

func (b *txnBench) chooseFleet() ([]*contender, error) {
	variants := b.variants()
	if !slices.Contains(b.Parts, "single") {
		variants = variants[len(variants)-1:]
	}
	for _, v := range variants {
		v.Shards = cmp.Or(v.Shards, 6) // This turns splits off, which would make the builds differ.
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return nil, err
		}
		version += fmt.Sprintf(", 3 nodes, %d shards", v.Shards)
		b.builds = append(b.builds, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: v.starter(3)})
	}
	if slices.Equal(b.Parts, []string{"single"}) {
		return b.builds, nil
	}
	binary, version, err := find(b.Bin, "etcd")
	b.etcd = &contender{name: "etcd", version: versionNumber.FindString(version) + ", 3 members", binary: binary, keys: b.Keys, start: startEtcd}
	return append(slices.Clone(b.builds), b.etcd), err
}

func (b *txnBench) run(ctx context.Context, fleet []*contender) error {
	for _, c := range fleet {
		if c.err != nil {
			return fmt.Errorf("%s: %w", c.name, c.err)
		}
	}
	b.printConditions(fleet)
	tables := map[string]func(context.Context) error{"single": b.singleTable, "commit": b.commitTable, "contention": b.contentionTable}
	for _, part := range txnParts {
		if slices.Contains(b.Parts, part) {
			if err := tables[part](ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// subject is the cluster that runs the transactions.
func (b *txnBench) subject() *contender { return b.builds[len(b.builds)-1] }

// as returns a contender that uses the same cluster under another name.
func (c contender) as(name string) *contender {
	c.name = name
	return &c
}

func (b *txnBench) singleTable(ctx context.Context) error {
	fmt.Print("\nServers' CPU time per single-key operation, with all builds under load at once:\n\n")
	printHeader("load", "system", "CPU", "ratio to "+b.builds[0].name, "ratio to the row above")
	for _, l := range b.Loads {
		for _, s := range b.shapes {
			rows, err := b.atOnce(ctx, b.builds, l, job{shape: s})
			if err != nil {
				return err
			}
			printCosts(rows, l.name+" at "+s.String(), "µs/op", serverCPU)
			b.rows = append(b.rows, rows...)
		}
	}
	return nil
}

// atOnce is like inTurns, but measures the contenders of a round at the same time. Only the
// servers' CPU time per operation is meaningful then.
func (o *options) atOnce(ctx context.Context, fleet []*contender, l load, j job) ([]row, error) {
	l.mix.Distribution = cmp.Or(o.Distribution, l.mix.Distribution)
	rows := make([]row, len(fleet))
	for i, c := range fleet {
		rows[i] = row{System: c.name, Version: c.version, Keys: c.keys, Load: l.name, Distribution: l.mix.Distribution, Shape: j.shape.String()}
	}
	for range o.Rounds {
		o.draws++
		j.mix, j.keys, j.seed = l.mix, workload.NewKeys(l.mix.Distribution, o.Keys), o.Seed+o.draws<<32
		settled := settle(ctx, fleet, 200*time.Millisecond, o.Settle/40)
		if err := each(ctx, len(fleet), func(ctx context.Context, i int) error {
			r, err := o.measure(ctx, fleet[i], j)
			if err != nil {
				return fmt.Errorf("%s, %s at %s: %w", fleet[i].name, l.name, j.shape, err)
			}
			r.Settled = settled
			rows[i].Rounds = append(rows[i].Rounds, r)
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// twoKeys draws pairs of keys until one is acceptable.
func (c caller) twoKeys(acceptable func(x, y string) bool) (x, y string) {
	for {
		_, i := c.ops.Next()
		_, j := c.ops.Next()
		if x, y = key(i), key(j); acceptable(x, y) {
			return x, y
		}
	}
}
