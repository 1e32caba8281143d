package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// Changes that no node remembers are an exit code of their own, and never silence:
// nodes keep their history through a graceful restart, but not through a crash.
func TestP6_WatchFromForgottenChanges(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	must(t, 0, "settings", "set", "history-keep", "0")
	defer must(t, 0, "settings", "reset", "history-keep")
	must(t, 0, "put", "forgotten/a", "1")
	report := must(t, 0, "scan", "forgotten/", "--report")
	token := regexp.MustCompile(`(?m)^token: (.*)$`).FindStringSubmatch(report.Stderr)
	if token == nil {
		t.Fatal(report)
	}
	must(t, 0, "put", "forgotten/a", "2")
	// A node that has not applied the change would do so after its restart, and then
	// remember it.
	must(t, 0, "cluster", "verify")
	must(t, 0, "local", "restart", "--all", "--dir", theCluster.dir)
	if kept := must(t, 0, "watch", "forgotten/a", "--token", token[1], "--limit", "1"); kept.Stdout != "put\tforgotten/a\t2\n" {
		t.Fatal(kept)
	}
	must(t, 0, "local", "kill", "--all", "--dir", theCluster.dir)
	must(t, 0, "local", "up", "--dir", theCluster.dir)
	late := must(t, 14, "watch", "forgotten/a", "--token", token[1], "--limit", "1")
	if late.Stdout != "" || !strings.Contains(late.Stderr, "hint: use kvctl watch --resync to read the keys again") {
		t.Fatal(late)
	}
	again := must(t, 0, "watch", "forgotten/a", "--token", token[1], "--limit", "1", "--resync")
	if again.Stdout != "reset\nitem\tforgotten/a\t2\nsynced\n" {
		t.Fatal(again)
	}
}

// A watch that gets nothing because its shard has no leader says so, and loses
// nothing.
func TestWatchWithoutQuorumIsNotSilent(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	must(t, 0, "put", "stalled/a", "1")
	token := regexp.MustCompile(`(?m)^token: (.*)$`).FindStringSubmatch(must(t, 0, "scan", "stalled/", "--report").Stderr)
	if token == nil {
		t.Fatal("no token")
	}
	errs, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer errs.Close()
	says := func(what string) func() bool {
		return func() bool {
			text, err := os.ReadFile(errs.Name())
			if err != nil {
				t.Fatal(err)
			}
			return regexp.MustCompile(what).Match(text)
		}
	}
	must(t, 0, "local", "pause", "n2", "n3")
	cmd := exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvctl"), "watch", "stalled/a", "--token", token[1], "--limit", "1")
	var out strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = theCluster.env, &out, errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "a word about the stall", 30*time.Second, says(`(?m)^shard \d+ cannot be watched: .*; retrying for up to a minute`))
	must(t, 0, "local", "resume", "--all")
	must(t, 0, "put", "stalled/a", "2", "--timeout", "30s")
	if err := cmd.Wait(); err != nil || out.String() != "put\tstalled/a\t2\n" {
		t.Fatalf("%v: %q", err, out.String())
	}
	if !says(`(?m)^shard \d+ is available again`)() {
		t.Error("nothing was said of its end")
	}
}
