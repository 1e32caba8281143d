package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/bench"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/workload"
)

// benchCacheBytes limits the cache of each client object with --leases.
const benchCacheBytes = 64 << 20

// Command returns kvctl bench.
func Command(env *cmdenv.Env) *cobra.Command {
	var cfg bench.Config
	var connections int
	var keepKeys bool
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure throughput and latency under a generated load",
		Long: `Measure throughput and latency. By default the load is a closed loop: each of --clients sends one
operation at a time, on random keys, for --duration after --warmup. Loads that include reads write
all keys first.

--load is put, get, mixed (see --read-ratio), percentages of gets and puts such as 95/5, or a YCSB
mix: ycsb-a (50/50), ycsb-b (95/5), ycsb-c (gets only) or ycsb-f (half gets, half
read-modify-writes). Keys are zipfian for the YCSB mixes and uniform otherwise, unless
--distribution is given.

With --rate the load is an open loop: operations are scheduled at fixed times, and latency is
measured from the scheduled time. Operations that no client was free to send before the end are
reported as unsent, which means that the cluster or the number of --clients cannot sustain the rate.

Clients that share a client object are batched together. To model independent processes, set
--connections to the number of processes.

With --leases each client object has a 64 MiB cache and asks for cache leases on --key-prefix. The
report then shows the hits, the revocations, and the reasons why reads got no lease, which
docs/develop/cache.md explains.

In the report, "merged" shows how well operations were batched, and "unrest" counts retries,
redirects, elections and overload rejections. "longest gap" is the longest time without a successful
operation on any one shard (longest_gap) and on all keys (longest_gap_all), including the time at
the start and end of the measurement. With few clients or slow operations it is an upper bound,
because a shard may have received no requests.

-o json prints load, clients, connections, value_size, keys, read_ratio, duration_s, operations,
ops_per_second, errors (by kind), in_doubt, latency_us, get_latency_us, put_latency_us (count, mean,
p50, p95, p99, p99_9, max), longest_gap (ms, at_s, shard), longest_gap_all, operations_per_frame
(sent by the clients), operations_per_server_frame, operations_per_entry (writes in one Raft entry),
entries_per_log_sync, log_syncs_per_second, reads_per_round, server_cpu_us_per_operation (all
nodes), client_cpu_us_per_operation (kvctl), client_retries, client_redirects, elections_won,
overloaded, incomplete_nodes (restarted or unreachable nodes, whose counters are excluded),
distribution, rate, unsent and read_modify_write_latency_us. With --leases it also prints leases
(hits, hit_ratio, granted, revocations, and refused by reason).

Errors are counted and do not stop the run. Exit code 5 means that no operation succeeded. The keys
remain after the run; remove them with kvctl delete-range bench/ --yes.`,
		Example: "  kvctl bench --load mixed --clients 64 --duration 10s --value-size 256 --keys 100000\n" +
			"  kvctl bench --load ycsb-b --clients 256 --connections 64 --rate 5000\n" +
			"  kvctl bench --leases --read-ratio 0.999 --distribution zipfian --connections 16",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Preload = !keepKeys
			if err := cfg.Validate(); err != nil {
				return exit.Usagef("", "%w", err)
			}
			if connections < 1 || connections > cfg.Clients {
				return exit.Usagef("", "--connections: %d is not between 1 and --clients", connections)
			}
			return runBench(cmd.Context(), env, cfg, connections)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.Load, "load", bench.LoadMixed, "put, get, mixed, ycsb-a, ycsb-b, ycsb-c, ycsb-f, or gets/puts such as 95/5")
	f.StringVar((*string)(&cfg.Distribution), "distribution", "", "uniform or zipfian keys (default: zipfian for the YCSB mixes, otherwise uniform)")
	f.Float64Var(&cfg.Rate, "rate", 0, "total operations per second across all clients; 0 means a closed loop")
	f.IntVar(&cfg.Clients, "clients", 64, "number of concurrent clients, each with one operation in flight")
	f.IntVar(&connections, "connections", 1, "number of client objects, each with its own connections to the nodes")
	cmdline.DurationVar(f, &cfg.Duration, "duration", 10*time.Second, "duration of the measurement")
	cmdline.DurationVar(f, &cfg.Warmup, "warmup", time.Second, "how long to run the load before measuring")
	f.IntVar(&cfg.ValueSize, "value-size", 256, "`size` of each value, in bytes or with a unit")
	cmdline.AcceptSize(f, "value-size")
	f.IntVar(&cfg.Keys, "keys", 10_000, "number of keys")
	f.Float64Var(&cfg.ReadRatio, "read-ratio", 0.5, "fraction of operations that are reads, with --load mixed")
	f.StringVar(&cfg.Prefix, "key-prefix", "bench/", "prefix of the generated keys")
	cmdline.RefuseEmpty(f, "key-prefix", "omit --key-prefix to use bench/; without a prefix the benchmark could overwrite application keys")
	f.BoolVar(&cfg.Leases, "leases", false, "serve reads from client caches, under cache leases on --key-prefix")
	f.Uint64Var(&cfg.Seed, "seed", 1, "random seed for choosing keys and operations")
	cmdline.Complete(cmd, "load", []string{bench.LoadPut, bench.LoadGet, bench.LoadMixed, "ycsb-a", "ycsb-b", "ycsb-c", "ycsb-f"})
	cmdline.Complete(cmd, "distribution", []string{string(workload.Uniform), string(workload.Zipfian)})
	f.BoolVar(&keepKeys, "no-preload", false, "do not write the keys first; reuse those of an earlier run")
	return cmd
}

