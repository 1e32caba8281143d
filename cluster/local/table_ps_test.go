package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func useTable(t *testing.T, table processTable) {
	before := processes
	processes = table
	t.Cleanup(func() { processes = before })
}

// This is how macOS manages a local cluster.
func TestClusterWithoutProc(t *testing.T) {
	ps, err := exec.LookPath("ps")
	if err != nil {
		t.Skip("ps is not installed:", err)
	}
	useTable(t, psTable{program: ps})
	t.Run("reused pid", TestLO1_ReusedPidIsNotSignalled)
	t.Run("unrecorded node", TestLO2_UnrecordedNodeIsFound)
	t.Run("pause, kill and stop", func(t *testing.T) {
		c, ctx := newCluster(t, ""), testContext(t)
		c.dir += " with spaces"
		mustUp(t, c, testConfig(t))
		if err := errors.Join(c.Pause(ctx, "n1"), c.Kill(ctx, "n2")); err != nil {
			t.Fatal(err)
		}
		pids := wantStates(t, c, "n1=paused n2=dead n3=running")
		if p, _, _ := findOrphan("n3", c.DataDir("n3")); p.PID != pids[2] {
			t.Errorf("found pid %d, want %d", p.PID, pids[2])
		}
		if _, err := c.Stop(ctx, "n1", "n3"); err != nil {
			t.Fatal(err)
		}
		wantStates(t, c, "n1=stopped n2=dead n3=stopped")
	})
}

func TestUninspectableProcessIsNeitherGoneNorSignalled(t *testing.T) {
	self, err := identify(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	useTable(t, psTable{program: filepath.Join(t.TempDir(), "missing")})
	if self.look() == gone {
		t.Error("a failure of ps was taken for the end of the process")
	}
	if err := self.signal(0); err == nil || errors.Is(err, ErrNotRunning) {
		t.Errorf("signal: %v", err)
	}
}

func TestParsePS(t *testing.T) {
	const started = " Fri Jan  2 00:00:00 1970  \n"
	for state, want := range map[string]runState{"Ss": running, "U": running, "Ts": paused, "Z": gone, "Zsl": running} {
		stat, err := parsePS(state + "    7" + started)
		if err != nil || stat.runState() != want || stat.parent != 7 || stat.startTicks != 86400 {
			t.Errorf("%s: %+v, %v", state, stat, err)
		}
	}
	for line, ended := range map[string]bool{"": false, "S 1 -": false, "S x" + started: false, "Z 1 -": true} {
		if _, err := parsePS(line); err == nil || errors.Is(err, ErrNotRunning) != ended {
			t.Errorf("%q: %v", line, err)
		}
	}
}
