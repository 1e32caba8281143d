package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/internal/rawconn"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/nodetest/faultinject"
)

// Exit codes. Scripts and kvctl rely on them.
const (
	exitOK           = 0
	exitOther        = 1
	exitUsage        = 2 // flags or configuration
	exitLocked       = 3 // data directory or node id in use
	exitAddressInUse = 4
	exitWrongCluster = 5 // or a format this build does not know, or a stale data directory
	exitDisk         = 6 // it failed
	exitHungDisk     = 7
	exitFailpoint    = faults.ExitCode // it came to the one at which a test wanted its end
)

func main() {
	abortOnPanic()
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	if len(args) > 0 && args[0] == "dump" {
		return runDump(args[1:])
	}
	hostname, err := os.Hostname()
	if err != nil {
		hostname = "" // then --name is required
	}
	command, args, err := subcommand(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, "kvnode:", err)
		return exitUsage
	}
	available := availableMemory(memlimit.FromCgroup, memlimit.FromSystem)
	load := func() (*config.Config, []config.Origin, error) {
		return config.Explain(args, config.Sources{
			Env: os.LookupEnv, EnvNames: envNames, ReadFile: config.ReadFile, Hostname: hostname,
			Memory: available,
		})
	}
	cfg, origins, err := load()
	var problems config.Problems
	switch {
	case errors.Is(err, config.ErrHelp):
		if config.WriteHelp(os.Stdout) != nil {
			return exitOther
		}
		return exitOK
	case errors.Is(err, config.ErrVersion):
		fmt.Println("kvnode " + version.String())
		return exitOK
	case errors.As(err, &problems):
		for _, f := range problems {
			fmt.Fprintln(os.Stderr, "kvnode: "+f)
		}
		fmt.Fprintln(os.Stderr, "kvnode: see kvnode --help")
		return exitUsage
	}
	switch command {
	case "config check":
		if cfg.Ignored != "" {
			fmt.Fprintln(os.Stderr, "kvnode:", cfg.Ignored)
			return exitUsage
		}
		if err := cfg.CheckCertificates(time.Now()); err != nil {
			fmt.Fprintln(os.Stderr, "kvnode:", err)
			return exitUsage
		}
		fmt.Println("the configuration is valid")
		return exitOK
	case "config show":
		return show(origins)
	}
	return runNode(cfg, origins, load)
}

func runNode(cfg *config.Config, origins []config.Origin, load loader) int {
	hangups := catchSignals()
	var injector *faultinject.Injector
	var output io.Writer = os.Stderr
	if cfg.FaultInjection {
		injector = newInjector()
		output = injector.LogOutput(output)
	}
	l := newLog(cfg, output)
	defer l.queue.Flush(lastWords)
	if injector != nil {
		injector.LinesDropped(l.queue.Dropped)
	}
	if cfg.Ignored != "" {
		l.Warn(cfg.Ignored)
	}
	if err := slackenTimers(); err != nil {
		l.Debug("cannot set the timer slack; keeping the default", "error", err)
	}
	limitMemory(l.Logger, memlimit.FromCgroup, uint64(node.OffHeapBytes(cfg)))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go returnMemory(ctx, allocatedBytes, debug.FreeOSMemory)
	reload := &reloader{hangups: hangups, load: load, log: l, started: origins, level: cfg.LogLevel}
	if err := serve(cfg, l, reload, injector); err != nil {
		l.Error("kvnode is exiting because of an error", "error", err, "exit_code", exitCode(err))
		return exitCode(err)
	}
	return exitOK
}

func envNames() []string {
	var names []string
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		names = append(names, name)
	}
	return names
}

// subcommand takes the words off that come before the flags.
func subcommand(args []string) (command string, rest []string, err error) {
	if len(args) == 0 || args[0] != "config" {
		return "", args, nil
	}
	verb := ""
	if len(args) > 1 {
		verb = args[1]
	}
	switch verb {
	case "check", "show":
		return "config " + verb, args[2:], nil
	case "--help", "-help", "-h":
		return "", args[1:], nil
	}
	return "", nil, errors.New("config requires a subcommand: use kvnode config check [flags] to validate the configuration, " +
		"or kvnode config show [flags] to print the value and source of every setting")
}

// show prints the settings in the form of a configuration file. Those that nobody has
// set and that have no default value are comments.
func show(origins []config.Origin) int {
	for _, o := range origins {
		line := fmt.Sprintf("%s: %q", o.Name, o.Value)
		if o.Unset {
			line = "# " + o.Name + ":"
		}
		if _, err := fmt.Printf("%-40s # %s\n", line, o.Source); err != nil {
			return exitOther
		}
	}
	return exitOK
}

