//go:build linux

package network

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	withFaults = flag.Bool("network.faults", false, "drop real packets between nodes; needs root, and takes a minute per fault")
	stability  = flag.Duration("network.stability", 0, "how long each condition of TestStability lasts; needs root")
	before     = flag.String("network.before", "", "directory with the kvnode and kvctl that TestStability compares with (default the last release)")
	keep       = flag.String("network.keep", "", "directory in which to keep the logs, statuses and metrics")
)

// programsVariable names the directory of the programs. It is set only inside the test's namespaces.
const programsVariable = "RINGFORT_NETWORK_TEST_PROGRAMS"

const deployDir = "../../../deploy"

func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	switch {
	case !*withFaults && *stability == 0:
		m.Run()
	case os.Getpid() == 1 && os.Getenv(programsVariable) != "":
		err = runInside(m)
	default:
		err = isolate()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "network tests:", err)
		os.Exit(1)
	}
}

// isolate runs the test binary again in new namespaces, and removes its files however it ends. The
// programs are built first, because no modules can be downloaded in there.
func isolate() error {
	if os.Geteuid() != 0 {
		return errors.New("creating namespaces needs root; run make fault-network, which uses sudo")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := os.MkdirTemp("", "ringfort-network-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	programs := filepath.Join(dir, "bin")
	if err := harness.Install(programs); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	if *stability > 0 && *before == "" {
		release, err := harness.Releases[len(harness.Releases)-1].Programs()
		if err != nil {
			return err
		}
		cmd.Args = append(cmd.Args, "-network.before", release)
	}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + dir, programsVariable + "=" + programs}
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGKILL,
	}
	return cmd.Run()
}

func runInside(m *testing.M) error {
	// nsenter finds a host by its process ID, which only a new /proc shows.
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	m.Run()
	return nil
}
