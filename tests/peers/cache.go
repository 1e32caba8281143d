package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
	"github.com/ringfort/ringfort/raftstore/lease"
)

// leasedPrefix begins the keys that clients cache. The preloaded keys are outside it.
const leasedPrefix = "leased/"

// cacheParts are in the order in which they run. Killing nodes unbalances the leaders, so it comes last.
var cacheParts = []string{"hit", "values", "mix", "origin", "silent", "others"}

// cacheBench measures what cache leases gain and what they cost.
type cacheBench struct {
	options
	Parts      []string `json:"parts"`
	Clients    int      `json:"clients"`
	Callers    []int    `json:"callers_per_client"`
	WriteEvery []int    `json:"write_every"`

	plain, leased *contender   // two Ringfort clusters; plain never sees a lease
	fleet         []*contender // plain, leased and, if it is installed, Redis
	names         []string     // of the keys under leasedPrefix, by number
	leasesEnd     time.Time    // when the last measurement's leases have expired at the latest
	rows          []row        // of all tables
}

func runCache(ctx context.Context, args []string) error {
	b := &cacheBench{}
	f := flag.NewFlagSet("peers cache", flag.ExitOnError)
	b.register(f, "put,get")
	b.Duration, b.Settle = 2*time.Second, 40*time.Second
	f.Lookup("duration").DefValue, f.Lookup("settle").DefValue = b.Duration.String(), b.Settle.String()
	f.Lookup("loads").Usage += "; for the part others"
	f.IntVar(&b.Keys, "keys", 10_000, "number of keys inside the leased prefix, and again outside it")
	f.IntVar(&b.Clients, "clients", 16, "number of client objects")
	f.IntVar(&b.firstPort, "first-port", 0, "`port` where the search for free ports starts; gossip starts 100 below")
	listFlag(f, &b.Callers, "callers", "1,4", "callers per client object; the part others uses the largest", parseCount)
	listFlag(f, &b.WriteEvery, "write-every", "1000,20,2", "operations per write in the part mix", parseCount)
	listFlag(f, &b.Parts, "parts", "hit,values,mix,origin,silent,others", "what to measure", func(text string) (string, error) {
		return text, require(slices.Contains(cacheParts, text), fmt.Sprintf("%q is not hit, values, mix, origin, silent or others", text))
	})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Clients > 0, "-clients must be positive"),
			require(b.ValueSize >= versionDigits, fmt.Sprintf("-value-size must be at least %d", versionDigits)),
			require(b.firstPort == 0 || b.firstPort > 100 && b.firstPort < 1<<16, "-first-port must be from 101 to 65535"),
			require(len(b.Variants) <= 1 && b.variants()[0].Keys == 0, "-ringfort can be given once, and without keys=N"))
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

func (b *cacheBench) chooseFleet() error {
	v := b.variants()[0]
	v.Shards = cmp.Or(v.Shards, 6) // This turns splits off, which would end leases.
	binary, version, err := v.find(b.Bin)
	if err != nil {
		return err
	}
	version += fmt.Sprintf(", 3 nodes, %d shards; a write is synced on a majority", v.Shards)
	b.plain = &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: v.starter(3)}
	b.leased = &contender{name: v.Name + " with leases", version: version, binary: binary, keys: b.Keys, start: v.starter(3)}
	b.fleet = []*contender{b.plain, b.leased}
	if !slices.ContainsFunc(b.Parts, func(part string) bool { return part != "silent" && part != "others" }) {
		return nil
	}
	if binary, version, err = find(b.Bin, "redis-server"); err != nil {
		note("Redis is left out: %v", err)
		return nil
	}
	version = versionNumber.FindString(version) + ", 3 masters with a replica each, appendfsync always; " +
		"a write is synced on its master and replicated asynchronously; the client is rueidis"
	b.fleet = append(b.fleet, &contender{name: "Redis with tracking", version: version, binary: binary, keys: b.Keys, start: startRedis})
	return nil
}

func (b *cacheBench) run(ctx context.Context) error {
	for i := range b.Keys {
		b.names = append(b.names, fmt.Sprintf("%s%08d", leasedPrefix, i))
	}
	for _, c := range b.fleet {
		if c.err == nil {
			c.err = b.preload(ctx, c, func(i int) string { return b.names[i] })
		}
	}
	b.printConditions(b.fleet)
	tables := map[string]func(context.Context) error{
		"hit": b.hitTable, "values": b.valuesTable, "mix": b.mixTable,
		"origin": b.originTables, "silent": b.silentTable, "others": b.othersTables,
	}
	for _, part := range cacheParts {
		if slices.Contains(b.Parts, part) {
			if err := tables[part](ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare measures the contenders in turns with one job, and keeps the rows for the JSON file.
func (b *cacheBench) compare(ctx context.Context, fleet []*contender, l load, j job) ([]row, error) {
	measure := j.measure
	j.measure = func(ctx context.Context, c *contender, j job) (result, error) {
		if c.system == b.leased.system {
			// Closing a client releases its leases, but gives up quickly on a busy machine.
			if err := clock.Sleep(ctx, time.Until(b.leasesEnd)); err != nil {
				return result{}, err
			}
			defer func() { b.leasesEnd = time.Now().Add(lease.Hold) }()
		}
		// This is not a deadline, because some clients would send one with every call.
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		limit := b.Warmup + b.Duration + 2*startTimeout
		defer time.AfterFunc(limit, func() { cancel(fmt.Errorf("not finished within %v", limit)) }).Stop()
		return measure(ctx, c, j)
	}
	rows, err := b.inTurns(ctx, fleet, l, func(int) job { return j })
	b.rows = append(b.rows, rows...)
	return rows, err
}

// ownKeys is the load of a measurement that chooses its keys itself.
func ownKeys(name string) load { return load{name, workload.Mix{Distribution: workload.Uniform}} }

func millis(r row, of figure) string { return fmt.Sprintf("%.2f ms", r.median(of)/1e3) }
