package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/workload"
	"github.com/ringfort/ringfort/node/membership/formation"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// tableBench times every request through every interface, beside etcd or Redis.
type tableBench struct {
	options
	Rows string `json:"rows"`

	requests []tableRow
	peers    map[string]*contender // by name
	builds   []*contender          // of Ringfort
	results  []row

	preloadedNamespaces map[string]bool // by the name of the build
}

func runTable(ctx context.Context, args []string) error {
	b := &tableBench{peers: map[string]*contender{}, preloadedNamespaces: map[string]bool{}}
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers table", flag.ExitOnError)
	b.register(shared, "put")
	b.Duration, b.Warmup = 400*time.Millisecond, 100*time.Millisecond
	for _, name := range []string{"bin", "json", "ringfort", "seed", "rounds", "duration", "warmup", "settle"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.IntVar(&b.Keys, "keys", 100_000, "number of keys, a multiple of 10000")
	f.StringVar(&b.Rows, "rows", "", "a `pattern` for the rows to measure, as -list prints them; it ignores case")
	list := f.Bool("list", false, "print the rows instead of measuring them")
	parse(f, args, func() (err error) {
		b.requests, err = selectRows(b.Rows)
		return errors.Join(err, b.check(), require(b.Keys%cachedKeys == 0, "-keys must be a multiple of 10000"),
			require(!slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Keys != 0 }), "-ringfort cannot have keys=N"))
	})
	if *list {
		for _, r := range b.requests {
			fmt.Println(r.label())
		}
		return nil
	}
	fleet, err := b.chooseFleet()
	if err := errors.Join(err, writeJSON(b.JSON, b, nil)); err != nil {
		return err
	}
	return b.withFleet(ctx, fleet, func() error {
		err := b.run(ctx, fleet)
		printUnsettled(b.results)
		return errors.Join(err, writeJSON(b.JSON, b, b.results), failures(b.results))
	})
}

func selectRows(pattern string) ([]tableRow, error) {
	wanted, err := regexp.Compile("(?i)" + pattern)
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(tableRows(), func(r tableRow) bool { return !wanted.MatchString(r.label()) })
	return rows, require(len(rows) > 0, "no row matches -rows; see -list")
}

// chooseFleet returns Ringfort's variants and the peers that the selected rows need.
func (b *tableBench) chooseFleet() (fleet []*contender, _ error) {
	for _, r := range b.requests {
		p := r.via.peer
		if b.peers[p.name] != nil {
			continue
		}
		binary, version, err := find(b.Bin, p.program)
		if err != nil {
			return nil, fmt.Errorf("%w; make bench-table builds etcd, and make redis-packages installs Redis", err)
		}
		b.peers[p.name] = &contender{name: p.name, version: versionNumber.FindString(version), binary: binary, keys: b.Keys, start: p.start}
		fleet = append(fleet, b.peers[p.name])
	}
	if len(b.Variants) == 0 {
		b.Variants = []variant{{Name: "Default"}, {Name: "Six shards", Shards: 6}}
	}
	for _, v := range b.Variants {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return nil, err
		}
		// A local cluster would otherwise get more shards than kvctl cluster init chooses.
		shards := cmp.Or(v.Shards, formation.DefaultShards(3, formation.DefaultReplicationFactor, 0))
		start := ringfortStarter(local.Config{Nodes: 3, Shards: shards, NodeFlags: v.nodeFlags()})
		b.builds = append(b.builds, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: start})
	}
	return append(fleet, b.builds...), nil
}

func (b *tableBench) run(ctx context.Context, fleet []*contender) error {
	for _, c := range fleet {
		if c.err != nil {
			return fmt.Errorf("%s: %w", c.name, c.err)
		}
	}
	for _, c := range b.builds {
		for _, n := range c.system.(*ringfort).nodes {
			note("%s: node %s serves profiles at http://%s/debug/pprof/", c.name, n.Name, n.AdminAddress)
		}
	}
	b.printConditions(fleet)
	if err := b.printShards(ctx, "Shards at the start"); err != nil {
		return err
	}
	columns := []string{"Interface", "Request", "Clients", "Peer", "Peer, per second"}
	costs := []string{"Peer"}
	for _, c := range b.builds {
		columns = append(columns, c.name+", per second", c.name+", times the peer")
		costs = append(costs, c.name)
	}
	each := strings.Join(costs, " / ")
	fmt.Println()
	printHeader(append(columns, "Servers' µs: "+each, "Client's µs", "Bytes written per byte")...)
	for _, r := range b.requests {
		rows, written, err := b.measureRow(ctx, r)
		if err != nil {
			return fmt.Errorf("%s: %w", r.label(), err)
		}
		printCells(r.cells(rows, written)...)
		b.results = append(b.results, rows...)
	}
	return b.printShards(ctx, "Shards at the end")
}

