package supervise

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/internal/clock"
)

// The test binary also plays the holder of the lease and the supervisor.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == Argument:
		os.Exit(Main(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == "hold":
		r, err := Run(Command{
			Args: os.Args[2:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
			Grace: 200 * time.Millisecond, Signals: make(chan os.Signal, 4),
			Policy: Policy{Graceful: os.Getenv("GRACEFUL") != ""},
		}, renewedLease{})
		fmt.Printf("%+v %v\n", r, err)
	default:
		m.Run()
	}
}

// renewedLease lasts for as long as its process runs.
type renewedLease struct{}

func (renewedLease) Context() context.Context  { return context.Background() }
func (renewedLease) ValidUntil() time.Duration { return clock.NewSystem().Boot() + 5*time.Second }

// holder is a process that runs a script under a lease.
type holder struct {
	*testing.T
	cmd    *exec.Cmd
	output *bufio.Reader
}

// hold returns when the script has printed "ready".
func hold(t *testing.T, script string, options ...func(*exec.Cmd)) holder {
	t.Parallel()
	r, w, err := os.Pipe()
	check(t, err)
	defer w.Close()
	check(t, r.SetReadDeadline(time.Now().Add(time.Minute)))
	h := holder{t, exec.CommandContext(t.Context(), os.Args[0], "hold", "sh", "-c", script), bufio.NewReader(r)}
	h.cmd.Stdout, h.cmd.SysProcAttr = w, &syscall.SysProcAttr{Setsid: true}
	for _, option := range options {
		option(h.cmd)
	}
	check(t, h.cmd.Start())
	t.Cleanup(func() { _, _ = h.cmd.Wait(), r.Close() })
	h.wantLine("ready")
	return h
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h holder) signalGroup(sig syscall.Signal) { check(h.T, syscall.Kill(-h.cmd.Process.Pid, sig)) }

func (h holder) wantLine(want string) {
	h.Helper()
	if got, err := h.output.ReadString('\n'); got != want+"\n" {
		h.Fatalf("got %q, %v; want %q", got, err, want)
	}
}

// wantEnd reads to the end of the output, which comes only when every process has exited.
func (h holder) wantEnd(want string) {
	h.Helper()
	if got, err := io.ReadAll(h.output); err != nil || !strings.Contains(string(got), want) {
		h.Fatalf("got %q, %v; want %q", got, err, want)
	}
}

// daemon starts a process that ignores SIGTERM, has its own session and has lost its parent.
const daemon = `(trap '' TERM; setsid sh -c 'echo ready; exec sleep 90' &); `

func TestADaemonDoesNotOutliveTheCommand(t *testing.T) {
	hold(t, daemon+"exit 3").wantEnd("Code:3 StartFailure: Expired:false Leftovers:true")
}

func TestNothingOutlivesAKilledHolder(t *testing.T) {
	h := hold(t, "trap '' TERM; "+daemon+"sleep 90")
	h.signalGroup(syscall.SIGKILL)
	h.wantEnd("")
}

func TestTheCommandOfASuspendedHolderIsStopped(t *testing.T) {
	r, w, err := os.Pipe()
	check(t, err)
	defer r.Close()
	defer w.Close()
	h := hold(t, "echo $$ >&3; echo ready; exec sleep 90", func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{w} })
	var id int
	_, err = fmt.Fscanln(r, &id)
	check(t, err)
	h.signalGroup(syscall.SIGSTOP)
	for syscall.Kill(id, 0) == nil {
		time.Sleep(pollInterval)
	}
	h.signalGroup(syscall.SIGCONT)
	h.wantEnd("Expired:true")
}

func TestTheCommandDoesNotOutliveAKilledSupervisor(t *testing.T) {
	hold(t, "sleep 90 & echo ready; kill -9 $PPID; wait").wantEnd("the supervisor process failed")
}

func TestSignalsAreForwarded(t *testing.T) {
	h := hold(t, "trap 'echo reload' HUP; echo ready; while sleep 0.1; do :; done")
	h.signalGroup(syscall.SIGHUP)
	h.wantLine("reload")
	h.signalGroup(syscall.SIGTERM)
	h.wantEnd("Code:143 StartFailure: Expired:false")
}

// The inner holder is graceful, so any signal for the worker would have come from the outer one.
func TestANestedHolderDecidesWhoIsAskedToStop(t *testing.T) {
	const service = `trap 'sleep 0.2; kill -9 $!; wait $!; echo worker $?; exit' TERM; sh -c 'echo ready; exec sleep 90' & wait`
	h := hold(t, `GRACEFUL=1 exec "$0" hold sh -c "$1"`, func(cmd *exec.Cmd) { cmd.Args = append(cmd.Args, os.Args[0], service) })
	h.signalGroup(syscall.SIGTERM)
	h.wantEnd("worker 137")
}

func TestNothingNestedOutlivesAKilledHolder(t *testing.T) {
	h := hold(t, `exec "$0" hold sh -c "$1"`, func(cmd *exec.Cmd) {
		cmd.Args = append(cmd.Args, os.Args[0], "trap '' TERM; "+daemon+"sleep 90")
	})
	h.signalGroup(syscall.SIGKILL)
	h.wantEnd("")
}

func TestLeftoversAreAskedToStopOnce(t *testing.T) {
	h := hold(t, `(trap 'echo stopping' TERM; echo ready; while :; do sleep 0.05; done) & wait`)
	h.signalGroup(syscall.SIGTERM)
	h.wantLine("stopping")
	h.wantLine("{Code:143 StartFailure: Expired:false Leftovers:true} <nil>")
}

func TestTheCommandCanUseTheTerminal(t *testing.T) {
	// In a background job or under test2json, SIGINT is ignored. Children inherit that unless it is handled.
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	defer keyboard.Close()
	check(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	check(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	defer tty.Close()

	const script = `trap 'echo interrupted' INT; trap 'exit 4' USR1; echo ready; read line; echo "$line"; while :; do sleep 0.1; done`
	h := hold(t, script, func(cmd *exec.Cmd) { cmd.Stdin, cmd.SysProcAttr.Setctty = tty, true })
	fmt.Fprintln(keyboard, "typed")
	h.wantLine("typed")
	fmt.Fprint(keyboard, "\x03")
	h.wantLine("interrupted")
	check(t, h.cmd.Process.Signal(syscall.SIGUSR1))
	h.wantLine("{Code:4 StartFailure: Expired:false Leftovers:false} <nil>") // and no second interrupt
}
