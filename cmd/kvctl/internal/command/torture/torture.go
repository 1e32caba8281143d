package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/tests/torture"
)

type tortureFlags struct {
	torture.Options
	dir, report, problems, workloads, via string
}

// Command returns kvctl torture.
func Command(env *cmdenv.Env) *cobra.Command {
	var f tortureFlags
	cmd := &cobra.Command{
		Use:   "torture",
		Short: "Inject faults into a temporary cluster and check its guarantees",
		Long: `Start a temporary cluster on this machine, run client workloads against it while injecting faults,
and check the recorded history. The checks verify that reads were linearizable, that every
acknowledged write survived and took effect once, that watches missed no changes, and the other
guarantees in docs/concepts/consistency.md. No other cluster is affected.

` + wrap("Faults are drawn from --seed, up to --at-once at a time: ", torture.FaultNames()) + `.
At the end, unless faults are disabled, one node is temporarily started with an empty disk and a
file of another node is corrupted.

The fault "slow node" is injected only if --faults names it. It stops a node for 160 ms of every
200, for 5 to 40 seconds. The fault "disk slow" delays a node's syncs instead.

` + wrap("Workloads: ", torture.WorkloadNames()) + `.

The workloads cross-bank, cross-lists and cross-counters mix transactions over several shards with
operations on single keys. A run in which no such transaction was acknowledged is inconclusive. A
lock that remains a minute after the faults is a violation.

The workload queues runs only if --workloads names it. It uses lists on the Redis port as job queues
do, and checks that no element is lost, duplicated or reordered.

--via runs the workloads registers and counters through other ports, on shared keys and with
--workers for each port. These two are then the default workloads; any others still use gRPC. HTTP
clients use conditions and idempotency keys, and Redis clients use pipelines, WATCH, MULTI and EVAL.
A run in which one of the ports completed too few operations is inconclusive.

--leases tests cache leases. It adds the workload cache, whose clients read under leases, and checks
every hit. A run with fewer hits than --min-hits is inconclusive. Clock rates stay within what leases
assume. A client pause stops the client's callers and connections, but not its process.
` + wrap("The default faults are then: ", torture.LeaseFaultNames()) + `.
` + wrap("The default workloads are then: ", torture.LeaseWorkloadNames()) + `.

The workload read-through requires --leases, and runs only if --workloads names it. It reads a
simulated database through the Go read-through cache, while writers are killed, paused and canceled
at every step, a quota evicts entries, and a new value type is deployed. No read may return a value
that a finished change has replaced, or stay stale for longer than the cache allows.

The report is a single HTML page. It plots the faults against throughput and latency, and shows how
long each shard was unavailable and what each fault did. For a violation, it shows the operations
involved and the command that repeats the run. The seed determines the faults and the load but not
process scheduling, so reproducing a violation may take several runs. -o json prints the report as
JSON. In the summary, "judged" counts the operations and messages that were checked.

The run directory holds the data, logs, histories and report. It is removed if the run was clean, or
was interrupted before any problem was found. --dir chooses the directory and always keeps it. To
see the report of a clean run, pass --report or --dir. A second interrupt kills the nodes and exits
immediately.

The exit code is 0 for a clean run, ` + fmt.Sprint(exit.Unhealthy) + ` if a guarantee was violated, and ` + fmt.Sprint(exit.Unverified) + ` if the run could not be
completed or was inconclusive.`,
		Example: `  kvctl torture --nodes 5 --duration 1m --report torture.html
  kvctl torture --duration 10m --faults kill,pause,isolate --workloads registers,counters
  kvctl torture --duration 5m --faults 'slow node,disk slow' --at-once 1
  kvctl torture --workloads cross-bank,cross-lists,cross-counters
  kvctl torture --via grpc,http,redis,redis-cluster
  kvctl torture --leases --duration 5m --min-hits 1000000
  kvctl torture --leases --workloads read-through`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runTorture(cmd.Context(), env, f) },
	}
	flags := cmd.Flags()
	flags.IntVar(&f.Nodes, "nodes", 5, "number of nodes, 3 to 9")
	flags.IntVar(&f.Shards, "shards", 8, "number of shards")
	cmdline.DurationVar(flags, &f.Duration, "duration", time.Minute, "how long to inject faults, 5s to 24h")
	flags.Uint64Var(&f.Seed, "seed", 0, "random seed for the faults and the load; 0 picks one")
	flags.IntVar(&f.AtOnce, "at-once", torture.MaxAtOnce, "maximum number of concurrent faults, 1 to 3")
	flags.StringVar(&f.problems, "faults", "", "comma-separated faults to inject, or none (default all but slow node)")
	flags.StringVar(&f.workloads, "workloads", "", "comma-separated workloads to run (default all)")
	flags.StringVar(&f.via, "via", "grpc", "comma-separated ports to use: "+strings.Join(torture.PortNames(), ", "))
	flags.IntVar(&f.Workers, "workers", torture.DefaultWorkers, "number of workers per workload")
	flags.BoolVar(&f.LeaderLeases, "leader-leases", false, "run the nodes with leader leases")
	flags.BoolVar(&f.Leases, "leases", false, "test cache leases, with faults of clients and clock rates")
	flags.IntVar(&f.MinHits, "min-hits", 0, "lease hits that a run with --leases needs; 0 means 100 per second of --duration")
	flags.StringVar(&f.report, "report", "", "file for the HTML report (default report.html in the run directory)")
	flags.StringVar(&f.dir, "dir", "", "run directory to create and keep; it must not exist (default a temporary directory)")
	flags.BoolVar(&f.Secure, "secure", false, "run the cluster with mutual TLS")
	flags.StringVar(&f.Binary, "node-binary", "", "path of the kvnode binary (default the one next to kvctl or on $PATH)")
	flags.IntVar(&f.FirstPort, "first-port", 0, "first port to try for gRPC; 0 means 17401")
	return cmd
}

