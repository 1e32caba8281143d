package seaweed

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var command = flag.String("seaweed.command", "", "a program and its arguments to run with a server; empty skips the test")

// TestCommand gives a server to a program that is not a test, such as a benchmark.
func TestCommand(t *testing.T) {
	words := strings.Fields(*command)
	if len(words) == 0 {
		t.Skip("needs -seaweed.command")
	}
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Env = append(os.Environ(), Start(t, "127.0.0.1", 26771).Env...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	harness.Check(t, cmd.Run())
}
