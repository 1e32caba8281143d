package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// redisBenchmark measures Redis Cluster and Ringfort's Redis ports with redis-benchmark.
type redisBenchmark struct {
	options
	Connections int   `json:"connections"`
	Pipelines   []int `json:"pipelines"`

	program string
	ports   map[*contender]redisPort
}

// redisPort is where redis-benchmark connects.
type redisPort struct {
	address string
	cluster bool
}

func runRedisBenchmark(ctx context.Context, args []string) (err error) {
	b := &redisBenchmark{ports: map[*contender]redisPort{}}
	f := flag.NewFlagSet("peers redis", flag.ExitOnError)
	b.register(f, "get,put")
	b.Duration = 8 * time.Second // Rounding it up to a quarter second costs at most 3%.
	f.Lookup("duration").DefValue = b.Duration.String()
	f.IntVar(&b.Keys, "keys", 10_000, "number of keys; in cluster mode, for each node")
	f.IntVar(&b.Connections, "connections", 256, "connections in all")
	listFlag(f, &b.Pipelines, "pipelines", "1,16", "commands in each pipeline", parseCount)
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Connections >= redisMasters, "-connections must be at least 3"),
			require(!b.TLS && b.Distribution == "", "-tls and -distribution are not supported here"),
			require(!slices.ContainsFunc(b.Loads, func(l load) bool { return redisCommands[l.name] == "" }), "-loads must be get or put"))
	})
	fleet, err := b.fleet(redisMasters, "three primaries with one asynchronous replica each", startRedis)
	if err := errors.Join(err, writeJSON(b.JSON, b, nil)); err != nil {
		return err
	}
	return b.withFleet(ctx, fleet, func() error {
		b.printConditions(fleet)
		ports, err := b.findPorts(ctx, fleet)
		if err != nil {
			return err
		}
		rows, err := b.table(ctx, ports)
		printUnsettled(rows)
		return errors.Join(err, writeJSON(b.JSON, b, rows), failures(rows))
	})
}

// redisCommands are the commands of the loads.
var redisCommands = map[string]string{"get": "GET", "put": "SET"}

func (b *redisBenchmark) fleet(nodes int, layout string, start func(context.Context, setup) (system, error)) ([]*contender, error) {
	server, version, errServer := find(b.Bin, "redis-server")
	program, _, errProgram := find(b.Bin, "redis-benchmark")
	if err := errors.Join(errServer, errProgram); err != nil {
		return nil, fmt.Errorf("%w; make redis-packages installs Redis", err)
	}
	b.program = program
	version = versionNumber.FindString(version) + ", " + layout + ", appendfsync always"
	fleet := []*contender{{name: "Redis", version: version, binary: server, keys: b.Keys, start: start}}
	for _, v := range b.variants() {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return nil, err
		}
		fleet = append(fleet, &contender{name: v.Name, version: version, binary: binary, keys: b.Keys, start: v.starter(nodes)})
	}
	return fleet, nil
}

// findPorts returns a contender for each port to measure. Redis is the first.
func (b *redisBenchmark) findPorts(ctx context.Context, fleet []*contender) (ports []*contender, err error) {
	add := func(c contender, suffix string, port redisPort) {
		c.name += suffix
		ports, b.ports[&c] = append(ports, &c), port
	}
	for _, c := range fleet {
		switch s := c.system.(type) {
		case *redisCluster:
			add(*c, " Cluster", redisPort{s.addresses[0], true})
		case *ringfort:
			add(*c, ", cluster port", redisPort{s.nodes[0].RedisClusterAddress, true})
			add(*c, ", plain port", redisPort{s.nodes[0].RedisAddress, false})
			err = errors.Join(err, awaitPrimaries(ctx, s.nodes[0].RedisClusterAddress))
		}
		err = errors.Join(err, c.err)
	}
	return ports, err
}

// awaitPrimaries waits until every node leads a shard, so that the load is spread as it is in Redis.
func awaitPrimaries(ctx context.Context, address string) error {
	c := redis.NewClient(&redis.Options{Addr: address})
	defer c.Close()
	return until(ctx, func(ctx context.Context) error {
		nodes, err := c.ClusterNodes(ctx).Result()
		// The slots of a node follow the state of its link.
		return errors.Join(err, require(strings.Count(nodes, " connected ") == redisMasters, "some node leads no shard"))
	})
}

