package harness

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// logTail is how much of a node's log a failure shows.
const logTail = 20_000

// Config describes a cluster for Supervise.
type Config struct {
	Dir string // for logs, and a directory for each node
	// FirstPort is that of the first node's gRPC listener; gossip's are 10 above, admin
	// listeners' 20. It keeps the nodes away from those of other tests and of users.
	FirstPort int
	Nodes     int
	Flags     []string // for all nodes
	Init      []string // for kvctl cluster init; the default is several shards
	Env       []string // variables for kvctl
	Kvnode    string   // the program with which the nodes begin; empty for this build
	Redis     bool     // the nodes have a plain Redis port, 30 above that of gRPC
	HTTP      bool     // the nodes serve the HTTP API, 40 above the port of gRPC
	Etcd      bool     // the nodes have the etcd port, 50 above that of gRPC
	Unformed  bool     // the test forms the cluster itself
	// Prepare makes a node's directory ready before its first start; nil for nothing.
	Prepare func(node int, dir string)
}

// Supervised is a cluster whose nodes are children of the test process.
type Supervised struct {
	Operator
	Nodes []*Node

	cfg Config
}

// Supervise starts the nodes and forms a cluster. They end with the test, which shows their
// logs if it has failed.
func Supervise(t *testing.T, cfg Config) *Supervised {
	t.Helper()
	c := &Supervised{cfg: cfg}
	c.Operator = NewOperator(t, func() ([]string, error) { return []string{c.Endpoints()}, nil }).With(cfg.Env...)
	for i := range cfg.Nodes {
		c.Nodes = append(c.Nodes, c.newNode(i))
	}
	t.Cleanup(c.printLogs)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.Eventually("all nodes answer", 30*time.Second, c.Answer)
	if cfg.Unformed {
		return c
	}
	form := []string{"cluster", "init", "--shards", fmt.Sprint(shardmap.SeveralShards(cfg.Nodes))} // a later flag wins
	c.Eventually("a cluster is formed", 30*time.Second, func() bool {                              // once all see each other
		r := c.Kvctl(append(form, cfg.Init...)...)
		return r.Code == 0 || r.Code == 4
	})
	return c
}

// Add starts another node, which joins through the first.
func (c *Supervised) Add() {
	n := c.newNode(len(c.Nodes))
	c.Nodes = append(c.Nodes, n)
	n.Start()
}

func (c *Supervised) newNode(i int) *Node {
	address := func(plus int) string { return fmt.Sprintf("127.0.0.1:%d", c.cfg.FirstPort+plus+i) }
	name := fmt.Sprintf("n%d", i+1)
	n := &Node{Name: name, Dir: filepath.Join(c.cfg.Dir, name), Address: address(0), Gossip: address(10), Admin: address(20),
		t: c.T, binary: Program(c.T, "kvnode"), log: filepath.Join(c.cfg.Dir, name+".log")}
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		c.T.Fatal(err)
	}
	if c.cfg.Prepare != nil {
		c.cfg.Prepare(i, n.Dir)
	}
	n.args = append([]string{"--name", name, "--data-dir", n.Data(), "--listen", n.Address,
		"--gossip-listen", n.Gossip, "--admin-listen", n.Admin}, c.cfg.Flags...)
	if c.cfg.Kvnode != "" {
		n.binary = c.cfg.Kvnode
	}
	if c.cfg.Redis {
		n.Redis = address(30)
		n.args = append(n.args, "--redis-listen", n.Redis)
	}
	if c.cfg.HTTP {
		n.HTTP = address(40)
		n.args = append(n.args, "--http-listen", n.HTTP)
	}
	if c.cfg.Etcd {
		n.Etcd = address(50)
		n.args = append(n.args, "--etcd-listen", n.Etcd)
	}
	if i > 0 {
		n.args = append(n.args, "--join", c.Nodes[0].Address)
	}
	return n
}

func (c *Supervised) printLogs() {
	if !c.T.Failed() {
		return
	}
	for _, n := range c.Nodes {
		raw, _ := os.ReadFile(n.log)
		c.T.Logf("%s:\n%s", n.Name, raw[max(0, len(raw)-logTail):])
	}
}

// Answer reports whether all nodes take connections.
func (c *Supervised) Answer() bool {
	return !slices.ContainsFunc(c.Nodes, func(n *Node) bool {
		conn, err := net.DialTimeout("tcp", n.Address, time.Second)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
}

// Endpoints are the addresses of all nodes but some.
func (c *Supervised) Endpoints(without ...*Node) string {
	var all []string
	for _, n := range c.Nodes {
		if !slices.Contains(without, n) {
			all = append(all, n.Address)
		}
	}
	return strings.Join(all, ",")
}

// Eventually waits as the function does.
func (c *Supervised) Eventually(what string, within time.Duration, is func() bool) {
	c.T.Helper()
	Eventually(c.T, what, within, is)
}

// KillEach kills one node after the other, so that it meets each leader and each connection of a client. It
// calls without while the node is dead, and then waits until the cluster is whole again.
func (c *Supervised) KillEach(without func(dead *Node)) {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.Kill()
		n.Wait()
		without(n)
		n.Start()
		c.Eventually(n.Name+" is back", stepTimeout, c.Healthy)
	}
}

// EtcdAddresses are those of the nodes' etcd ports, each after a prefix such as "http://".
func (c *Supervised) EtcdAddresses(prefix string) string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, prefix+n.Etcd)
	}
	return strings.Join(all, ",")
}