func runBench(ctx context.Context, env *cmdenv.Env, cfg bench.Config, connections int) error {
	p := &probe{out: env.Out, conns: admin.Pool{Cluster: env.Cluster}}
	defer p.conns.Close()
	var opts []client.Option
	if cfg.Leases {
		opts = append(opts, client.WithCache(benchCacheBytes), client.WithLeases(cfg.Prefix))
	}
	var kvs []bench.KV
	for range connections {
		c, err := env.OpenClient(ctx, env.Flags.Database.Number, opts...)
		if err != nil {
			return err
		}
		defer c.Close()
		p.clients = append(p.clients, c)
		kvs = append(kvs, store{c})
	}
	report, err := bench.Run(ctx, cfg, kvs, p, func(s string) { env.Out.Note("%s", s) })
	if report == nil {
		return err
	}
	if printErr := printBench(env.Out, report); printErr != nil {
		return printErr
	}
	if err == nil && report.Operations == 0 {
		failed := &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("no operation succeeded: %s", errorList(report.Errors))}
		if report.Errors["not_found"] > 0 && len(report.Errors) == 1 {
			failed.Hint = "omit --no-preload, or pass the --key-prefix and --keys of an earlier run"
		}
		return failed
	}
	return err
}

func printBench(out *output.Printer, r *bench.Report) error {
	if out.WantsJSON() {
		return out.JSON(r)
	}
	var rows []string
	row := func(name, format string, args ...any) { rows = append(rows, name+"\t"+fmt.Sprintf(format, args...)) }
	count := func(n int, singular, plural string) string {
		return fmt.Sprintf("%d %s", n, english.PluralWord(n, singular, plural))
	}
	row("load", "%s, %s, %s, %s of %s, %.1f s", r.Load,
		count(r.Clients, "client", ""), count(r.Conns, "connection", ""),
		count(r.Keys, "key", "keys"), count(r.ValueSize, "byte", ""), r.Seconds)
	if r.Distribution != string(workload.Uniform) {
		row("distribution", "%s", r.Distribution)
	}
	if r.Rate > 0 {
		row("fixed rate", "%s/s, %s scheduled but not sent", humanize.Commaf(r.Rate), humanize.Comma(int64(r.Unsent)))
	}
	row("operations", "%s, %s/s", humanize.Comma(int64(r.Operations)), humanize.Comma(int64(r.PerSecond)))
	row("errors", "%s", errorList(r.Errors))
	for _, l := range []struct {
		name string
		bench.Latency
	}{{"get", r.GetLatency}, {"put", r.PutLatency}, {"read-modify-write", r.RMWLatency}} {
		if l.Count > 0 {
			row(l.name+" latency", "p50 %s  p95 %s  p99 %s  p99.9 %s  max %s",
				output.Micros(l.P50), output.Micros(l.P95), output.Micros(l.P99), output.Micros(l.P999), output.Micros(l.Max))
		}
	}
	if l := r.Leases; l != nil {
		row("leases", "%s hits (%.1f%% of reads), %s granted, %s revoked", humanize.Comma(int64(l.Hits)), 100*l.HitRatio,
			humanize.Comma(int64(l.Granted)), humanize.Comma(int64(l.Revocations)))
		row("leases refused", "%s", errorList(l.Refused))
	}
	if r.NodesUnknown {
		row("longest gap", "%.1f ms on all keys", r.OverallGap.Milliseconds)
		row("merged", "%.1f operations per frame", r.OpsPerFrame)
		row("CPU per operation", "%.1f µs in kvctl", r.ClientCPUMicros)
		row("unrest", "%s, %s", count(int(r.Retries), "retry", "retries"), count(int(r.Redirects), "redirect", ""))
		row("not counted", "all nodes (no view permission, restarted or unreachable)")
		return out.Table(rows[0], rows[1:])
	}
	row("longest gap", "%.1f ms on shard %d at %.1f s; %.1f ms on all keys",
		r.LongestGap.Milliseconds, r.LongestGap.Shard, r.LongestGap.AtSeconds, r.OverallGap.Milliseconds)
	row("merged", "%.1f operations per frame, %.1f writes per entry, %.1f entries per log sync, %.1f reads per round",
		r.OpsPerFrame, r.OpsPerEntry, r.EntriesPerSync, r.ReadsPerRound)
	row("CPU per operation", "%.1f µs on the nodes, %.1f µs in kvctl", r.ServerCPUMicros, r.ClientCPUMicros)
	row("unrest", "%s, %s, %s, %d refused for overload", count(int(r.Retries), "retry", "retries"),
		count(int(r.Redirects), "redirect", ""), count(int(r.ElectionsWon), "election", ""), r.Overloaded)
	if len(r.Incomplete) > 0 {
		row("not counted", "%s (restarted or unreachable)", strings.Join(r.Incomplete, ", "))
	}
	return out.Table(rows[0], rows[1:])
}

func errorList(errors map[string]uint64) string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(errors)) {
		parts = append(parts, fmt.Sprintf("%d %s", errors[kind], kind))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// store is a client as the loads of bench see it.
type store struct{ client *client.Client }

func (s store) Put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s store) Get(ctx context.Context, key string) ([]byte, error) {
	item, err := s.client.Get(ctx, key)
	return item.Value, err
}
