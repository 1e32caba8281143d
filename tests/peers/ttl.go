package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
)

// ttlBench compares requests on keys with a TTL, and misses of a read-through cache, with plain requests
// to the same cluster.
type ttlBench struct {
	options
	results []row
}

// contrast is a plain request, and those whose costs are divided by its own.
type contrast struct {
	name     string
	shape    shape
	warmup   time.Duration // in addition to -warmup
	requests []comparedRequest
}

type comparedRequest struct {
	name      string
	keys      int // the figures are divided by this
	operation operation
}

const (
	lastingPrefix  = "raw/"
	expiringPrefix = "ttl/"
	benchTTL       = time.Hour
)

func runTTL(ctx context.Context, args []string) error {
	var b ttlBench
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers ttl", flag.ExitOnError)
	b.register(shared, "put")
	b.Keys, b.Duration = cachedKeys, time.Second
	b.Warmup, b.Settle = 100*time.Millisecond, 20*time.Second
	for _, name := range []string{"bin", "json", "ringfort", "value-size", "rounds", "duration", "warmup", "settle"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.IntVar(&b.firstPort, "first-port", 0, "`port` where the search for free ports starts; gossip starts 100 below")
	pattern := f.String("rows", "", "a `pattern` for the rows to measure, such as count or miss; it ignores case")
	contrasts := slices.Concat(readContrasts(), missContrasts())
	parse(f, args, func() error {
		wanted, err := regexp.Compile("(?i)" + *pattern)
		if err != nil {
			return err
		}
		contrasts = slices.DeleteFunc(contrasts, func(c contrast) bool { return !wanted.MatchString(c.label()) })
		return errors.Join(b.check(), require(len(contrasts) > 0, "no row matches -rows"),
			require(b.firstPort == 0 || b.firstPort > 100 && b.firstPort < 1<<16, "-first-port must be from 101 to 65535"))
	})

	var fleet []*contender
	for _, v := range b.variants() {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return err
		}
		v.Shards = cmp.Or(v.Shards, 1)
		fleet = append(fleet, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: v.starter(3)})
	}
	return b.withFleet(ctx, fleet, func() error {
		err := b.run(ctx, fleet, contrasts)
		printUnsettled(b.results)
		return errors.Join(err, writeJSON(b.JSON, b, b.results), failures(b.results))
	})
}

func (c contrast) label() string { return fmt.Sprintf("%s, %s", c.name, c.shape) }

func (b *ttlBench) run(ctx context.Context, fleet []*contender, contrasts []contrast) error {
	for _, c := range fleet {
		if err := b.prepare(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	b.printConditions(fleet)
	fmt.Println()
	printHeader("Row", "System", "Request", "Servers' µs", "Times the first", "Client's µs", "Median latency, µs", "Times the first")
	for _, compared := range contrasts {
		if err := b.compare(ctx, fleet, compared); err != nil {
			return fmt.Errorf("%s: %w", compared.label(), err)
		}
	}
	return nil
}

// prepare writes the same keys with a TTL and without.
func (b *ttlBench) prepare(ctx context.Context, c *contender) error {
	if c.err != nil {
		return c.err
	}
	cluster := c.system.(*ringfort)
	for _, n := range cluster.nodes {
		note("%s: node %s serves profiles at http://%s/debug/pprof/", c.name, n.Name, n.AdminAddress)
	}
	kv, err := cluster.open(ctx)
	if err != nil {
		return err
	}
	defer kv.Close()
	const batch = 100
	value := make([]byte, b.ValueSize)
	for first := 0; first < c.keys; first += batch {
		var lasting, expiring []client.KV
		for i := first; i < first+batch; i++ {
			lasting = append(lasting, client.KV{Key: lastingPrefix + key(i), Value: value})
			expiring = append(expiring, client.KV{Key: expiringPrefix + key(i), Value: value})
		}
		if _, err := kv.PutMany(ctx, lasting); err != nil {
			return err
		}
		if _, err := kv.PutMany(ctx, expiring, client.WithTTL(benchTTL)); err != nil {
			return err
		}
	}
	return nil
}

// compare measures all requests of a contrast on all clusters in turns.
func (b *ttlBench) compare(ctx context.Context, fleet []*contender, compared contrast) error {
	o := b.options
	o.Warmup += compared.warmup
	var turns []*contender
	var jobs []job
	for _, c := range fleet {
		stores, err := c.connectAll(ctx, compared.shape.clients)
		defer closeAll(stores)
		if err == nil {
			err = addCaches(stores, o.ValueSize)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		measure := func(ctx context.Context, c *contender, j job) (result, error) {
			return o.measureWith(ctx, c.system, stores, j)
		}
		for _, r := range compared.requests {
			turns = append(turns, c)
			jobs = append(jobs, job{shape: compared.shape, operation: r.operation, measure: measure})
		}
	}
	rows, err := o.inTurns(ctx, turns, ownKeys(compared.name), func(i int) job { return jobs[i] })
	if err != nil {
		return err
	}
	for ofCluster := range slices.Chunk(rows, len(compared.requests)) {
		for i, r := range compared.requests {
			ofCluster[i].Load += ": " + r.name
			ofCluster[i].printAs([]string{compared.label(), ofCluster[i].System, r.name}, r.cells(ofCluster[i], ofCluster[0])...)
		}
	}
	b.results = append(b.results, rows...)
	return nil
}

// cells formats the figures of a request for each of its keys, beside those of the plain request.
func (r comparedRequest) cells(own, plain row) []string {
	keys := float64(r.keys)
	perKey := func(of figure) string { return grouped(own.median(of) / keys) }
	times := func(of figure) string {
		return spread(perRound(own, plain, of, func(a, b float64) float64 { return a / keys / b }))
	}
	return []string{perKey(serverCPU), times(serverCPU), perKey(clientCPU), perKey(p50), times(p50)}
}

func readContrasts() []contrast {
	both := func(name string, under func(prefix string) operation) contrast {
		return contrast{name: name, shape: shape{16, 16}, requests: []comparedRequest{
			{"Without a TTL", 1, under(lastingPrefix)},
			{"With a TTL", 1, under(expiringPrefix)},
		}}
	}
	return []contrast{
		both("Read one key", getUnder),
		both("Read ten keys in a listing", listTenUnder),
		both("Read 1,000 keys in a listing", listThousandUnder),
		both("Read a count of 1,000 keys", countThousandUnder),
	}
}

func listTenUnder(prefix string) operation {
	return func(ctx context.Context, c caller) error {
		k := c.key()
		keys, err := c.store.(lister).list(ctx, prefix+k[:len(k)-1], 0)
		return cmp.Or(err, require(len(keys) == listedKeys, "the listing does not have ten keys"))
	}
}

func listThousandUnder(prefix string) operation {
	return func(ctx context.Context, c caller) error {
		thousand, _ := c.thousand()
		keys, err := c.store.(lister).list(ctx, prefix+thousand, 0)
		return cmp.Or(err, require(len(keys) == 1000, "the listing does not have 1,000 keys"))
	}
}

func countThousandUnder(prefix string) operation {
	return func(ctx context.Context, c caller) error {
		thousand, _ := c.thousand()
		n, err := c.store.(counter).count(ctx, prefix+thousand)
		return cmp.Or(err, require(n == 1000, "the count is not 1,000"))
	}
}
