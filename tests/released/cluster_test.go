package released

import (
	"context"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

// timeout is how long a cluster may take to come up on a busy machine.
const timeout = 2 * time.Minute

// bin holds today's binaries once build has run.
var bin string

var build = sync.OnceValue(func() error { return harness.Build(bin, "", "cmd/kvnode", "cmd/kvctl") })

func TestMain(m *testing.M) {
	var err error
	if bin, err = os.MkdirTemp("", "ringfort-released-"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(bin)
	m.Run()
}

// cluster is a running cluster of today's build.
type cluster struct {
	t                *testing.T
	endpoints, certs string
}

// start runs today's nodes in a cluster directory until the test ends.
func start(t *testing.T, dir string, cfg local.Config) *cluster {
	if err := build(); err != nil {
		t.Fatal(err)
	}
	nodes, err := local.At(dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	t.Cleanup(func() {
		if _, err := nodes.Down(context.WithoutCancel(t.Context()), true); err != nil {
			t.Error(err)
		}
	})
	cfg.Binary = filepath.Join(bin, "kvnode")
	if _, err := nodes.Up(ctx, cfg); err != nil {
		t.Fatal(err)
	}
	endpoints, err := nodes.Endpoints()
	if err != nil {
		t.Fatal(err)
	}
	return &cluster{t, strings.Join(endpoints, ","), nodes.Certs()}
}

func (c *cluster) kvctl(args ...string) harness.Result {
	cmd := exec.CommandContext(c.t.Context(), filepath.Join(bin, "kvctl"), args...)
	return harness.Start(cmd, []string{"HOME=" + bin, "RINGFORT_ENDPOINTS=" + c.endpoints, "RINGFORT_CERTS=" + c.certs}).Wait()
}

// must returns the output of a kvctl command that has to succeed.
func (c *cluster) must(args ...string) string {
	c.t.Helper()
	r := c.kvctl(args...)
	if r.Code != 0 {
		c.t.Fatal(r)
	}
	return r.Stdout
}
