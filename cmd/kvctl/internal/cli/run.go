package cli

import (
	"context"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/supervise"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/text/durations"
)

// System is what a run of kvctl gets from the operating system.
type System struct {
	Args   []string // without the program's name
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
	Getenv func(string) string
	// Progress says that Stderr is a terminal, where a progress bar can move.
	Progress bool
	// Dial, unless nil, opens the connections to the gRPC ports of nodes in place of TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// RaiseInterrupt, unless nil, ends the process by SIGINT where that is possible.
	RaiseInterrupt func()
	// Clock, unless nil, replaces the machine's clocks for backups and restores.
	Clock clock.Clock
}

// OS is the System of this process.
func OS() System {
	return System{
		Args: os.Args[1:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
		Progress: output.IsTerminal(os.Stderr), RaiseInterrupt: raiseInterrupt,
	}
}

// echoOfInterrupt is how long after an interrupt another one counts as the same:
// timeout(1) and some shells signal a process and then its group.
const echoOfInterrupt = 500 * time.Millisecond

// Main runs kvctl as this process and returns its exit code. The first
// interrupt ends the context, so that the command can report what it did; one that
// comes later, after echoOfInterrupt, ends the process at once.
func Main() int {
	if len(os.Args) > 1 && os.Args[1] == supervise.Argument {
		return supervise.Main(os.Args[2:])
	}
	delayFirstCollection()
	ctx, cancel := context.WithCancelCause(context.Background())
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT, syscall.SIGTERM)
	done := make(chan struct{})
	var listener sync.WaitGroup
	listener.Go(func() {
		heed(interrupts, done, func() { cancel(exit.ErrInterrupted) }, func() { signal.Stop(interrupts) })
	})
	defer cancel(nil)
	defer listener.Wait()
	defer close(done)
	return Run(ctx, OS())
}

// delayFirstCollection lets the heap reach 16 MB instead of 4 MB before the first garbage collection. A short
// command then ends without one, which saves a sixth of its CPU time. A long one continues as usual.
func delayFirstCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, usual)
}

// heed calls first at an interrupt, and after that letGo once a later one is not
// its echo any more. It returns early when done is closed.
func heed(interrupts <-chan os.Signal, done <-chan struct{}, first, letGo func()) {
	select {
	case <-interrupts:
		first()
	case <-done:
		return
	}
	select {
	case <-time.After(echoOfInterrupt):
		letGo()
	case <-done:
	}
}

// Run executes one command and returns its exit code.
func Run(ctx context.Context, system System) int {
	env := &cmdenv.Env{
		Stdin: system.Stdin, Getenv: system.Getenv, Clock: system.Clock,
		Out:     output.NewPrinter(system.Stdout, system.Stderr, system.Progress),
		Cluster: &admin.Cluster{Dial: system.Dial},
	}
	if env.Clock == nil {
		env.Clock = clock.NewSystem()
	}
	root := rootCommand(env)
	root.SetArgs(negativeNumber(root, system.Args))
	cmd, err := root.ExecuteContextC(ctx)
	env.Out.Finish()
	hints := advice.Advisor{Cluster: env.Cluster, LocalDir: local.Dir(cmd)}
	code := hints.Report(ctx, env.Out.Stderr, env.WantsErrorJSON(), err)
	// A shell goes on with its script after Ctrl-C, unless the signal has ended the command.
	if cmd.Name() == "lock" && code == exit.Interrupted && ctx.Err() != nil && system.RaiseInterrupt != nil {
		system.RaiseInterrupt()
	}
	return code
}

// raiseInterrupt returns on Windows, and if the process was started with SIGINT ignored.
func raiseInterrupt() {
	signal.Reset(os.Interrupt)
	self, err := os.FindProcess(os.Getpid())
	if err == nil && self.Signal(os.Interrupt) == nil {
		time.Sleep(time.Second) // another thread may get the signal
	}
}

// negativeNumber lets `kvctl add KEY -3` mean what it says: for pflag -3 is a flag,
// and no verb has one of that name. `kvctl expire KEY -5s` then hears what is wrong.
func negativeNumber(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	is := func(arg string) bool { _, err := strconv.ParseInt(arg, 10, 64); return err == nil }
	if err == nil && cmd.Name() == "expire" {
		is = func(arg string) bool { _, err := durations.ParseLifetime(arg); return err == nil }
	}
	if err != nil || cmd.Name() != "add" && cmd.Name() != "expire" || slices.Contains(args, "--") {
		return args
	}
	for i, arg := range args {
		if len(arg) > 1 && arg[0] == '-' && is(arg) {
			return slices.Concat(args[:i], args[i+1:], []string{"--", arg})
		}
	}
	return args
}
