package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// records writes an NDJSON file of n records with keys under prefix.
func records(t *testing.T, prefix string, n int) string {
	t.Helper()
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "{\"key\":\"%s/%05d\",\"value\":\"%d:%s\"}\n", prefix, i, i, strings.Repeat("x", 200))
	}
	path := filepath.Join(t.TempDir(), "records.ndjson")
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// acknowledged counts the lines of an acks file.
func acknowledged(path string) int {
	raw, err := os.ReadFile(path)
	if err != nil {
		return 0 // not made yet
	}
	return bytes.Count(raw, []byte("\n"))
}

// A leader is killed in mid-import and restarted: every record is acknowledged,
// none is missing, none is different, and the import went on while it was dead.
func TestImportSurvivesTheDeathOfALeader(t *testing.T) {
	healthy(t)
	file := records(t, "leader", 4000)
	acks := filepath.Join(t.TempDir(), "acks")
	victim := aLeader(t) // On a busy machine, asking later could take as long as the import.
	load := start(t, "import", file, "--acks", acks, "--rate", "1000", "--concurrency", "64")
	harness.Eventually(t, "acknowledgements before the kill", 30*time.Second, func() bool { return acknowledged(acks) > 500 })
	must(t, 0, "local", "kill", victim)
	atKill := acknowledged(acks)
	harness.Eventually(t, "acknowledgements after the kill", 30*time.Second, func() bool { return acknowledged(acks) > atKill+500 })
	must(t, 0, "local", "restart", victim)
	if r := load.Wait(); r.Code != 0 || !strings.Contains(r.Stderr, "4,000 acknowledged, 0 failed, 0 in doubt") {
		t.Fatalf("%v", r)
	}
	must(t, 0, "import", "--verify-only", file)
}

// All nodes are killed in mid-import, and once more within a second of their
// return: what was acknowledged is there each time.
func TestKillOfAllLosesNothingAcknowledged(t *testing.T) {
	healthy(t)
	file := records(t, "all", 20_000)
	acks := filepath.Join(t.TempDir(), "acks")
	for round := range 2 {
		before := acknowledged(acks)
		load := start(t, "import", file, "--acks", acks, "--timeout", "3s")
		harness.Eventually(t, "acknowledgements", 30*time.Second, func() bool { return acknowledged(acks) > before+300 })
		must(t, 0, "local", "kill", "--all")
		if r := load.Wait(); r.Code != 5 && r.Code != 6 && r.Code != 7 {
			t.Fatalf("round %d: the import of a dead cluster: %v", round, r)
		}
		must(t, 0, "local", "up")
		must(t, 0, "local", "kill", "n1", "n2", "n3")
		must(t, 0, "local", "up")
		must(t, 0, "import", "--verify-only", "--acks", acks, file)
	}
}

// Two of three nodes are dead: reads fail within the caller's time with an
// error that names the quorum, and all is well when they return.
func TestNoQuorumFailsInTime(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	must(t, 0, "put", "quorum", "1")
	must(t, 0, "local", "kill", "n2", "n3")
	began := time.Now()
	r := kvctl(t.Context(), "get", "quorum", "--timeout", "3s")
	if took := time.Since(began); r.Code != 5 && r.Code != 6 || took > 6*time.Second {
		t.Fatalf("after %v: %v", took, r)
	}
	w := kvctl(t.Context(), "put", "quorum", "2", "--timeout", "2s")
	if w.Code != 5 && w.Code != 6 && w.Code != 7 {
		t.Fatalf("%v", w)
	}
	must(t, 9, "cluster", "status", "--check")
	must(t, 0, "local", "up")
	got := strings.TrimSpace(must(t, 0, "get", "quorum").Stdout)
	if got != "1" && (got != "2" || w.Code != 7) {
		t.Fatalf("the value is %q, and the write in between ended with %d", got, w.Code)
	}
}

// A paused leader is deposed; what it says when it wakes up is not believed.
func TestPausedLeader(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	must(t, 0, "put", "paused", "before")
	must(t, 0, "local", "pause", aLeader(t))
	must(t, 0, "put", "paused", "meanwhile", "--timeout", "30s")
	must(t, 0, "local", "resume", "--all")
	if got := must(t, 0, "get", "paused").Stdout; got != "meanwhile\n" {
		t.Fatalf("got %q", got)
	}
}

// A leader is killed under load: service returns, and bench tells how long it
// took. The bound here is generous, since tests share their machine; the figure
// that counts comes from tests/peers.
func TestGapAfterTheDeathOfALeader(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	victim := aLeader(t)
	load := start(t, "bench", "--load", "put", "--clients", "16", "--keys", "500",
		"--duration", "8s", "--warmup", "0s", "-o", "json")
	harness.Eventually(t, "load", 20*time.Second, func() bool { return exists(t, "bench/") })
	must(t, 0, "local", "kill", victim)
	r := load.Wait()
	var report struct {
		Operations int
		Gap        struct{ MS float64 } `json:"longest_gap"`
		Incomplete []string             `json:"incomplete_nodes"`
	}
	if err := json.Unmarshal([]byte(r.Stdout), &report); err != nil || r.Code != 0 {
		t.Fatalf("%v: %v", err, r)
	}
	t.Logf("longest gap %.0f ms in %d operations", report.Gap.MS, report.Operations)
	if report.Gap.MS > 7000 || len(report.Incomplete) != 1 || report.Incomplete[0] != victim {
		t.Fatalf("%v", r)
	}
}

// exists reports whether any of the first keys of a bench is there.
func exists(t *testing.T, prefix string) bool {
	for i := range 20 {
		if kvctl(t.Context(), "get", fmt.Sprintf("%s%08d", prefix, i)).Code == 0 {
			return true
		}
	}
	return false
}