// serve runs the node until SIGINT or SIGTERM; a second signal ends the process
// at once. injector is nil unless fault injection is on.
func serve(cfg *config.Config, l *log, reload *reloader, injector *faultinject.Injector) (err error) {
	deps := machine(l)
	if injector != nil {
		if deps, err = injector.Wrap(deps, cfg.DataDir); err != nil {
			return err
		}
		l.Warn("FAULT INJECTION IS ON: anyone who can reach the admin listener can break this node", "admin", cfg.AdminListen)
	}
	if cfg.AuditLog != "" {
		audit, flush, err := openAudit(cfg.AuditLog, l)
		if err != nil {
			return err
		}
		defer flush()
		deps.Audit = audit
	}
	n, err := node.New(*cfg, deps)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // the next signal has its default effect
	go tellSupervisor(ctx, n.Started())
	go reload.run(ctx, n.ReloadCertificates) // not waited for: it may be reading from a hung disk
	switch err = awaitDNS(ctx, cfg, deps.Resolver, l.Logger); {
	case ctx.Err() != nil:
		err = nil // told to stop before it started
	case err == nil:
		err = n.Run(ctx)
	}
	if injector != nil {
		err = errors.Join(err, injector.Close())
	}
	return err
}

// tellSupervisor lets systemd know when the node answers, and that it ends. Nobody may listen, and
// the node does not need it.
func tellSupervisor(ctx context.Context, started <-chan struct{}) {
	select {
	case <-started:
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady)
		<-ctx.Done()
	case <-ctx.Done():
	}
	_, _ = daemon.SdNotify(false, daemon.SdNotifyStopping)
}

// machine is the real world.
func machine(l *log) node.Deps {
	return node.Deps{
		FS:     vfs.Default,
		Clock:  clock.NewSystem(),
		Random: rand.Reader,
		Listen: rawconn.Listen,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return rawconn.Dial(ctx, address, node.UserTimeout)
		},
		Resolver: net.DefaultResolver,
		StartGossip: func(o gossip.Options) (node.Gossip, error) {
			g, err := gossip.Start(o)
			if err != nil {
				return nil, err // not a nil *Gossip inside an interface
			}
			return g, nil
		},
		Fatal: func(err error) {
			// P10: whatever is in flight stays unanswered, so nothing that the disk
			// may not hold is acknowledged. Whoever reads the log may be stuck on the
			// same disk, and is not waited for.
			l.Error(fatalReason(err)+": kvnode is exiting immediately", "error", err, "exit_code", fatalCode(err))
			l.queue.Flush(lastWords)
			os.Exit(fatalCode(err))
		},
		Logger:    l.Logger,
		OpenFiles: openFiles(),
		Memory:    availableMemory(memlimit.FromCgroup, memlimit.FromSystem),
		Usage:     func() (time.Duration, uint64) { return platform.CPUTime(), platform.ResidentMemory() },
		CPUQuota:  func() float64 { return platform.CPUQuota(os.DirFS("/")) },
		Backups:   backupjob.ProcessEnvironment(os.Getenv, availableMemory(memlimit.FromCgroup, memlimit.FromSystem)),
		LogLevel:  l.level,
		Version:   version.Get().Version,
	}
}

// lastWords is how long the log may take to be written at the end.
const lastWords = time.Second

// fatalCode is the exit code for the reason of a Fatal.
func fatalCode(err error) int {
	switch {
	case errors.Is(err, kverr.Format):
		return exitWrongCluster
	case node.HungDisk(err):
		return exitHungDisk
	case outOfFiles(err):
		return exitOther
	}
	return exitDisk
}

// fatalReason is what the log calls it. Nobody shall change a disk for a build that
// does not know what another one wrote, or for want of space or file descriptors.
func fatalReason(err error) string {
	switch {
	case errors.Is(err, kverr.Format):
		return "unknown format"
	case outOfFiles(err):
		return "out of file descriptors (raise the open file limit)"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "full disk"
	}
	return "disk failure"
}

func outOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func exitCode(err error) int {
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, identity.ErrLocked), errors.Is(err, membership.ErrDuplicate):
		return exitLocked
	case errors.Is(err, syscall.EADDRINUSE):
		return exitAddressInUse
	case errors.Is(err, kverr.WrongCluster), errors.Is(err, kverr.Format), errors.Is(err, generation.ErrStale):
		return exitWrongCluster
	case errors.Is(err, kverr.Invalid):
		return exitUsage
	}
	for _, disk := range []error{syscall.EIO, syscall.ENOSPC, syscall.EROFS, syscall.EDQUOT} {
		if errors.Is(err, disk) {
			return exitDisk
		}
	}
	return exitOther
}
