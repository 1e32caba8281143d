//go:build linux

package network

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/harness"
)

// The ports are those of the manual and of deploy/haproxy.cfg.
const (
	dataPort   = "7401"
	adminPort  = "7481"
	gossipPort = "7501"
	httpPort   = "7601"
	redisPort  = "7701"
)

// stepTimeout limits the start or the recovery of a cluster on a busy machine.
const stepTimeout = 2 * time.Minute

// cluster is a set of nodes with mutual TLS, each on its own host, as docs/operate/zones.md sets them up.
type cluster struct {
	t        *testing.T
	lan      *lan
	nodes    []*node
	programs string
	dir      string // has a directory for each machine
	logs     string
	root     *certs.Set
	web      *http.Client

	page        page
	followed    map[string]bool // the page's steps that have run
	workstation *shell
	// These are the outputs of the steps that configure a node and form the cluster.
	configured, formed string
}

type node struct {
	machine
	*host
	process
	shell *shell
}

func (n *node) at(port string) string { return net.JoinHostPort(n.ip, port) }

// newCluster forms a cluster of three nodes in three zones, and waits until it is healthy.
func newCluster(t *testing.T, programs string, w wiring) *cluster {
	c := &cluster{
		t: t, lan: newLAN(t, w), programs: programs, dir: t.TempDir(), logs: logDir(t),
		page: readPage(t), followed: map[string]bool{},
	}
	c.setUp()
	var err error
	c.root, err = certs.Load(filepath.Join(c.workstation.home(), "certs/root"), certs.User)
	harness.Check(t, err)
	c.web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, address) },
	}}
	c.awaitHealth("at its start")
	return c
}

func logDir(t *testing.T) string {
	if *keep == "" {
		return t.TempDir()
	}
	harness.Check(t, os.MkdirAll(*keep, 0o755))
	dir, err := os.MkdirTemp(*keep, path.Base(t.Name())+"-")
	harness.Check(t, err)
	harness.Check(t, os.Chmod(dir, 0o755)) // The user of sudo must be able to read it.
	t.Log("the logs are in", dir)
	return dir
}

func (c *cluster) endpoints() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.at(dataPort))
	}
	return strings.Join(all, ",")
}

// kvctl prepares a command of the cluster's own build.
func (c *cluster) kvctl(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), filepath.Join(c.programs, "kvctl"), args...)
	cmd.Dir = c.workstation.home()
	cmd.Env = []string{"HOME=" + cmd.Dir, "RINGFORT_CERTS=certs/root", "RINGFORT_ENDPOINTS=" + c.endpoints()}
	return cmd
}

// begin runs kvctl in the background.
func (c *cluster) begin(args ...string) *harness.Command {
	cmd := c.kvctl(args...)
	return harness.Start(cmd, cmd.Env)
}

// dial connects as the user root.
func (c *cluster) dial(ctx context.Context, address string) (net.Conn, error) {
	ip, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: c.root.Client(ip)}
	return dialer.DialContext(ctx, "tcp", address)
}

func (c *cluster) logFile(name string) string { return filepath.Join(c.logs, name+".log") }

func (c *cluster) log(name string) string { return readFile(c.t, c.logFile(name)) }

// save writes a file beside the logs, and returns its path.
func (c *cluster) save(name, text string) string {
	file := filepath.Join(c.logs, name)
	harness.Check(c.t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	harness.Check(t, err)
	return string(text)
}
