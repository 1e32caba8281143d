//go:build linux

package network

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// process runs in the background, at most until its test ends.
type process struct {
	pid    string
	kill   func()
	signal func(os.Signal) error
}

// spawn starts a command and appends its output to a file.
func spawn(t *testing.T, log string, cmd *exec.Cmd) process {
	t.Helper()
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	harness.Check(t, err)
	defer out.Close()
	cmd.Stdout = out
	cmd.Stderr = out
	if cmd.SysProcAttr == nil {
		// Linux may share the processors by session, so each process gets its own.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	}
	harness.Check(t, cmd.Start())
	kill := sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	return process{strconv.Itoa(cmd.Process.Pid), kill, cmd.Process.Signal}
}

// run returns the output of a command that must succeed. The lines are its input.
func run(t *testing.T, cmd *exec.Cmd, lines ...string) string {
	t.Helper()
	input := strings.Join(lines, "\n") + "\n"
	cmd.Stdin = strings.NewReader(input)
	result := harness.Start(cmd, cmd.Env).Wait()
	if result.Code != 0 {
		t.Fatalf("%v\nstdin: %s", result, input)
	}
	return result.Stdout
}
