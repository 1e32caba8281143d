package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/peers/internal/cgroup"
)

// controlNodes is the size of each cluster of the control.
const controlNodes = 3

var scaleSystems = []string{"new", "grown", "etcd"}

// scaleBench measures throughput by cluster size, with the same CPU quota for every server.
type scaleBench struct {
	options
	Sizes    []int         `json:"nodes"`
	Systems  []string      `json:"systems"`
	Cores    float64       `json:"cores"`
	Period   time.Duration `json:"period_ns"`
	Clients  int           `json:"clients_per_node"`
	Callers  int           `json:"callers_per_client"`
	Rest     time.Duration `json:"rest_ns"`
	requests []scaleRequest
	cgroup   string
	chart    string

	rows []row // of all sizes
}

func runScale(ctx context.Context, args []string) error {
	b := &scaleBench{}
	b.parse(args)
	var err error
	if b.cgroup == "" {
		b.cgroup, err = cgroup.Own()
	}
	// The servers inherit the variable. More threads would only use up the quota sooner.
	if err := errors.Join(err, os.Setenv("GOMAXPROCS", fmt.Sprint(max(1, int(b.Cores))))); err != nil {
		return err
	}
	for _, nodes := range b.Sizes {
		for _, kind := range b.Systems {
			if kind == "grown" && nodes == controlNodes {
				continue
			}
			if err := errors.Join(b.measureSystem(ctx, kind, nodes), writeJSON(b.JSON, b, b.rows)); err != nil {
				return err
			}
		}
	}
	return errors.Join(b.drawChart(), failures(b.rows))
}

func (b *scaleBench) parse(args []string) {
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers scale", flag.ExitOnError)
	b.register(shared, "put")
	b.Rounds, b.Duration, b.Warmup = 5, 2*time.Second, time.Second
	for _, name := range []string{"bin", "json", "ringfort", "seed", "rounds", "duration", "warmup"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.IntVar(&b.Keys, "keys", 3000, "keys per node without a hash tag, and as many with one; a multiple of 10")
	f.Float64Var(&b.Cores, "cores", 0.15, "CPU quota of each server")
	f.DurationVar(&b.Period, "period", 20*time.Millisecond, "period of the quota")
	f.IntVar(&b.Clients, "clients", 8, "client objects per node")
	f.IntVar(&b.Callers, "callers", 4, "callers per client object")
	f.DurationVar(&b.Rest, "rest", 70*time.Second, "how long the shards and leaders of a grown cluster must have stayed in place")
	f.StringVar(&b.cgroup, "cgroup", "", "`directory` of a cgroup whose children get the cpu controller (default: that of this process)")
	f.StringVar(&b.chart, "chart", "", "`file` for an SVG chart")
	listFlag(f, &b.Sizes, "nodes", "3,6,9", "cluster sizes", parseCount)
	listFlag(f, &b.requests, "loads", scaleRequestNames(), "what to measure", parseScaleRequest)
	listFlag(f, &b.Systems, "systems", strings.Join(scaleSystems, ","), "newly formed clusters, clusters grown from three nodes, and etcd",
		func(text string) (string, error) {
			return text, require(slices.Contains(scaleSystems, text), fmt.Sprintf("%q is not new, grown or etcd", text))
		})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Keys%listedKeys == 0, "-keys must be a multiple of 10"),
			require(slices.Min(b.Sizes) >= controlNodes, "-nodes must be at least 3"),
			require(b.Clients > 0 && b.Callers > 0, "-clients and -callers must be positive"),
			require(b.Cores*b.Period.Seconds() >= 0.001, "-cores times -period must be at least 1 ms"))
	})
}

// measureSystem runs one system beside its control. More idle clusters would saturate a small host.
func (b *scaleBench) measureSystem(ctx context.Context, kind string, nodes int) (err error) {
	rest := min(b.Rest, formedRest)
	if kind == "grown" {
		rest = b.Rest
	}
	fleet, err := b.fleetOf(kind, nodes)
	if err != nil {
		return err
	}
	var removeGroups []func() error
	defer func() { // after the servers have exited
		for _, remove := range removeGroups {
			err = errors.Join(err, remove())
		}
	}()
	return b.withFleet(ctx, fleet, func() error {
		if err := each(ctx, len(fleet), func(ctx context.Context, i int) error { return b.awaitRest(ctx, fleet[i], rest) }); err != nil {
			return err
		}
		for _, c := range fleet {
			for _, pid := range c.system.pids() {
				remove, err := cgroup.Limit(b.cgroup, pid, b.Cores, b.Period)
				if err != nil {
					return fmt.Errorf("set a CPU quota: %w; run as root, or name a delegated group with -cgroup", err)
				}
				removeGroups = append(removeGroups, remove)
			}
		}
		fmt.Printf("\n%d nodes with %.2f cores each, ", nodes, b.Cores)
		b.printConditions(fleet)
		fmt.Println()
		printHeader("request", "system", "per second", "times three nodes", "servers' CPU", "client CPU", "quota used")
		for _, request := range b.requests {
			if request.redis && kind == "etcd" {
				continue
			}
			if err := b.measureRequest(ctx, fleet, request); err != nil {
				return err
			}
		}
		return nil
	})
}

// timesThreeNodes names a round's rate as a multiple of that of one cluster of the control.
const timesThreeNodes = "times_three_nodes"

// measureRequest prints the rows of one request. The first of the fleet is the control.
func (b *scaleBench) measureRequest(ctx context.Context, fleet []*contender, request scaleRequest) error {
	// Clients last through all rounds. A slow node would otherwise spend much of each on new connections.
	var jobs []job
	for _, c := range fleet {
		c.system.(*clusters).dial = request.dial
		stores, err := c.connectAll(ctx, b.Clients*len(c.system.pids()))
		defer closeAll(stores)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", c.name, request.name, err)
		}
		jobs = append(jobs, job{shape: shape{len(stores) * b.Callers, len(stores)}, operation: request.operation,
			measure: func(ctx context.Context, c *contender, j job) (result, error) {
				return b.measureWith(ctx, c.system, stores, j)
			}})
	}
	rows, err := b.inTurns(ctx, fleet, request.load, func(i int) job { return jobs[i] })
	controls := float64(len(fleet[0].system.pids()) / controlNodes)
	for i, r := range rows {
		times := perRound(r, rows[0], perSecond, func(own, control float64) float64 { return own / control * controls })
		for round, value := range times {
			r.Rounds[round].Figures = map[string]float64{timesThreeNodes: value}
		}
		quota := b.Cores * float64(len(fleet[i].system.pids()))
		used := r.median(func(r result) float64 { return r.ServerCPU / 1e6 * r.PerSecond / quota })
		r.printAs([]string{r.Load, r.System}, fmt.Sprintf("%.0f", r.median(perSecond)), spread(times),
			fmt.Sprintf("%.0f µs", r.median(serverCPU)), fmt.Sprintf("%.0f µs", r.median(clientCPU)), fmt.Sprintf("%.0f %%", 100*used))
	}
	b.rows = append(b.rows, rows...)
	return err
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
