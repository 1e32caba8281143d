package released

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// This file lets today's programs meet those of releases in a cluster that needs the migration.

const exitTooOld = 5

// olderCluster is a cluster whose nodes may be too old for today's kvctl.
type olderCluster struct {
	*harness.Cluster
	kvnode string // of the release, which has its kvctl beside it
}

// startTooOld forms a cluster of the newest release that needs the migration.
func startTooOld(t *testing.T, flags ...string) olderCluster {
	testtier.Require(t, testtier.Soak) // the gate builds only the last release
	c := olderCluster{harness.At(t, t.TempDir()), harness.Releases[len(harness.Releases)-2].Build(t, "./cmd/kvctl")}
	c.mustRelease(slices.Concat([]string{"local", "up", "--dir", c.Dir(), "--first-port", "22501", "--shards", "4", "--"}, flags)...)
	c.mustRelease("put", "{a}", "before")
	return c
}

// startUnfinished runs the last release on a recording that it migrates, which leaves its upgrade unfinished.
func startUnfinished(t *testing.T) olderCluster {
	c := olderCluster{harness.At(t, unpacked(t, "testdata/"+unfinished+".tar.gz")), harness.LastRelease().Build(t, "./cmd/kvctl")}
	c.mustRelease("local", "up", "--dir", c.Dir())
	return c
}

// releaseCommand prepares a run of the release's kvctl, which finds the nodes as a user's would.
func (c olderCluster) releaseCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(c.kvnode), "kvctl"), args...)
	cmd.Env = []string{"HOME=" + filepath.Dir(c.kvnode)}
	return cmd
}

func (c olderCluster) mustRelease(args ...string) harness.Result {
	c.T.Helper()
	cmd := c.releaseCommand(c.T.Context(), args...)
	r := harness.Start(cmd, cmd.Env).Wait()
	if r.Code != 0 {
		c.T.Fatal(r)
	}
	return r
}

func (c olderCluster) stop(names ...string) {
	c.T.Helper()
	_, err := c.Stop(c.T.Context(), names...)
	harness.Check(c.T, err)
}

func (c olderCluster) restart(kvnode string, names ...string) {
	c.T.Helper()
	harness.Check(c.T, c.Restart(c.T.Context(), local.Config{Binary: kvnode}, names...))
}

func (c olderCluster) wantMigrated() {
	c.T.Helper()
	c.Must(0, "get", "{a}", "--timeout", stepTimeout.String())
	c.Must(0, "cluster", "upgrade").Wants(c.T, fmt.Sprintf(`The cluster version is %d\.`, shardmap.OldestLevel))
}

// runNode runs a node that is expected to exit by itself.
func runNode(t *testing.T, kvnode, dataDir string, flags ...string) harness.Result {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	flags = append(flags, "--data-dir", dataDir, "--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0")
	return harness.Start(exec.CommandContext(ctx, kvnode, flags...), nil).Wait()
}

func wantBothWaysForward(t *testing.T, r harness.Result) {
	t.Helper()
	if r.Code != exitTooOld {
		t.Fatalf("want exit code %d: %v", exitTooOld, r)
	}
	r.Wants(t, feature.WaysForward)
}

func checksums(t *testing.T, dir string) map[string][sha256.Size]byte {
	sums := make(map[string][sha256.Size]byte)
	harness.Check(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && entry.Name() != "ballast" { // which is large, and has no contents
			sums[path] = sha256.Sum256([]byte(readFile(t, filepath.Join(dir, path))))
		}
		return err
	}))
	return sums
}

func TestANodeChangesNothingBesideOlderNodes(t *testing.T) {
	for name, start := range map[string]func(*testing.T) olderCluster{
		"an older release":      func(t *testing.T) olderCluster { return startTooOld(t) },
		"an unfinished upgrade": startUnfinished,
	} {
		t.Run(name, func(t *testing.T) {
			c, today := start(t), harness.Program(t, "kvnode")
			c.stop("n1")
			before := checksums(t, c.DataDir("n1"))
			wantBothWaysForward(t, runNode(t, today, c.DataDir("n1"), "--name", "n1"))
			if !maps.Equal(checksums(t, c.DataDir("n1")), before) {
				t.Error("the data directory has changed")
			}
			c.mustRelease("local", "restart", "--dir", c.Dir(), "n1")

			wantBothWaysForward(t, runNode(t, today, t.TempDir(), "--name", "newcomer", "--join", c.Node("n2").Address))
			if nodes := c.mustRelease("cluster", "nodes").Stdout; strings.Contains(nodes, "newcomer") {
				t.Errorf("the refused node was registered:\n%s", nodes)
			}
		})
	}
}

