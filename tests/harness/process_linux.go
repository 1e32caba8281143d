package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// RunInside runs this test binary again where its mounts are nobody else's, with a
// variable set that tells it so, and returns its exit code. The Go runtime makes all
// mounts private there.
func RunInside(variable, value string) int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), variable+"="+value)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return max(exit.ExitCode(), 1)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "a mount namespace for the test:", err)
		return 1
	}
	return 0
}

// EndWithParent has the kernel kill the command if the test process dies without cleaning up.
func EndWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