// wrap breaks an introduction and a list of words into lines of help.
func wrap(intro string, words []string) string {
	const width = 99
	var b strings.Builder
	b.WriteString(intro)
	line := len(intro)
	for i, word := range words {
		if i > 0 {
			b.WriteByte(',')
			if line += len(word) + 2; line > width {
				b.WriteByte('\n')
				line = len(word)
			} else {
				b.WriteByte(' ')
			}
		}
		b.WriteString(word)
	}
	return b.String()
}

func runTorture(ctx context.Context, env *cmdenv.Env, f tortureFlags) (err error) {
	if err := local.Supported(); err != nil {
		return err
	}
	o, kept := f.Options, f.dir != ""
	if o.Seed == 0 {
		o.Seed = rand.Uint64()>>33 | 1 // short enough to be typed
	}
	if o.Faults, err = torture.ParseFaults(f.problems); err != nil {
		return exit.Usagef("", "--faults: %w", err)
	}
	if f.workloads != "" {
		o.Workloads = strings.Split(f.workloads, ",")
	}
	o.Via = strings.Split(f.via, ",")
	if err := writable(f.report); err != nil {
		return exit.Usagef("specify a writable file", "--report: %w", err)
	}
	if o.Dir, err = tortureDir(f.dir); err != nil {
		return err
	}
	o.Note = func(s string) { env.Out.Note("%s", s) }
	o.Verify = func(ctx context.Context, endpoints []string, certs string) error {
		return verifyAt(ctx, env, endpoints, certs)
	}
	progress := tortureProgress(env.Out, o.Duration)
	o.Progress = progress.show
	if err := o.Validate(); err != nil {
		return errors.Join(exit.Usagef("", "%w", err), os.Remove(o.Dir))
	}
	env.Out.Note("seed %d, run directory %s", o.Seed, o.Dir)
	nodes, err := local.At(filepath.Join(o.Dir, "cluster"))
	if err != nil {
		return err
	}
	defer killAtSecondInterrupt(nodes, func() {
		if !kept {
			_ = os.RemoveAll(o.Dir)
		}
	})()
	report, err := torture.Run(ctx, o)
	progress.bar.Finish()
	interrupted := ctx.Err() != nil
	if report == nil {
		if !kept && (interrupted || !nodes.Exists()) { // else their logs say why they did not start
			err = errors.Join(err, os.RemoveAll(o.Dir))
		}
		return err
	}
	page, dir := f.report, o.Dir
	if page == "" {
		page = filepath.Join(o.Dir, "report.html")
	}
	err = errors.Join(report.Save(o.Dir), writePage(page, report))
	tells := report.Verdict == torture.Violated || report.Verdict == torture.Incomplete && !interrupted
	if !tells && !kept && err == nil {
		err, dir = os.RemoveAll(o.Dir), ""
		if f.report == "" {
			page = ""
		}
	}
	return errors.Join(printTorture(env.Out, report, page, dir), err)
}

