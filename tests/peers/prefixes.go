package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
)

// prefixParts are in the order in which they run. Listings come first, while no put has left
// compaction work behind.
var prefixParts = []string{"list", "page", "watches", "fanout"}

// prefixBench measures listings and watches beside etcd.
type prefixBench struct {
	options
	Parts    []string `json:"parts"`
	Watches  int      `json:"watches"`
	Watchers int      `json:"watchers"`

	fleet []*contender // etcd, then the variants of Ringfort
	rows  []row        // of all tables
}

func runPrefixes(ctx context.Context, args []string) error {
	b := &prefixBench{}
	f := flag.NewFlagSet("peers prefixes", flag.ExitOnError)
	b.register(f, "put")
	f.Lookup("loads").Usage += "; for the part watches"
	f.IntVar(&b.Keys, "keys", 1_000_000, "number of keys, a multiple of 100")
	f.IntVar(&b.Watches, "watches", 10_000, "watches on other prefixes in the part watches")
	f.IntVar(&b.Watchers, "watchers", 1000, "watchers of one key in the part fanout")
	listFlag(f, &b.Parts, "parts", "list,page,watches,fanout", "what to measure", func(text string) (string, error) {
		return text, require(slices.Contains(prefixParts, text), fmt.Sprintf("%q is not list, page, watches or fanout", text))
	})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Keys%pageKeys == 0, "-keys must be a multiple of 100"),
			require(b.Watches > 0 && b.Watchers > 0, "-watches and -watchers must be positive"),
			require(b.ValueSize >= changeIDBytes, fmt.Sprintf("-value-size must be at least %d", changeIDBytes)),
			require(!slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Keys != 0 }), "-ringfort cannot have keys=N"))
	})
	if err := errors.Join(b.chooseFleet(), writeJSON(b.JSON, b, b.rows)); err != nil {
		return err
	}
	return b.withFleet(ctx, b.fleet, func() error {
		err := b.run(ctx)
		printUnsettled(b.rows)
		return errors.Join(err, writeJSON(b.JSON, b, b.rows), failures(b.rows))
	})
}

func (b *prefixBench) chooseFleet() error {
	binary, version, err := find(b.Bin, "etcd")
	if err != nil {
		return err
	}
	b.fleet = []*contender{{name: "etcd", version: versionNumber.FindString(version), binary: binary, keys: b.Keys, start: startEtcd}}
	if len(b.Variants) == 0 {
		b.Variants = []variant{{Name: "6 shards", Shards: 6}, {Name: "96 shards", Shards: 96}}
	}
	for _, v := range b.Variants {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return err
		}
		b.fleet = append(b.fleet, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: v.starter(3)})
	}
	return nil
}

func (b *prefixBench) run(ctx context.Context) error {
	b.printConditions(b.fleet)
	tables := map[string]func(context.Context) error{
		"list": b.listTable, "page": b.pageTable, "watches": b.watchesTable, "fanout": b.fanoutTable,
	}
	for _, part := range prefixParts {
		if slices.Contains(b.Parts, part) {
			if err := tables[part](ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// printRatesHeader starts a table whose rows come from compareRates.
func (b *prefixBench) printRatesHeader(shape, unit string) {
	printHeader(shape, "system", unit+"/s", "p50", "p99", "servers' CPU", "client CPU", "times etcd", "times "+b.fleet[1].name)
}

// compareRates runs one job on every system.
func (b *prefixBench) compareRates(ctx context.Context, name string, j job) error {
	rows, err := b.inTurns(ctx, b.fleet, ownKeys(name), func(int) job { return j })
	for _, r := range rows {
		r.printAs([]string{name, r.System}, fmt.Sprintf("%.0f", r.median(perSecond)), b.latency(r, p50), b.latency(r, p99),
			fmt.Sprintf("%.0f µs", r.median(serverCPU)), fmt.Sprintf("%.0f µs", r.median(clientCPU)),
			spread(perRound(r, rows[0], perSecond, quotient)), spread(perRound(r, rows[1], perSecond, quotient)))
	}
	b.rows = append(b.rows, rows...)
	return err
}

// comparePairs runs two jobs on every system, and passes each system's two rows to print.
func (b *prefixBench) comparePairs(ctx context.Context, l load, base, other job, print func(base, other row)) error {
	var fleet []*contender
	for _, c := range b.fleet {
		fleet = append(fleet, c, c)
	}
	rows, err := b.inTurns(ctx, fleet, l, func(i int) job { return []job{base, other}[i%2] })
	for pair := range slices.Chunk(rows, 2) {
		if pair[1].Error == "" {
			pair[1].Error = pair[0].Error
		}
		print(pair[0], pair[1])
	}
	b.rows = append(b.rows, rows...)
	return err
}