// printShards shows whether a cluster has split under the load.
func (b *tableBench) printShards(ctx context.Context, title string) error {
	var counts []string
	for _, c := range b.builds {
		shards, err := c.system.(*ringfort).shards(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		counts = append(counts, fmt.Sprintf("%d (%s)", len(shards), c.name))
	}
	fmt.Printf("\n%s: %s.\n", title, strings.Join(counts, ", "))
	return nil
}

// entrant is a contender during one row, with client objects that last through its rounds.
type entrant struct {
	*contender
	stores        []store
	requests      atomic.Int64 // including those of the warm-ups
	writtenBefore uint64
}

// measureRow returns the results of the peer and then of the builds. For puts of large values, it
// also returns the bytes that each wrote per byte.
func (b *tableBench) measureRow(ctx context.Context, r tableRow) (rows []row, written []float64, err error) {
	o := b.options
	o.ValueSize = cmp.Or(r.valueSize, o.ValueSize)
	if r.large {
		o.Duration *= longerForLarge
	}
	defer func() { b.draws = o.draws }()
	var fleet []*contender
	var entrants []*entrant
	for _, c := range slices.Concat([]*contender{b.peers[r.via.peer.name]}, b.builds) {
		e := &entrant{contender: c.as(c.name)}
		if r.via.name == etcdPort.name {
			if err := b.useNamespace(ctx, e.contender); err != nil {
				return nil, nil, fmt.Errorf("%s: %w", c.name, err)
			}
		}
		e.keys = cmp.Or(r.keys, e.keys)
		defer func() { closeAll(e.stores) }()
		if err := e.enter(ctx, &o, r); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", c.name, err)
		}
		fleet, entrants = append(fleet, e.contender), append(entrants, e)
	}
	rows, err = o.inTurns(ctx, fleet, ownKeys(r.label()), func(i int) job { return entrants[i].job(&o, r) })
	if err != nil || !r.large {
		return rows, nil, err
	}
	// The compactions that the puts have left behind belong to them.
	settle(ctx, fleet, 200*time.Millisecond, o.Settle/10)
	for _, e := range entrants {
		pids := e.system.pids()
		total, err := proc.Written(pids)
		if err != nil {
			return nil, nil, err
		}
		stored := int(e.requests.Load()) * (len(key(0)) + o.ValueSize)
		written = append(written, float64(total-e.writtenBefore)/float64(len(pids)*stored))
	}
	return rows, written, nil
}

// enter prepares the row's data, and opens the client objects.
func (e *entrant) enter(ctx context.Context, o *options, r tableRow) (err error) {
	if r.preload != "" {
		if err := o.preload(ctx, e.contender, func(i int) string { return r.preload + key(i) }); err != nil {
			return err
		}
	}
	e.system = &reached{system: e.system, dial: r.via.dialer(e.contender, o.Bin)}
	for i := range r.shape.clients {
		var s store
		if r.dial != nil {
			s, err = r.dial(ctx, e.system, i)
		} else {
			s, err = e.system.connect(ctx)
		}
		if err != nil {
			return err
		}
		e.stores = append(e.stores, s)
	}
	if r.prepare != nil {
		if err := r.prepare(ctx, e.stores[0]); err != nil {
			return err
		}
	}
	// Clients connect to a server when they first need it, which a short warm-up might not cover.
	first := job{shape: r.shape, operation: getUnder(""), keys: workload.NewKeys(workload.Uniform, o.Keys)}
	if _, _, err := drive(ctx, o.callersOf(e.stores, first), 100*time.Millisecond, 0); err != nil {
		return err
	}
	e.writtenBefore, err = proc.Written(e.system.pids())
	return err
}

func (e *entrant) job(o *options, r tableRow) job {
	j := job{shape: r.shape}
	j.operation = func(ctx context.Context, c caller) error {
		e.requests.Add(1)
		return r.operation(ctx, c)
	}
	j.measure = func(ctx context.Context, c *contender, j job) (result, error) {
		return o.measureWith(ctx, c.system, e.stores, j)
	}
	if r.audience != nil {
		j.measure = r.audience.during(j.measure)
	}
	return j
}

// cells formats the results of the peer and then of the builds.
func (r tableRow) cells(rows []row, written []float64) []string {
	cells := []string{r.via.name, r.name, r.shape.String(), r.via.peer.name}
	var servers, clients, bytes []string
	for i, each := range rows {
		rate, ratio := grouped(each.median(perSecond)), ratioCell(perRound(each, rows[0], perSecond, quotient))
		if each.Error != "" {
			rate, ratio = "failed", "-" // The command ends with the error.
		}
		cells = append(cells, rate)
		if i > 0 {
			cells = append(cells, ratio)
		}
		servers = append(servers, grouped(each.median(serverCPU)))
		clients = append(clients, grouped(each.median(clientCPU)))
	}
	for _, n := range written {
		bytes = append(bytes, fmt.Sprintf("%.1f", n))
	}
	return append(cells, strings.Join(servers, " / "), strings.Join(clients, " / "), strings.Join(bytes, " / "))
}

// ratioCell formats the median and the range of ratios as the manual does, where a loss is bold.
func ratioCell(ratios []float64) string {
	if len(ratios) == 0 {
		return "-"
	}
	format, middle := "%.1f (%.1f to %.1f)", median(ratios)
	if middle < 1 {
		format = "**%.2f** (%.2f to %.2f)"
	} else if middle < 2 {
		format = "%.2f (%.2f to %.2f)"
	}
	return fmt.Sprintf(format, middle, slices.Min(ratios), slices.Max(ratios))
}

// grouped rounds to three significant digits, but to no fraction, and separates the thousands.
func grouped(n float64) string {
	digits := fmt.Sprintf("%.0f", n)
	if len(digits) > 3 {
		var rounded float64
		_, _ = fmt.Sscan(fmt.Sprintf("%.2e", n), &rounded) // It has just been printed.
		digits = fmt.Sprintf("%.0f", rounded)
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
