package main

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// sandbox stands in for a user's machine. It has its own network, mounts and processes, so the
// default ports are free, the real firewall stays untouched, and nothing outlives the test.
type sandbox struct {
	t   *testing.T
	pid int
	env []string
}

// sandboxInit is the first process of a sandbox. It hides the directories that podman writes to
// whatever its settings are, and ends with its input, even if the test is killed.
const sandboxInit = `
mount -t proc proc /proc
for dir in /run /dev/shm /var/lib; do mount -t tmpfs tmpfs $dir; done
ip link set lo up
echo ready
cat
exit
`

// need fails the test unless a program is installed.
func need(t *testing.T, program, source string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Fatalf("%s is not in PATH: install %s (see docs/operate/install.md)", program, source)
	}
}

func newSandbox(t *testing.T) *sandbox {
	t.Helper()
	need(t, "ip", "iproute2")
	need(t, "nsenter", "util-linux")
	if os.Geteuid() != 0 {
		t.Fatal("this test creates namespaces, so it must run as root")
	}
	// The user's contexts and endpoints must not apply.
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	first := exec.Command("sh", "-ec", sandboxInit)
	first.Stderr = t.Output()
	first.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS, // Unlike Cloneflags, this also makes the mounts private.
	}
	in, err := first.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := first.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Start(); err != nil {
		t.Fatalf("create namespaces: %v", err)
	}
	t.Cleanup(func() {
		in.Close()
		if err := first.Wait(); err != nil {
			t.Errorf("sandbox: %v", err)
		}
	})
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("the sandbox did not start: %v", err)
	}
	return &sandbox{t: t, pid: first.Process.Pid, env: env}
}

// tool is a program in a sandbox, with the arguments that every call has.
type tool struct {
	*sandbox
	prefix []string
}

func (s *sandbox) tool(prefix ...string) tool { return tool{s, prefix} }

func (p tool) command(args ...string) *exec.Cmd {
	enter := []string{"--target", strconv.Itoa(p.pid), "--net", "--mount", "--pid", "--"}
	cmd := exec.Command("nsenter", slices.Concat(enter, p.prefix, args)...)
	cmd.Env = p.env
	return cmd
}

// run returns the standard output, and fails the test if the program fails.
func (p tool) run(args ...string) string {
	p.t.Helper()
	var stderr strings.Builder
	cmd := p.command(args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// await repeats a call until it succeeds.
func (p tool) await(args ...string) {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if p.command(args...).Run() == nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	p.run(args...)
}

// awaitOutput repeats a call until its output contains a text.
func (p tool) awaitOutput(want string, args ...string) {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		cmd := p.command(args...)
		out, err := cmd.CombinedOutput()
		if err == nil && strings.Contains(string(out), want) {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("%s does not print %q: %v\n%s", cmd, want, err, out)
		}
	}
}

// start runs a server until kill is called or the test ends. A failed test shows its output.
func (p tool) start(args ...string) (kill func()) {
	p.t.Helper()
	var log strings.Builder
	cmd := p.command(args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &log, &log, 10*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // The server is a child of nsenter.
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil {
			p.t.Error(err)
		}
		_ = cmd.Wait() // It reports the signal.
	})
	p.t.Cleanup(func() {
		if kill(); p.t.Failed() {
			p.t.Logf("%s:\n%s", cmd, &log)
		}
	})
	return kill
}
