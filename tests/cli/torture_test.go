package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// Whoever interrupts a torture, once or again and again, has no nodes and no files left.
func TestAnInterruptedTortureLeavesNothing(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for name, again := range map[string]time.Duration{"once": time.Hour, "again and again": 100 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			c := running(exec.CommandContext(t.Context(), "env", "TMPDIR="+home, filepath.Join(theCluster.bin, "kvctl"),
				"torture", "--nodes", "3", "--duration", "5m", "--first-port", firstPort))
			harness.Eventually(t, "three nodes run", time.Minute, func() bool { return nodesIn(t, home) == 3 })
			ended := make(chan harness.Result, 1)
			go func() { ended <- c.Wait() }()
			interrupt(t, c, ended, again)
			if n := nodesIn(t, home); n > 0 {
				t.Errorf("%d nodes still run", n)
			}
			if left, err := os.ReadDir(home); len(left) > 0 || err != nil {
				t.Errorf("it left %v, %v", left, err)
			}
		})
	}
}

// interrupt interrupts a command every so often until it has ended.
func interrupt(t *testing.T, c *harness.Command, ended <-chan harness.Result, every time.Duration) {
	t.Helper()
	for {
		_ = c.Cmd.Process.Signal(os.Interrupt) // it may have ended
		select {
		case r := <-ended:
			if r.Code != 130 {
				t.Error(r)
			}
			return
		case <-time.After(every):
		}
	}
}

// nodesIn counts the processes that have their data below a directory.
func nodesIn(t *testing.T, dir string) (n int) {
	t.Helper()
	if runtime.GOOS != "linux" {
		out, err := exec.Command("ps", "-A", "-ww", "-o", "args=").Output()
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Count(out, []byte("--data-dir "+dir))
	}
	processes, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range processes {
		if args, err := os.ReadFile(p); err == nil && bytes.Contains(args, []byte("--data-dir\x00"+dir)) {
			n++
		}
	}
	return n
}
