package harness

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
)

// stepTimeout bounds the start or the end of a cluster on a busy machine.
const stepTimeout = 3 * time.Minute

// Cluster is a local cluster that ends with the test.
type Cluster struct {
	*local.Cluster
	Operator
}

// New starts a cluster in dir, or resumes the one that is there. The nodes run today's build unless
// cfg names another. They are killed when the test ends, which shows their logs if it has failed.
// Their files stay in dir.
func New(t *testing.T, dir string, cfg local.Config) *Cluster {
	t.Helper()
	c := At(t, dir)
	c.Apply(cfg)
	if certs := c.Certs(); certs != "" {
		c.Env = []string{"RINGFORT_CERTS=" + certs}
	}
	return c
}

// At is like New, but starts no node.
func At(t *testing.T, dir string) *Cluster {
	t.Helper()
	nodes, err := local.At(dir)
	Check(t, err)
	c := &Cluster{nodes, NewOperator(t, nodes.Endpoints)}
	t.Cleanup(c.end)
	return c
}

// Apply starts the nodes that cfg asks for and that do not run, with today's build unless it names
// another, and waits until all shards serve.
func (c *Cluster) Apply(cfg local.Config) {
	c.T.Helper()
	if cfg.Binary == "" {
		cfg.Binary = Program(c.T, "kvnode")
	}
	ctx, cancel := context.WithTimeout(c.T.Context(), stepTimeout)
	defer cancel()
	_, err := c.Up(ctx, cfg)
	Check(c.T, err)
}

// Node describes the process of a node.
func (c *Cluster) Node(name string) local.NodeStatus {
	c.T.Helper()
	nodes, err := c.Processes()
	Check(c.T, err)
	return nodes[slices.IndexFunc(nodes, func(n local.NodeStatus) bool { return n.Name == name })]
}

// CaughtUp is the manual's check that a restarted node has caught up.
func (c *Cluster) CaughtUp(name string) bool {
	onNode := c.With("RINGFORT_NODE_ADMIN_LISTEN=" + c.Node(name).AdminAddress)
	return onNode.Kvctl("node", "ready", "--local", "--caught-up").Code == 0
}

func (c *Cluster) end() {
	if !c.Exists() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	if c.T.Failed() {
		_ = c.Logs(ctx, c.T.Output(), local.LogOptions{Tail: 60})
	}
	_ = c.Kill(ctx) // This is faster than a graceful stop. Down deals with any node that it misses.
	if _, err := c.Down(ctx, false); err != nil {
		c.T.Errorf("stop the cluster: %v", err)
	}
}
