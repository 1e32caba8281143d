package cli

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// theCluster is the one that all tests of this package share, one after the
// other.
var theCluster struct {
	bin string // where the built binaries are
	dir string // of the local cluster
	env []string
}

// secure runs everything against a cluster with certificates.
var secure = flag.Bool("cli.secure", false, "give the shared cluster certificates")

// firstPort keeps the cluster away from one that somebody uses.
const firstPort = "28101"

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	home, err := os.MkdirTemp("", "ringfort-cli-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(home)
	theCluster.bin, theCluster.dir = filepath.Join(home, "bin"), filepath.Join(home, "cluster")
	theCluster.env = append(os.Environ(),
		"RINGFORT_CONFIG="+filepath.Join(home, "config.json"),
		"PATH="+theCluster.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	if err := errors.Join(harness.Install(theCluster.bin), harness.Build(theCluster.bin, "internal/cmd/plantkey")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	up := kvctl(context.Background(), "local", "up", "--nodes", "3", "--dir", theCluster.dir, "--first-port", firstPort,
		fmt.Sprint("--secure=", *secure), "--", "--balance", "off", "--repair-after", "0s") // scripts move replicas and leaders, and count them
	defer func() {
		if down := kvctl(context.Background(), "local", "down", "--dir", theCluster.dir, "--wipe"); down.Code != 0 {
			fmt.Fprintln(os.Stderr, down)
		}
	}()
	if up.Code != 0 {
		fmt.Fprintln(os.Stderr, up)
		return 1
	}
	code := m.Run()
	if code != 0 {
		printLogs()
	}
	return code
}

// printLogs shows what the nodes had to say, since their directory is removed.
func printLogs() {
	fmt.Fprintln(os.Stderr, kvctl(context.Background(), "local", "logs", "-n", "60", "--dir", theCluster.dir).Stdout)
}

// kvctl runs one command to its end.
func kvctl(ctx context.Context, args ...string) harness.Result {
	return running(exec.CommandContext(ctx, filepath.Join(theCluster.bin, "kvctl"), args...)).Wait()
}

func running(cmd *exec.Cmd, env ...string) *harness.Command {
	return harness.Start(cmd, slices.Concat(theCluster.env, env))
}

// start runs kvctl beside the test, which waits for it in the end.
func start(t *testing.T, args ...string) *harness.Command {
	t.Helper()
	return running(exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvctl"), args...))
}

// must runs kvctl and wants the exit code.
func must(t *testing.T, code int, args ...string) harness.Result {
	t.Helper()
	r := kvctl(t.Context(), args...)
	if r.Code != code {
		t.Fatalf("want exit code %d: %v", code, r)
	}
	return r
}

// byAddress is for tests that name nodes of the shared cluster by --endpoints: if these want
// certificates, kvctl gets them from the environment then. Others have them by the context.
func byAddress(t *testing.T) {
	if before := theCluster.env; *secure {
		theCluster.env = append(slices.Clone(before), "RINGFORT_CERTS="+userCerts())
		t.Cleanup(func() { theCluster.env = before })
	}
}

func userCerts() string { return filepath.Join(theCluster.dir, "cluster.certs", "root") }

// healthy leaves the cluster to the next test as this one found it.
func healthy(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		up := kvctl(context.Background(), "local", "up", "--dir", theCluster.dir)
		if up.Code != 0 {
			t.Errorf("after the test: %v", up)
		}
	})
}

// clusterStatus is what scripts read of `kvctl cluster status -o json`.
type clusterStatus struct {
	Healthy bool
	Nodes   []struct {
		Name              string
		Reachable         bool
		Replicas, Leaders int
		Note              string
	}
	Shards []struct {
		ID     int
		System bool
		Ready  bool
	}
	Leaders []struct {
		Shard             int
		Name, ID, Address string
	}
}

func status(t *testing.T) clusterStatus {
	t.Helper()
	var s clusterStatus
	r := must(t, 0, "cluster", "status", "-o", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil {
		t.Fatalf("%v in %v", err, r)
	}
	return s
}

// aLeader is a node that leads a data shard.
func aLeader(t *testing.T) string {
	t.Helper()
	for _, l := range status(t).Leaders {
		if l.Shard > 1 {
			return l.Name
		}
	}
	t.Fatal("no data shard has a leader")
	return ""
}
