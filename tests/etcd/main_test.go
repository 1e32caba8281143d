package etcd

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	enabled   = flag.Bool("etcd.run", false, "run the tests that need etcd, etcdctl, Patroni or Node.js")
	firstPort = flag.Int("etcd.port", 24101, "the first of the 70 ports to use")
)

// timeout bounds every wait. It only ends a test that has failed.
const timeout = 3 * time.Minute

// otherPort returns one for a program beside the nodes.
func otherPort(index int) int { return *firstPort + 60 + index }

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// startCluster starts three nodes for the test of a make target.
func startCluster(t *testing.T, target string, initFlags ...string) *harness.Supervised {
	if !*enabled {
		t.Skipf("make %s runs this test", target)
	}
	c := harness.Supervise(t, harness.Config{
		Dir: t.TempDir(), FirstPort: *firstPort, Nodes: 3, Etcd: true, Init: initFlags, Flags: []string{"--fault-injection"},
	})
	c.Eventually("the cluster is healthy", timeout, c.Healthy)
	return c
}

// process is a program that runs beside the test, and ends with it at the latest.
type process struct {
	*exec.Cmd
	t   *testing.T
	log string
}

func newProcess(t *testing.T, program string, args ...string) *process {
	p := &process{exec.CommandContext(t.Context(), program, args...), t, filepath.Join(t.TempDir(), "log")}
	p.Env = []string{"PATH=" + os.Getenv("PATH")}
	harness.EndWithParent(p.Cmd)
	return p
}

func (p *process) start() *process {
	log, err := os.Create(p.log)
	harness.Check(p.t, err)
	defer log.Close()
	p.Stdout, p.Stderr = log, log
	harness.Check(p.t, p.Start())
	p.t.Cleanup(func() {
		_ = p.Wait() // It has been killed, unless the test has waited for it.
		if output := p.output(); p.t.Failed() {
			p.t.Logf("%v:\n%s", p.Args, output[max(0, len(output)-4000):])
		}
	})
	return p
}

func (p *process) output() string {
	output, err := os.ReadFile(p.log)
	harness.Check(p.t, err)
	return string(output)
}

func (p *process) await(text string) {
	p.t.Helper()
	harness.Eventually(p.t, p.Args[0]+" prints "+text, timeout, func() bool { return strings.Contains(p.output(), text) })
}
