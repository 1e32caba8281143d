package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// stallBench measures what a fault of one node costs the clients.
type stallBench struct {
	bin                    string
	variant                variant
	systems                []string
	faults                 []nodeFault
	pauses, count          int
	slowFor                time.Duration
	deadline, etcdDeadline time.Duration
	logs                   string // the directory for the servers' logs; empty without -v
}

// target is a cluster of three nodes, one of which is the victim of the next fault.
type target interface {
	// chooseVictim waits until the cluster is whole, and picks a leader for the fault of that number.
	chooseVictim(ctx context.Context, number int) (name string, err error)
	victimLeads(ctx context.Context) (bool, error)
	victimPID() int
	endVictim(ctx context.Context, graceful bool) error
	startVictim(ctx context.Context) error
	// ports returns clients that do not depend on the victim, and a function that closes them.
	ports(ctx context.Context) ([]port, func(), error)
	logFiles() map[string]string // by node
	stop()
}

func runStalls(ctx context.Context, args []string) (err error) {
	var b stallBench
	f := flag.NewFlagSet("peers stalls", flag.ExitOnError)
	f.StringVar(&b.bin, "bin", "bin", "directory of kvnode and etcd; they are also looked for on PATH")
	f.Func("ringfort", "another Ringfort `variant`, name=[path/to/kvnode][,shards=N][,--node-flag=value...]", func(text string) (err error) {
		b.variant, err = parseVariant(text)
		return err
	})
	listFlag(f, &b.systems, "systems", "etcd,ringfort", "the systems to measure", func(name string) (string, error) {
		return name, require(name == "etcd" || name == "ringfort", "the systems are etcd and ringfort")
	})
	listFlag(f, &b.faults, "faults", "kill,pause,restart,cut,slow-cpu,slow-disk", "the faults to inject", parseNodeFault)
	f.IntVar(&b.pauses, "pauses", 50, "number of pauses")
	f.IntVar(&b.count, "count", 5, "number of kills, of restarts and of cuts")
	f.DurationVar(&b.slowFor, "slow-for", 30*time.Second, "how long a node is slow before the last percentile is measured")
	f.DurationVar(&b.deadline, "deadline", 10*time.Second, "deadline of each attempt on Ringfort")
	f.DurationVar(&b.etcdDeadline, "etcd-deadline", 50*time.Millisecond, "deadline of each attempt on etcd")
	verbose := f.Bool("v", false, "print the time and the stalls of each fault, and keep the servers' logs")
	parse(f, args, func() error {
		return require(min(b.pauses, b.count) > 0 && min(b.slowFor, b.deadline, b.etcdDeadline) > 0, "counts and durations must be positive")
	})
	if *verbose {
		if b.logs, err = os.MkdirTemp("", "peers-logs-"); err != nil {
			return err
		}
		defer note("The servers' logs are in %s.", b.logs)
	}
	return b.run(ctx)
}

func (b *stallBench) run(ctx context.Context) (failed error) {
	fmt.Printf("%d processors, %s\n\n", runtime.NumCPU(), runtime.Version())
	binaries := map[string]string{}
	for _, system := range b.systems {
		binary, version, err := b.find(system)
		if err != nil {
			return err
		}
		binaries[system] = binary
		fmt.Printf("- %s\n", version)
	}
	var rows [][]string
	for _, f := range b.faults {
		results := stallResults{}
		for _, system := range b.systems {
			if ctx.Err() != nil || system == "etcd" && f.internal {
				continue
			}
			note("%s %s: %s", timestamp(time.Now()), system, f.name)
			if err := b.onNewCluster(ctx, system, binaries[system], f, results); err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", system, f.name, err))
				results.fail(system)
			}
		}
		rows = append(rows, b.rows(f, results)...)
	}
	printStalls(rows)
	return errors.Join(failed, ctx.Err())
}

