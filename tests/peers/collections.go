package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/internal/workload"
)

const (
	// collectionTag puts all collections into one slot, so that they have the same leader.
	collectionTag = "{bench}"
	// smallCollection is the size that large collections are compared with, and the backlog of a queue.
	smallCollection = 1000
)

// collectionBenchmark measures single collections.
type collectionBenchmark struct {
	redisBenchmark
	Passed       int `json:"passed"`
	Large        int `json:"large"`
	Nodes        int `json:"nodes"`
	RedisServers int `json:"redis_servers"`

	contenders []*contender // Redis, and then the variants
	values     workload.Values
	rows       []row
}

// collectionCase is a row of a table: one collection and the way to it.
type collectionCase struct {
	name      string
	on        *contender
	forwarded bool // clients connect to a node that does not lead the shard
	key       string
	size      int // the range of __rand_int__
}

func runCollections(ctx context.Context, args []string) (err error) {
	b := &collectionBenchmark{redisBenchmark: redisBenchmark{options: options{Keys: 1}, ports: map[*contender]redisPort{}}}
	known := map[string]func(context.Context) error{"queue": b.queue, "aged": b.aged, "sizes": b.sizes, "moves": b.moves}
	var parts []string
	f := flag.NewFlagSet("peers collections", flag.ExitOnError)
	b.register(f, "put")
	f.IntVar(&b.Connections, "connections", 50, "connections in all")
	f.IntVar(&b.Nodes, "nodes", 3, "nodes of Ringfort; up to three hold a replica")
	f.IntVar(&b.RedisServers, "redis-servers", 1, "servers of Redis: a primary and its replicas")
	f.IntVar(&b.Passed, "passed", 10_000_000, "elements that pass through the old list")
	f.IntVar(&b.Large, "large", 1_000_000, "elements of a large collection")
	listFlag(f, &parts, "parts", "queue,sizes,aged", "what to measure", func(name string) (string, error) {
		return name, require(known[name] != nil, name+" is not queue, sizes, aged or moves")
	})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Connections > 0 && b.ValueSize > 0, "-connections and -value-size must be positive"),
			require(min(b.Nodes, b.RedisServers) > 0, "-nodes and -redis-servers must be positive"),
			require(min(b.Passed, b.Large) > smallCollection, "-passed and -large must be above 1000"),
			require(!b.TLS && b.Distribution == "", "-tls and -distribution are not supported here"))
	})
	b.values = workload.NewValues(b.Seed, 0)
	b.contenders, err = b.fleet(b.Nodes, fmt.Sprintf("a primary with %d replicas", b.RedisServers-1), redisStarter(b.RedisServers))
	if err := errors.Join(err, writeJSON(b.JSON, b, nil)); err != nil {
		return err
	}
	return b.withFleet(ctx, b.contenders, func() (err error) {
		b.printConditions(b.contenders)
		for _, c := range b.contenders {
			err = errors.Join(err, c.err)
		}
		fmt.Printf("\nNodes of Ringfort: %d.\n\n", b.Nodes)
		printHeader("command", "case", "op/s", "p50", "p99", "servers' CPU/op", "op/s vs first case", "CPU/op vs first case")
		for i := 0; i < len(parts) && err == nil; i++ {
			err = known[parts[i]](ctx)
		}
		printUnsettled(b.rows)
		return errors.Join(err, writeJSON(b.JSON, b, b.rows), failures(b.rows))
	})
}

// connect looks the leader up anew, because a split can move it.
func (c collectionCase) connect(ctx context.Context) (*redis.Client, error) {
	dial := func(address string) *redis.Client {
		return redis.NewClient(&redis.Options{Addr: address, ReadTimeout: stallTimeout, MaxRetries: -1})
	}
	if server, ok := c.on.system.(*redisServer); ok {
		return dial(server.address), nil
	}
	nodes := c.on.system.(*ringfort).nodes
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[0].RedisClusterAddress}})
	defer cluster.Close()
	leader, err := cluster.MasterForKey(ctx, c.key)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if (n.RedisClusterAddress != leader.Options().Addr) == c.forwarded {
			return dial(n.RedisAddress), nil
		}
	}
	return nil, fmt.Errorf("the leader %s is not a node of the cluster", leader.Options().Addr)
}

// trial makes one run of so many requests. It calls send with a command line for redis-benchmark.
type trial func(ctx context.Context, c collectionCase, conn *redis.Client, requests int, send func(string) error) error

