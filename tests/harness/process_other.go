//go:build !linux

package harness

import (
	"fmt"
	"os"
	"os/exec"
)

// RunInside reports that mount namespaces need Linux and returns a failing exit code.
func RunInside(_, _ string) int {
	fmt.Fprintln(os.Stderr, "this test needs the mount namespaces of Linux")
	return 1
}

// EndWithParent does nothing: only the test's cleanup stops the command on this platform.
func EndWithParent(*exec.Cmd) {}