func TestTheLastReleaseReturnsAfterTheMigration(t *testing.T) {
	testtier.Require(t, testtier.Soak) // package upgrade has a rollback in the gate
	c := startUnfinished(t)
	c.stop()
	c.Apply(local.Config{})
	c.wantMigrated()
	for _, name := range []string{"n1", "n2", "n3"} {
		c.Must(0, "put", name, "written before its rollback", "--timeout", stepTimeout.String())
		harness.Check(t, c.RollingRestart(t.Context(), local.Config{Binary: c.kvnode}, name))
	}
	c.mustRelease("scan").Wants(t, "before", "during", "n1", "n2", "n3")
	c.mustRelease("cluster", "verify")
}

func TestAnOlderReleaseRefusesAMigratedDirectory(t *testing.T) {
	c := startTooOld(t)
	c.stop()
	c.restart(harness.Program(t, "kvnode"), "n1") // alone, so its map stays old
	c.stop("n1")
	if r := runNode(t, c.kvnode, c.DataDir("n1"), "--name", "n1"); r.Code != exitTooOld {
		t.Errorf("want exit code %d: %v", exitTooOld, r)
	}
}

func TestTwoNodesCompleteTheTransactionOfAnOlderRelease(t *testing.T) {
	c := startTooOld(t, "--fault-injection")
	for _, name := range []string{"n1", "n2", "n3"} {
		url := "http://" + c.Node(name).AdminAddress + "/faults"
		request, err := http.NewRequestWithContext(t.Context(), "PUT", url, strings.NewReader(`{"crash_at":"txn/committed"}`))
		harness.Check(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		harness.Check(t, err)
		harness.Check(t, response.Body.Close())
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := c.releaseCommand(ctx, "txn", "--cross-slot", "--timeout", stepTimeout.String())
	cmd.Stdin = strings.NewReader("then:\n put {a} new\n put {b} new\n put {c} new\n put {d} new\n")
	txn := harness.Start(cmd, cmd.Env)
	harness.Eventually(t, "a node has crashed after the commit point", stepTimeout, func() bool {
		nodes, err := c.Processes()
		harness.Check(t, err)
		return slices.ContainsFunc(nodes, func(n local.NodeStatus) bool { return n.PID == 0 })
	})
	if err := c.Kill(t.Context()); !errors.Is(err, local.ErrNotRunning) {
		t.Fatalf("killing the other nodes returns %v", err)
	}
	cancel() // a retry must not do the work of the recovery
	t.Log(txn.Wait())
	c.restart(harness.Program(t, "kvnode"), "n1", "n2")
	c.wantMigrated()
	for _, key := range []string{"{a}", "{b}", "{c}", "{d}"} {
		c.Must(0, "get", key, "--timeout", stepTimeout.String()).Wants(t, "^new$")
	}
}

func TestAnOlderNodeStaysOutUntilItIsUpgraded(t *testing.T) {
	c, today := startTooOld(t), harness.Program(t, "kvnode")
	c.stop()
	c.restart(today, "n1")
	c.restart(c.kvnode, "n3") // together, they would be a quorum
	harness.Eventually(t, "the streams of n3 are refused", stepTimeout, func() bool {
		return strings.Contains(readFile(t, c.LogPath("n3"))+readFile(t, c.LogPath("n1")), "runs an older release")
	})
	c.stop("n3")
	c.restart(today, "n2")
	c.wantMigrated()

	c.restart(c.kvnode, "n3")
	c.Must(0, "put", "{a}", "after", "--timeout", stepTimeout.String(), "--endpoints", c.Node("n1").Address)
	c.restart(today, "n3")
	harness.Eventually(t, "n3 has caught up", stepTimeout, func() bool { return c.CaughtUp("n3") })
	c.Agree()
}

// The recovery has to come first, because the migration needs the system shard.
func TestTheSurvivorOfTheFirstReleaseIsRecovered(t *testing.T) {
	const name = "testdata/level1/three"
	c := harness.At(t, unpacked(t, name+".tar.gz"))
	harness.Check(t, c.Restart(t.Context(), local.Config{Binary: harness.Program(t, "kvnode")}, "n1"))
	harness.Eventually(t, "the shards are recovered", stepTimeout, func() bool {
		r := c.Kvctl("shard", "recover", "--yes")
		t.Log(r)
		return r.Code == 0
	})
	got := c.Must(0, "scan", "-o", "ndjson", "--timeout", stepTimeout.String()).Stdout
	if then, now := without(readFile(t, name+".ndjson"), "user/60"), without(got, "user/60"); then != now {
		t.Errorf("the keys have changed. Then:\n%.4000s\nnow:\n%.4000s", then, now)
	}
}

func TestFinishDoesNotCallAClusterThatIsTooOldFinished(t *testing.T) {
	c := startTooOld(t)
	if refusal := c.Must(exitTooOld, "cluster", "upgrade", "finish").Stderr; !strings.Contains(refusal, feature.WaysForward) {
		t.Errorf("finish names no way forward:\n%s", refusal)
	}
}
