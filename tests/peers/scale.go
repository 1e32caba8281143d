package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// controlNodes is the size of each cluster of the control.
const controlNodes = 3

var scaleSystems = []string{"new", "grown", "etcd"}

// scaleBench measures clusters in short turns, usually with the same CPU quota for every server.
type scaleBench struct {
	options
	Sizes    []int         `json:"nodes"`
	Systems  []string      `json:"systems"`
	Together bool          `json:"together"`
	Cores    float64       `json:"cores"`
	Period   time.Duration `json:"period_ns"`
	Clients  int           `json:"clients_per_node"`
	Callers  int           `json:"callers_per_client"`
	Rest     time.Duration `json:"rest_ns"`
	Saturate time.Duration `json:"saturate_ns,omitempty"`
	requests []scaleRequest
	shapes   []shape  // nil leaves it to Clients and Callers
	against  []string // the names that ratios refer to; nil for the first of the fleet
	cgroup   string
	chart    string

	rows []row // of all sizes
}

// scaleLists are the defaults of the flags that hold lists.
type scaleLists struct{ nodes, systems, loads string }

func runScale(ctx context.Context, args []string) error {
	b := &scaleBench{Cores: 0.15}
	f := b.flags("peers scale", scaleLists{"3,6,9", "new,grown,etcd", "get,list,list-tag,put,commit,range-txn,watch,redis,redis-cluster"})
	b.Rounds, b.Duration, b.Warmup = 5, 2*time.Second, time.Second
	return b.run(ctx, f, args)
}

func runShortTurns(ctx context.Context, args []string) error {
	b := &scaleBench{Together: true}
	f := b.flags("peers turns", scaleLists{"3", "new", "get,put,commit"})
	b.Rounds, b.Duration, b.Warmup = 16, time.Second, 250*time.Millisecond
	return b.run(ctx, f, args)
}

func (b *scaleBench) flags(command string, defaults scaleLists) *flag.FlagSet {
	shared, f := new(flag.FlagSet), flag.NewFlagSet(command, flag.ExitOnError)
	b.reshards = true
	b.register(shared, "put")
	for _, name := range []string{"bin", "json", "ringfort", "seed", "rounds", "duration", "warmup", "settle"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.BoolVar(&b.Together, "together", b.Together, "run all systems of a size at once and compare them with each other, without a control")
	f.IntVar(&b.Keys, "keys", 3000, "keys per node without a hash tag, and as many with one; a multiple of 10")
	f.Float64Var(&b.Cores, "cores", b.Cores, "CPU quota of each server; 0 for none")
	f.DurationVar(&b.Period, "period", 20*time.Millisecond, "period of the quota")
	f.IntVar(&b.Clients, "clients", 8, "client objects per node")
	f.IntVar(&b.Callers, "callers", 4, "callers per client object")
	f.DurationVar(&b.Rest, "rest", 70*time.Second, "how long the shards and leaders of a grown cluster must have stayed in place")
	f.DurationVar(&b.Saturate, "saturate", 0, "how long the first load runs before the turns, while shards may split; needs -together")
	f.IntVar(&b.firstPort, "first-port", 0, "`port` where the search for free ports starts; gossip starts 100 below")
	f.StringVar(&b.cgroup, "cgroup", "", "`directory` of a cgroup whose children get the cpu controller (default: that of this process)")
	f.StringVar(&b.chart, "chart", "", "`file` for an SVG chart")
	listFlag(f, &b.shapes, "shapes", "", "callers/client-objects of each cluster, instead of -clients and -callers; needs -together", parseShape)
	listFlag(f, &b.against, "against", "", "the variants, or etcd, that ratios refer to instead of the first; needs -together",
		func(name string) (string, error) { return name, nil })
	listFlag(f, &b.Sizes, "nodes", defaults.nodes, "cluster sizes", parseCount)
	listFlag(f, &b.requests, "loads", defaults.loads, "any of "+scaleRequestNames(), parseScaleRequest)
	listFlag(f, &b.Systems, "systems", defaults.systems, "new for newly formed clusters, grown for those grown from three nodes, and etcd",
		func(text string) (string, error) {
			return text, require(slices.Contains(scaleSystems, text), fmt.Sprintf("%q is not new, grown or etcd", text))
		})
	return f
}

func (b *scaleBench) checkFlags() error {
	return errors.Join(b.check(), require(b.Keys%listedKeys == 0, "-keys must be a multiple of 10"),
		require(slices.Min(b.Sizes) >= controlNodes, "-nodes must be at least 3"),
		require(b.Clients > 0 && b.Callers > 0, "-clients and -callers must be positive"),
		require(b.Cores == 0 || b.Cores*b.Period.Seconds() >= 0.001, "-cores times -period must be at least 1 ms"),
		require(b.firstPort == 0 || b.firstPort > 100 && b.firstPort < 1<<16, "-first-port must be from 101 to 65535"),
		require(b.Together || b.shapes == nil && b.against == nil, "-shapes and -against need -together"),
		require(b.Together || !slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Reshard > 0 }), "reshard=N needs -together"),
		require(b.Together || b.Saturate == 0, "-saturate needs -together"),
		require(b.Saturate == 0 || b.requests[0].dial == nil, "-saturate needs a first load that uses the system's own client"),
		require(!b.Together || b.chart == "", "-chart needs the control, which -together leaves out"))
}

