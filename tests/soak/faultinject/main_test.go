package faultinject

import (
	"errors"
	"net/http"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/harness"
)

// timeout is how long the cluster may take for what a test waits for: machines that
// run this have other work.
const timeout = 60 * time.Second

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// node is one of the three and how to break it.
type node struct {
	local.NodeStatus
	gossip string
	faults *faults.Client
}

func (n node) peer() faults.Peer { return faults.Peer{Address: n.Address, Gossip: n.gossip} }

// cluster is what a test has of the cluster.
type cluster struct {
	processes *harness.Cluster
	t         *testing.T
	nodes     []node
	kv        *client.Client
}

// healthy starts three nodes without faults.
func healthy(t *testing.T) *cluster {
	t.Helper()
	return connect(t, harness.New(t, t.TempDir(), local.Config{Nodes: 3, FirstPort: 26401, NodeFlags: []string{"--fault-injection"}}))
}

// restarted starts the nodes that have ended.
func (c *cluster) restarted() *cluster {
	c.t.Helper()
	c.processes.Apply(local.Config{})
	return connect(c.t, c.processes)
}

func connect(t *testing.T, processes *harness.Cluster) *cluster {
	t.Helper()
	statuses, err := processes.Status(t.Context())
	harness.Check(t, err)
	c := &cluster{processes: processes, t: t, kv: processes.Client()}
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	for _, s := range statuses {
		n := node{NodeStatus: s, faults: &faults.Client{Admin: s.AdminAddress, HTTP: &http.Client{Transport: transport, Timeout: 10 * time.Second}}}
		c.nodes = append(c.nodes, n)
	}
	seen := c.status(c.nodes[0])
	for i := range c.nodes {
		for _, s := range seen.GetNodes() {
			if s.GetNode().GetName() == c.nodes[i].Name {
				c.nodes[i].gossip = s.GetNode().GetGossipAddress()
			}
		}
		if c.nodes[i].gossip == "" {
			t.Fatalf("no gossip address of %s", c.nodes[i].Name)
		}
	}
	return c
}

func (c *cluster) named(name string) node {
	for _, n := range c.nodes {
		if n.Name == name {
			return n
		}
	}
	c.t.Fatalf("no node %s", name)
	return node{}
}

func (c *cluster) others(not node) []node {
	var others []node
	for _, n := range c.nodes {
		if n.Name != not.Name {
			others = append(others, n)
		}
	}
	return others
}

func (n node) put(t *testing.T, s faults.Set) *faults.Report {
	t.Helper()
	r, err := n.faults.Put(t.Context(), s)
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	return r
}

func (n node) report(t *testing.T) *faults.Report {
	t.Helper()
	r, err := n.faults.Report(t.Context())
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	return r
}

// ended waits for the end of a node's process, whose parent this one is.
func (n node) ended(t *testing.T) (code int) {
	t.Helper()
	var status unix.WaitStatus
	eventually(t, n.Name+" ends", func() bool {
		pid, err := unix.Wait4(n.PID, &status, unix.WNOHANG, nil)
		if err != nil && !errors.Is(err, unix.EINTR) {
			t.Fatalf("%s: %v", n.Name, err)
		}
		return pid == n.PID
	})
	return status.ExitStatus()
}

// eventually waits for something that another process does.
func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	harness.Eventually(t, what, timeout, is)
}