// killAtSecondInterrupt has a second interrupt, which ends kvctl at once, kill the nodes
// as well, for they would go on without it, and clean up. The caller lets go when nothing
// is left to clean; interrupts are for nobody then, since kvctl ends.
func killAtSecondInterrupt(nodes *local.Cluster, clean func()) (letGo func()) {
	interrupts := make(chan os.Signal, 2)
	signal.Notify(interrupts, syscall.SIGINT, syscall.SIGTERM)
	over := make(chan struct{})
	var listener sync.WaitGroup
	listener.Go(func() {
		for range 2 {
			select {
			case <-interrupts:
			case <-over:
				return
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
		defer cancel()
		_ = nodes.Kill(ctx) // those that did not run are errors, too
		// The run may still be creating files, which would survive the cleanup.
		select {
		case <-over:
		case <-time.After(stopGrace):
		}
		clean()
		os.Exit(exit.Interrupted)
	})
	return func() {
		close(over)
		listener.Wait()
	}
}

// killTimeout is how long the kernel may take to end killed nodes.
const killTimeout = 5 * time.Second

// stopGrace is how long a run gets to end after its nodes were killed.
const stopGrace = 2 * time.Second

// writable is an error if a file cannot be written: better before a run of hours than
// after it. It leaves the file as it was. No path is fine.
func writable(path string) error {
	if path == "" {
		return nil
	}
	_, missing := os.Stat(path)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if err = file.Close(); missing != nil {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// tortureDir makes the directory of the run.
func tortureDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "ringfort-torture-")
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", exit.Usagef("specify a directory that does not exist yet", "--dir: %w", err)
	}
	return filepath.Abs(dir)
}

func writePage(path string, report *torture.Report) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(report.WriteHTML(file), file.Close())
}

// verifyAt compares all replicas of the cluster at these endpoints, which wants a user's
// certificate unless certs is empty.
func verifyAt(ctx context.Context, env *cmdenv.Env, endpoints []string, certs string) (err error) {
	there := &admin.Cluster{Target: config.Target{Endpoints: endpoints, Certs: certs}, Dial: env.Cluster.Dial, StatusTimeout: verifyAskTimeout}
	there.Security, err = cmdenv.TransportCredentials(env.Out, there.Target)
	if err != nil {
		return err
	}
	report, err := verify.Run(ctx, clusterops.NewVerifiedCluster(there, nil), func(verify.Result) {})
	if err != nil {
		return err
	}
	err = clusterops.VerdictOf(report)
	if !report.Agree {
		return fmt.Errorf("%w: %w", torture.ErrDiffer, err)
	}
	return err
}

// verifyAskTimeout bounds each question for the cluster's state.
const verifyAskTimeout = 5 * time.Second

// tortureBar shows how a run goes on: a bar on a terminal, a line now and then
// elsewhere.
type tortureBar struct {
	out  *output.Printer
	bar  *output.Bar
	last torture.Progress
}

// linesEvery is how often a line is written where no bar can move.
const linesEvery = 10 * time.Second

func tortureProgress(out *output.Printer, d time.Duration) *tortureBar {
	return &tortureBar{out: out, bar: out.NewBar("torture", int64(d/time.Second), false)}
}