func (b *scaleBench) run(ctx context.Context, f *flag.FlagSet, args []string) (err error) {
	f.VisitAll(func(each *flag.Flag) { each.DefValue = each.Value.String() }) // for -h
	parse(f, args, b.checkFlags)
	removeQuotas, err := b.prepareQuotas()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeQuotas()) }()
	for _, nodes := range b.Sizes {
		for _, kinds := range b.groups(nodes) {
			if err := errors.Join(b.measureSystems(ctx, kinds, nodes), writeJSON(b.JSON, b, b.rows)); err != nil {
				return err
			}
		}
	}
	return errors.Join(b.drawChart(), failures(b.rows))
}

// groups returns the systems that run at the same time. Beside a control, that is one at a time,
// because more idle clusters would saturate a small host.
func (b *scaleBench) groups(nodes int) [][]string {
	kinds := slices.DeleteFunc(slices.Clone(b.Systems), func(kind string) bool { return kind == "grown" && nodes == controlNodes })
	size := 1
	if b.Together {
		size = len(b.Systems)
	}
	return slices.Collect(slices.Chunk(kinds, size))
}

func (b *scaleBench) measureSystems(ctx context.Context, kinds []string, nodes int) error {
	rest := min(b.Rest, formedRest)
	if slices.Contains(kinds, "grown") {
		rest = b.Rest
	}
	fleet, err := b.fleetOf(kinds, nodes)
	if err != nil {
		return err
	}
	table, err := b.tableOf(fleet)
	if err != nil {
		return err
	}
	return b.withFleet(ctx, fleet, func() error {
		if err := each(ctx, len(fleet), func(ctx context.Context, i int) error {
			summary, err := awaitRest(ctx, fleet[i], rest)
			if summary != "" {
				fleet[i].version += ", " + summary
			}
			return err
		}); err != nil {
			return err
		}
		fmt.Printf("\n%d nodes", nodes)
		if b.Cores > 0 {
			fmt.Printf(" with %.2f cores each", b.Cores)
		}
		fmt.Print(", ")
		b.printConditions(fleet)
		fmt.Println()
		if err := b.reshardAll(ctx, fleet); err != nil {
			return err
		}
		if err := b.saturateAll(ctx, fleet); err != nil {
			return err
		}
		table.printHeader()
		for i := range max(1, len(b.shapes)) {
			if err := b.measureShape(ctx, table, i, slices.Contains(kinds, "etcd")); err != nil {
				return err
			}
		}
		return nil
	})
}

// shapeOf returns the shape with some number for a contender.
func (b *scaleBench) shapeOf(c *contender, number int) shape {
	if b.shapes != nil {
		return b.shapes[number]
	}
	clients := b.Clients * len(c.system.pids())
	return shape{clients * b.Callers, clients}
}

// measureShape prints the rows of all requests at the shape with some number.
func (b *scaleBench) measureShape(ctx context.Context, table scaleTable, number int, hasEtcd bool) error {
	// Clients last as long as they can. A slow node would otherwise spend much of each turn on new connections.
	fleet := table.fleet
	stores := make([][]store, len(fleet))
	defer func() { closeAll(slices.Concat(stores...)) }()
	plain := false // the stores are the systems' own clients
	for _, request := range b.requests {
		if request.redis && hasEtcd {
			continue
		}
		if !plain || request.dial != nil {
			// The watches of clients must outlive the context that each provides.
			if err := each(ctx, len(fleet), func(_ context.Context, i int) (err error) {
				closeAll(stores[i])
				fleet[i].system.(*clusters).dial = request.dial
				if stores[i], err = fleet[i].connectAll(ctx, b.shapeOf(fleet[i], number).clients); err != nil {
					return fmt.Errorf("%s, %s: %w", fleet[i].name, request.name, err)
				}
				return nil
			}); err != nil {
				return err
			}
			plain = request.dial == nil
		}
		rows, err := b.inTurns(ctx, request.narrow(fleet), request.load, func(i int) job {
			return job{shape: b.shapeOf(fleet[i], number), operation: request.operation,
				measure: func(ctx context.Context, c *contender, j job) (result, error) {
					return b.measureTurn(ctx, c.system, b.callersOf(stores[i], j))
				}}
		})
		if err != nil {
			return err
		}
		table.print(rows)
		b.rows = append(b.rows, rows...)
	}
	return nil
}

// drawChart draws a panel for each request, without the controls.
func (b *scaleBench) drawChart() error {
	if b.chart == "" {
		return nil
	}
	panels := make([][]row, len(b.requests))
	for i, request := range b.requests {
		for _, r := range b.rows {
			if r.Load == request.name && !strings.HasSuffix(r.System, controlName) {
				panels[i] = append(panels[i], row{System: r.System, Load: r.Load, Rounds: r.Rounds, Error: r.Error})
			}
		}
	}
	return drawChart(b.chart, "Throughput by cluster size, as a multiple of three Ringfort nodes", panels, 3, "%.2f", named(timesThreeNodes))
}
