package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	// Each test has a hundred ports from here on.
	firstPort = 25001
	// timeout bounds every wait. It only ends a test that has failed.
	timeout = 2 * time.Minute
)

// programs is the directory in which the shops are built.
var programs string

func TestMain(m *testing.M) {
	var err error
	programs, err = os.MkdirTemp("", "ringfort-shops-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := harness.Main(m)
	_ = os.RemoveAll(programs) // The system also cleans its temporary directory.
	os.Exit(code)
}

// buildScript builds both shops into $1. A copy of go.mod points the older one to the source of commit $0.
const buildScript = `set -e
go build -ldflags='-s -w' -o "$1/" ./shop/changing
mkdir "$1/release"
git -C ../.. archive -o "$1/release.tar" "$0" go.mod go.sum api client internal shardmap
tar -xf "$1/release.tar" -C "$1/release"
cp go.mod go.sum "$1"
go mod edit -replace "github.com/ringfort/ringfort=$1/release" "$1/go.mod"
go build -ldflags='-s -w' -modfile "$1/go.mod" -mod=mod -o "$1/" ./shop/invalidating`

var buildShops = sync.OnceValue(func() error {
	out, err := exec.Command("sh", "-c", buildScript, harness.LastRelease().Commit, programs).CombinedOutput()
	if err != nil {
		return fmt.Errorf("build the shops (a shallow clone needs git fetch --unshallow): %w\n%s", err, out)
	}
	return nil
})

func shopProgram(t *testing.T, name string) string {
	harness.Check(t, buildShops())
	return filepath.Join(programs, name)
}

// servers are three nodes and a PostgreSQL.
type servers struct {
	cluster  *harness.Supervised
	postgres string // a connection string without a database
}

// startServers takes the number of the test's block of ports, and a kvnode unless it wants today's.
func startServers(t *testing.T, block int, kvnode string) servers {
	port := firstPort + 100*block
	cluster := harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: port, Nodes: 3, Kvnode: kvnode})
	postgres := startPostgres(t, port+90)
	cluster.Eventually("the cluster is healthy", timeout, cluster.Healthy)
	return servers{cluster, postgres}
}

// operator opens clients that end with a subtest.
func (s servers) operator(t *testing.T) harness.Operator {
	operator := s.cluster.Operator
	operator.T = t
	return operator
}

// logOnFailure returns a file for the output of a process, whose end a failed test shows.
func logOnFailure(t *testing.T, name string) *os.File {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	harness.Check(t, err)
	t.Cleanup(func() {
		harness.Check(t, log.Close())
		output, err := os.ReadFile(log.Name())
		harness.Check(t, err)
		if t.Failed() && len(output) > 0 {
			t.Logf("%s:\n%s", name, output[max(0, len(output)-2000):])
		}
	})
	return log
}