// compare measures the cases in turns, and prints each in relation to the first.
func (b *collectionBenchmark) compare(ctx context.Context, label string, cases []collectionCase, run trial) error {
	var fleet []*contender
	for _, c := range cases {
		named := *c.on
		named.name, fleet = c.name, append(fleet, &named)
	}
	rows, err := b.inTurns(ctx, fleet, load{label, b.Loads[0].mix}, func(i int) job {
		return job{shape: shape{b.Connections, b.Connections}, measure: func(ctx context.Context, c *contender, _ job) (result, error) {
			conn, err := cases[i].connect(ctx)
			if err != nil {
				return result{}, err
			}
			defer conn.Close()
			b.ports[c] = redisPort{address: conn.Options().Addr}
			return b.calibrate(100*b.Connections, func(requests int) (r result, err error) {
				err = run(ctx, cases[i], conn, requests, func(line string) (err error) {
					r, err = b.execute(ctx, c, line, requests, fmt.Sprintf("-r %d %s", cases[i].size, line))
					return err
				})
				return r, err
			})
		}}
	})
	for _, r := range rows {
		r.printAs([]string{label, r.System}, fmt.Sprintf("%.0f", r.median(perSecond)), b.latency(r, p50), b.latency(r, p99),
			fmt.Sprintf("%.1f µs", r.median(serverCPU)), spread(perRound(r, rows[0], perSecond, quotient)), r.ratio(rows[0], serverCPU))
	}
	b.rows = append(b.rows, rows...)
	return err
}

// fill sends a command with the arguments for n elements, in batches.
func fill(ctx context.Context, conn *redis.Client, command, key string, n int, element func(i int) []any) (err error) {
	for i := 0; i < n && err == nil; {
		args := []any{command, key}
		for end := min(n, i+smallCollection); i < end; i++ {
			args = append(args, element(i)...)
		}
		err = conn.Do(ctx, args...).Err()
	}
	return err
}

func (b *collectionBenchmark) value(int) []any {
	return []any{b.values.Fill(make([]byte, b.ValueSize))}
}

func (b *collectionBenchmark) lastVariant() *contender { return b.contenders[len(b.contenders)-1] }

// moves rotates one list. Like a script that pops, each command runs on a view and removes an element.
func (b *collectionBenchmark) moves(ctx context.Context) error {
	const key = collectionTag + "ring"
	var cases []collectionCase
	for _, c := range b.contenders {
		cases = append(cases, collectionCase{name: c.name, on: c, key: key, size: smallCollection})
	}
	return b.compare(ctx, "RPOPLPUSH", cases, func(ctx context.Context, c collectionCase, conn *redis.Client, _ int, send func(string) error) error {
		if err := fill(ctx, conn, "RPUSH", key, c.size, b.value); err != nil {
			return err
		}
		return errors.Join(send("RPOPLPUSH "+key+" "+key), conn.Del(ctx, key).Err())
	})
}

func (b *collectionBenchmark) sizes(ctx context.Context) error {
	var cases []collectionCase
	for _, n := range []int{smallCollection, b.Large} {
		cases = append(cases, collectionCase{name: fmt.Sprint(n, " elements"), on: b.lastVariant(), key: fmt.Sprint(collectionTag, n), size: n})
	}
	conn, err := cases[0].connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	name := func(i int) string { return fmt.Sprintf("%012d", i) } // like __rand_int__
	for _, c := range cases {
		err = errors.Join(err,
			fill(ctx, conn, "HSET", c.key+"h", c.size, func(i int) []any { return slices.Insert(b.value(i), 0, any(name(i))) }),
			fill(ctx, conn, "ZADD", c.key+"z", c.size, func(i int) []any { return []any{i, name(i)} }),
			fill(ctx, conn, "RPUSH", c.key+"l", c.size, b.value))
	}
	settle(ctx, b.contenders, b.Duration, b.Settle)
	for _, line := range []string{
		"HGET KEYh __rand_int__",
		"LRANGE KEYl MIDDLE",
		"ZRANGE KEYz __rand_int__ +inf BYSCORE LIMIT 0 10",
		"ZADD KEYz __rand_int__ __rand_int__", // gives an existing member another score
	} {
		if err != nil {
			break
		}
		err = b.compare(ctx, strings.Fields(line)[0], cases, func(_ context.Context, c collectionCase, _ *redis.Client, _ int, send func(string) error) error {
			return send(strings.NewReplacer("KEY", c.key, "MIDDLE", fmt.Sprint(c.size/2, c.size/2+9)).Replace(line))
		})
	}
	return err
}