func (b *stallBench) find(system string) (binary, version string, err error) {
	if system == "ringfort" {
		binary, version, err = b.variant.find(b.bin)
		return binary, fmt.Sprintf("%s, attempts of %v", version, b.deadline), err
	}
	binary, version, err = find(b.bin, "etcd")
	return binary, fmt.Sprintf("etcd %s, attempts of %v", versionNumber.FindString(version), b.etcdDeadline), err
}

// onNewCluster gives each kind of fault its own cluster, because a cluster remembers a slow node.
func (b *stallBench) onNewCluster(ctx context.Context, system, binary string, f nodeFault, results stallResults) (err error) {
	dir, err := os.MkdirTemp("", "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var t target
	if s := (setup{dir: dir, binary: binary}); system == "etcd" {
		t, err = startEtcdTarget(s, b.etcdDeadline)
	} else {
		t, err = startRingfortTarget(ctx, s, b.variant.withInjection(f.internal), b.deadline)
	}
	if err != nil {
		return err
	}
	defer t.stop()
	return errors.Join(b.repeat(ctx, t, f, results), keepLogs(b.logs, system+"-"+f.name, t.logFiles()))
}

// keepLogs links the logs into dir, unless that is empty, so that they outlive their cluster.
func keepLogs(dir, cluster string, files map[string]string) (err error) {
	if dir == "" {
		return nil
	}
	for node, path := range files {
		err = errors.Join(err, os.Link(path, filepath.Join(dir, cluster+"-"+node+".log")))
	}
	return err
}

func (b *stallBench) times(f nodeFault) int {
	switch {
	case f.slow:
		return 1
	case f.name == "pause":
		return b.pauses
	}
	return b.count
}

var errNotLeading = errors.New("the victim lost its leadership before the fault")

func (b *stallBench) repeat(ctx context.Context, t target, f nodeFault, results stallResults) error {
	const spareTries = 3
	for number, done := 0, 0; done < b.times(f); number++ {
		switch err := b.once(ctx, t, f, number, results); {
		case err == nil:
			done++
		case errors.Is(err, errNotLeading) && number < 2*done+spareTries:
			note("%v; choosing another", err)
		default:
			return err
		}
	}
	return nil
}

// once injects one fault under the writers of all ports, and heals it.
func (b *stallBench) once(ctx context.Context, t target, f nodeFault, number int, results stallResults) error {
	victim, err := t.chooseVictim(ctx, number)
	if err != nil {
		return err
	}
	ports, closePorts, err := t.ports(ctx)
	if err != nil {
		return err
	}
	defer closePorts()
	var began time.Time
	heal := noHealing
	traces, err := writeDuring(ctx, ports, func(ctx context.Context) error {
		// The random part keeps faults out of step with heartbeats and timers.
		before, after := 250*time.Millisecond+rand.N(500*time.Millisecond), time.Duration(0)
		if f.slow {
			before, after = before+healthyWindows*percentileWindow, b.slowFor+percentileWindow
		}
		if err := clock.Sleep(ctx, before); err != nil {
			return err
		}
		leads, err := t.victimLeads(ctx)
		if err != nil {
			return err
		}
		if !leads {
			return errNotLeading
		}
		began = time.Now()
		if heal, err = f.inject(ctx, t); err != nil {
			return err
		}
		return clock.Sleep(ctx, after)
	})
	if err := errors.Join(err, heal(ctx)); err != nil {
		return err
	}
	if b.logs != "" {
		note("%s %s %d of %s", timestamp(began), f.name, number+1, victim)
	}
	for i, p := range ports {
		o := outcome{began, traces[i]}
		results[p.name] = append(results[p.name], o)
		if b.logs != "" {
			note("  %-9s %s", p.name, b.details(f, o))
		}
	}
	return nil
}

func timestamp(t time.Time) string { return t.Format("15:04:05.000") }

// withInjection adds the flag for internal faults if it is needed. It slows every connection down.
func (v variant) withInjection(needed bool) variant {
	if needed {
		v.Flags = append(slices.Clone(v.Flags), "--fault-injection")
	}
	return v
}