func (t *tortureBar) show(p torture.Progress) {
	var active []string
	for _, k := range p.Active {
		active = append(active, string(k))
	}
	text := fmt.Sprintf("%s, %s ops/s, %d faults", p.Phase, humanize.Comma(int64(p.PerSecond)), p.Faults)
	if p.Phase != torture.PhaseFaults {
		text = p.Phase
	}
	if len(active) > 0 {
		text += ", active: " + strings.Join(active, ", ")
	}
	if len(p.Down) > 0 {
		text += fmt.Sprintf(", %d shards unavailable", len(p.Down))
	}
	if t.out.Progress {
		t.bar.Describe(text)
		t.bar.Add(int((p.Elapsed - t.last.Elapsed) / time.Second))
		t.last = p
		return
	}
	if p.Phase != t.last.Phase || p.Elapsed-t.last.Elapsed >= linesEvery {
		t.out.Note("%s  %s", p.Elapsed.Round(time.Second), text)
		t.last = p
	}
}

func printTorture(out *output.Printer, r *torture.Report, page, dir string) error {
	verdict := func() error {
		hint := "the report is " + page + "; data, logs and histories are in " + dir
		if dir == "" {
			hint = ""
		}
		switch r.Verdict {
		case torture.Clean:
			return nil
		case torture.Violated:
			return &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("guarantees were violated: %d violations; reproduce with: %s",
				len(r.Violations)+len(r.Wrong), r.Repeat), Hint: hint}
		}
		return &exit.Error{Code: exit.Unverified, Err: fmt.Errorf("the run is inconclusive: %s", strings.Join(r.Trouble, "; ")), Hint: hint}
	}()
	if out.WantsJSON() {
		return errors.Join(out.JSON(r), verdict)
	}
	var rows []string
	row := func(name, format string, args ...any) { rows = append(rows, name+"\t"+fmt.Sprintf(format, args...)) }
	row("verdict", "%s", r.Verdict)
	row("operations", "%s answered (%s/s), %s not applied, %s with unknown outcome", humanize.Comma(int64(r.Done)),
		humanize.Comma(int64(r.PerSecond)), humanize.Comma(int64(r.Failed)), humanize.Comma(int64(r.Unknown)))
	row("judged", "%s operations and messages (%s/s), by %d checkers", humanize.Comma(int64(r.Checked)), humanize.Comma(int64(r.CheckedPerSecond)), r.Checkers)
	if l := r.Leases; l != nil {
		row("lease hits", "%s (%s of absent keys), %s revocations", humanize.Comma(int64(l.Hits)), humanize.Comma(int64(l.AbsentHits)), humanize.Comma(int64(l.Revocations)))
	}
	if summary := r.ReadThroughSummary(); summary != "" {
		row("read-through", "%s", summary)
	}
	if r.Transactions > 0 {
		row("transactions", "%s acknowledged across shards", humanize.Comma(int64(r.Transactions)))
	}
	for _, p := range r.Ports {
		row("via "+string(p.Port), "%s reads, %s writes, %s refused, %s not applied, %s with unknown outcome", humanize.Comma(int64(p.Reads)),
			humanize.Comma(int64(p.Writes)), humanize.Comma(int64(p.Refused)), humanize.Comma(int64(p.NotApplied)), humanize.Comma(int64(p.Unknown)))
	}
	injected, missed, kinds := r.Injected()
	row("faults", "%d injected (%d kinds), %d more could not be injected; %d process restarts", injected, kinds, missed, r.Restarts)
	if len(r.Worst) > 0 {
		worst := r.Worst[0]
		for _, w := range r.Worst {
			if w.For > worst.For {
				worst = w
			}
		}
		row("longest outage", "%s on shard %d, from %s", worst.For.Round(time.Millisecond), worst.Shard, worst.From.Round(time.Millisecond))
	}
	if injected > 0 {
		row("recovery", "all shards answered within %s of a fault's end (p50), %s (p90), %s at most",
			r.Recovery.P50.Round(time.Millisecond), r.Recovery.P90.Round(time.Millisecond), r.Recovery.Max.Round(time.Millisecond))
	}
	for _, v := range r.Violations {
		row("violation", "%s: %s: key %s: %s", v.Checker, v.Anomaly, v.Key, v.Message)
	}
	for _, w := range r.Wrong {
		row("violation", "%s", w)
	}
	if page == "" {
		page = "none; a clean or interrupted run keeps its report only with --report or --dir"
	}
	row("report", "%s", page)
	return errors.Join(out.Table(rows[0], rows[1:]), verdict)
}