func (b *redisBenchmark) table(ctx context.Context, ports []*contender) (all []row, err error) {
	fmt.Printf("\nredis-benchmark with %d connections:\n\n", b.Connections)
	printHeader("command", "pipeline", "system", "op/s", "p50", "p99", "servers' CPU/op", "op/s vs Redis", fmt.Sprintf("op/s vs pipeline of %d", b.Pipelines[0]))
	for _, l := range b.Loads {
		var first []row
		for _, pipeline := range b.Pipelines {
			command := redisCommands[l.name]
			rows, err := b.inTurns(ctx, ports, l, func(int) job {
				return job{shape: shape{b.Connections * pipeline, b.Connections}, measure: func(ctx context.Context, c *contender, _ job) (result, error) {
					return b.measure(ctx, c, command, pipeline)
				}}
			})
			if err != nil {
				return all, err
			}
			if first == nil {
				first = rows
			}
			for i, r := range rows {
				r.printAs([]string{command, strconv.Itoa(pipeline), r.System}, fmt.Sprintf("%.0f", r.median(perSecond)),
					b.latency(r, p50), b.latency(r, p99),
					fmt.Sprintf("%.1f µs", r.median(serverCPU)), r.ratio(rows[0], perSecond), r.ratio(first[i], perSecond))
			}
			all = append(all, rows...)
		}
	}
	return all, nil
}

func (b *redisBenchmark) measure(ctx context.Context, c *contender, command string, pipeline int) (result, error) {
	// The keys depend on which node leads which slots, so they are written just before they are read.
	// Five random writes for each key reach 99% of them.
	if command == "GET" {
		if _, err := b.run(ctx, c, "SET", 16, 5*redisMasters*b.Keys); err != nil {
			return result{}, fmt.Errorf("write the keys: %w", err)
		}
	}
	return b.calibrate(b.Connections*pipeline, func(requests int) (result, error) { return b.run(ctx, c, command, pipeline, requests) })
}

// calibrate raises the number of requests until a run takes about -duration. The runs that turn out
// too short are the warm-up.
func (b *redisBenchmark) calibrate(requests int, run func(requests int) (result, error)) (result, error) {
	began := time.Now()
	for {
		warm := time.Since(began) >= b.Warmup
		r, err := run(requests)
		if errors.Is(err, errRedirected) && time.Since(began) < startTimeout {
			continue
		}
		wanted := r.PerSecond * b.Duration.Seconds()
		if err != nil || warm && float64(requests) >= 0.8*wanted {
			return r, err
		}
		requests = max(requests, int(wanted))
	}
}

func (b *redisBenchmark) run(ctx context.Context, c *contender, command string, pipeline, requests int) (result, error) {
	return b.execute(ctx, c, command, requests, fmt.Sprintf("-t %s -P %d -r %d -d %d", command, pipeline, b.Keys, b.ValueSize))
}

// execute runs redis-benchmark, and returns the result that it prints under a title.
func (b *redisBenchmark) execute(ctx context.Context, c *contender, title string, requests int, arguments string) (result, error) {
	host, port, err := net.SplitHostPort(b.ports[c].address)
	if err != nil {
		return result{}, err
	}
	args := strings.Fields(fmt.Sprintf("-h %s -p %s --csv -n %d -c %d %s", host, port, requests, b.Connections, arguments))
	if b.ports[c].cluster {
		args = append(args, "--cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*b.Duration+2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.program, args...)
	harness.EndWithParent(cmd)
	before, errBefore := proc.CPU(c.system.pids())
	out, err := cmd.CombinedOutput()
	after, errAfter := proc.CPU(c.system.pids())
	if err = errors.Join(err, errBefore, errAfter); err != nil {
		return result{}, fmt.Errorf("%w: %s", err, out[max(0, len(out)-200):])
	}
	r, err := parseRedisBenchmark(out, title)
	r.Operations, r.ServerCPU = requests, micros(after-before)/float64(requests)
	return r, err
}

var errRedirected = errors.New("a leader changed during the run")

// parseRedisBenchmark reads the output of --csv.
func parseRedisBenchmark(out []byte, command string) (r result, err error) {
	// The tool counts a redirection as a completed request.
	if bytes.Contains(out, []byte("slots configuration changed")) {
		return r, errRedirected
	}
	_, line, _ := bytes.Cut(out, []byte(`"`+command+`",`))
	var average, least, p95 float64
	if _, err := fmt.Sscanf(string(line), `"%f","%f","%f","%f","%f","%f"`, &r.PerSecond, &average, &least, &r.P50, &p95, &r.P99); err != nil {
		return r, fmt.Errorf("unexpected output %q: %w", out, err)
	}
	r.P50, r.P99 = r.P50*1e3, r.P99*1e3
	return r, nil
}
