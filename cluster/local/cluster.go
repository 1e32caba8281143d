package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/api/wire"
)

// DefaultNodes is the number of nodes of a new cluster when none is named.
const DefaultNodes = 3

// MaxNodes bounds one local cluster; more processes than this on one machine
// tell nothing about Ringfort.
const MaxNodes = 64

var (
	// ErrNoCluster means that the directory holds no local cluster.
	ErrNoCluster = errors.New("no local cluster")
	// ErrUnknownNode means that the cluster has no node of that name.
	ErrUnknownNode = errors.New("unknown node")
	// ErrNotRunning means that the node's process does not exist.
	ErrNotRunning = errors.New("not running")
	// ErrNotPaused means that the node runs: there is nothing to resume.
	ErrNotPaused = errors.New("not paused: already running")
	// ErrLeftAlone means that a node was not touched, since the cluster would not have
	// served without it.
	ErrLeftAlone = errors.New("skipped")
	// ErrFormat means that the directory was written by a newer version.
	ErrFormat = errors.New("unknown format")
	// ErrNoBinary means that no kvnode executable was found.
	ErrNoBinary = errors.New("kvnode not found")
)

// Config says what Up should bring about. Only Nodes, Binary and NodeFlags have
// a meaning for a cluster that exists already.
type Config struct {
	// Nodes is how many nodes there should be: 0 means those that exist, or
	// DefaultNodes. More than exist are added; fewer than exist is refused.
	Nodes int
	// Shards and ReplicationFactor go to Init. 0 means two shards per node and at least six, and a
	// replication factor of 3, or less in a cluster of fewer nodes.
	Shards, ReplicationFactor int
	// Binary is the kvnode executable. Empty: the one named at an earlier call,
	// else kvnode beside the running executable, else the one on $PATH.
	Binary string
	// NodeFlags are added to the command line of every node started from now
	// on, and remembered. Nil keeps those of last time, empty forgets them.
	NodeFlags []string
	// FirstPort is where the search for free gRPC ports starts; gossip ports
	// are searched from 100 below. 0 means where the first node is, or 7401.
	// From 7401, the HTTP, Redis, Redis Cluster, Sentinel and etcd ports are searched from 7601,
	// 7701, 7801, 7901 and 7201. With any other first port, the kernel picks them.
	FirstPort int
	// Secure gives a new cluster certificates: nodes and clients need one. One that exists
	// keeps those that it has.
	Secure bool
	// Readdress names nodes that get other addresses than they had, if they are
	// started.
	Readdress []string
	// Note hears what a person should know, one sentence at a time: a port
	// that was taken, a node that was resumed. May be nil.
	Note func(string)
}

func (c Config) note(format string, args ...any) {
	if c.Note != nil {
		c.Note(fmt.Sprintf(format, args...))
	}
}

// ownFlags are those that every node gets with a value of its own; a second one
// would win, and the node would not be where cluster.json says.
var ownFlags = []string{"name", "data-dir", "listen", "gossip-listen", "join", "certs"}

// Validate checks what can be checked without looking at the directory.
func (c Config) Validate() error {
	switch {
	case c.Nodes < 0 || c.Nodes > MaxNodes:
		return fmt.Errorf("nodes: %d is not between 1 and %d", c.Nodes, MaxNodes)
	case c.Shards < 0:
		return fmt.Errorf("shards: %d is negative", c.Shards)
	case c.ReplicationFactor < 0:
		return fmt.Errorf("replication factor: %d is negative", c.ReplicationFactor)
	case c.FirstPort < 0 || c.FirstPort > maxPort:
		return fmt.Errorf("first port: %d is not between 1 and %d", c.FirstPort, maxPort)
	}
	for _, arg := range c.NodeFlags {
		name, isFlag := strings.CutPrefix(arg, "-")
		name, _, _ = strings.Cut(strings.TrimPrefix(name, "-"), "=")
		if isFlag && slices.Contains(ownFlags, name) {
			return fmt.Errorf("node flags: --%s is set automatically for each node and cannot be overridden", name)
		}
	}
	return nil
}

// Cluster is a handle on a cluster directory. It holds no resources.
type Cluster struct{ dir string }

// At returns a handle on dir, which need not exist yet. It fails on Windows: see Supported.
func At(dir string) (*Cluster, error) {
	if err := Supported(); err != nil {
		return nil, err
	}
	if dir == "" {
		return nil, errors.New("the cluster directory's name is empty")
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	return &Cluster{dir: abs}, nil
}

// Dir is the absolute path of the cluster directory.
func (c *Cluster) Dir() string { return c.dir }

// LogPath is where a node's output goes.
func (c *Cluster) LogPath(name string) string { return filepath.Join(c.dir, name, "log") }

// DataDir is a node's data directory.
func (c *Cluster) DataDir(name string) string { return filepath.Join(c.dir, name, "data") }

// Exists reports whether the directory holds a cluster.
func (c *Cluster) Exists() bool {
	_, err := os.Stat(c.statePath())
	return err == nil
}

// Endpoints are the gRPC addresses of all nodes, running or not.
func (c *Cluster) Endpoints() ([]string, error) {
	st, err := c.load()
	if err != nil {
		return nil, err
	}
	return st.endpoints(), nil
}

// Names are the names of all nodes, in order.
func (c *Cluster) Names() ([]string, error) {
	st, err := c.load()
	if err != nil {
		return nil, err
	}
	return st.names(), nil
}

// Options are the kvnode executable, empty if nobody named one, and the flags
// that nodes get at their next start.
func (c *Cluster) Options() (binary string, nodeFlags []string, err error) {
	st, err := c.load()
	if err != nil {
		return "", nil, err
	}
	return st.Binary, st.NodeFlags, nil
}

// loadChosen reads the state and chooses nodes of it.
func (c *Cluster) loadChosen(names []string) (*state, []*nodeState, error) {
	st, err := c.load()
	if err != nil {
		return nil, nil, err
	}
	nodes, err := c.choose(st, names)
	return st, nodes, err
}

// choose returns the nodes with the given names, or all when none is given.
func (c *Cluster) choose(st *state, names []string) ([]*nodeState, error) {
	if len(names) == 0 {
		return slices.Clone(st.Nodes), nil
	}
	var chosen []*nodeState
	for _, name := range names {
		n := st.node(name)
		if n == nil {
			return nil, fmt.Errorf("%w %q: %s has %s", ErrUnknownNode, name, c.dir, strings.Join(st.names(), ", "))
		}
		if !slices.Contains(chosen, n) {
			chosen = append(chosen, n)
		}
	}
	return chosen, nil
}

// findBinary resolves the kvnode executable to an absolute path. named is the
// one that a caller asked for, now or earlier.
func findBinary(named string) (string, error) {
	if named != "" {
		path, err := exec.LookPath(named)
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrNoBinary, err)
		}
		return filepath.Abs(path)
	}
	beside := "kvnode"
	if self, err := os.Executable(); err == nil {
		beside = filepath.Join(filepath.Dir(self), "kvnode")
	}
	for _, name := range []string{beside, "kvnode"} {
		if found, err := exec.LookPath(name); err == nil {
			return filepath.Abs(found)
		}
	}
	return "", fmt.Errorf("%w: neither at %s nor on $PATH", ErrNoBinary, beside)
}

// NodeStatus is one node as the kernel and the node itself describe it.
type NodeStatus struct {
	Name string `json:"name"`
	// State is "running", "paused", "dead" (ended without being asked to),
	// "stopped" (asked to) or "new" (never started).
	State   string `json:"state"`
	PID     int    `json:"pid,omitempty"`
	Address string `json:"address"`
	// AdminAddress is where it serves metrics over HTTP: as it says, or, while it
	// is paused, as it said after its start. Empty when it does not run.
	AdminAddress string    `json:"admin_address"`
	StartedAt    time.Time `json:"started_at,omitzero"`
	DataDir      string    `json:"data_dir"`
	Log          string    `json:"log"`
	// HTTPAddress, RedisAddress and RedisClusterAddress are where the node serves the HTTP API,
	// plain Redis clients and Redis Cluster clients. An address is empty if the node was last
	// started without that port, because Config.NodeFlags turn it off.
	HTTPAddress         string `json:"http_address"`
	RedisAddress        string `json:"redis_address"`
	RedisClusterAddress string `json:"redis_cluster_address"`
	// RedisSentinelAddress is the same for the port that reports itself as a Redis Sentinel.
	RedisSentinelAddress string `json:"redis_sentinel_address"`
	// EtcdAddress is the same for etcd clients.
	EtcdAddress string `json:"etcd_address"`
	// What the node answered, when it runs and answers.
	NodeID  string `json:"node_id,omitempty"`
	Phase   string `json:"phase,omitempty"`
	Version string `json:"version,omitempty"`
	// Problem says why there is no answer from a running node.
	Problem string `json:"problem,omitempty"`
	// Exit says why a dead node died. Only Status sets it.
	Exit *Exit `json:"exit,omitempty"`

	gossip string
}

// GossipAddress is where the node gossips.
func (s *NodeStatus) GossipAddress() string { return s.gossip }

// Running reports whether the process exists, be it paused.
func (s *NodeStatus) Running() bool { return s.State == stateRunning || s.State == statePaused }

// Processes looks at every node's process as the kernel describes it, and asks no
// node: what a node would answer stays empty, and AdminAddress is what it said after
// its start.
func (c *Cluster) Processes() ([]NodeStatus, error) {
	st, err := c.load()
	if err != nil {
		return nil, err
	}
	nodes := make([]NodeStatus, len(st.Nodes))
	for i, n := range st.Nodes {
		nodes[i] = c.look(n)
	}
	return nodes, nil
}

func (c *Cluster) look(n *nodeState) NodeStatus {
	s := NodeStatus{
		Name: n.Name, State: n.describe(), Address: n.Listen, StartedAt: n.StartedAt,
		DataDir: c.DataDir(n.Name), Log: c.LogPath(n.Name), gossip: n.Gossip,
		HTTPAddress: n.HTTP, RedisAddress: n.Redis, RedisClusterAddress: n.RedisCluster, RedisSentinelAddress: n.RedisSentinel,
		EtcdAddress: n.Etcd,
	}
	if s.State == stateRunning || s.State == statePaused {
		s.PID, s.AdminAddress = n.Process.PID, n.Admin
	}
	return s
}

// Status looks at every node. A node that does not answer within two seconds is
// reported with its problem, and is not an error.
func (c *Cluster) Status(ctx context.Context) ([]NodeStatus, error) {
	st, err := c.load()
	if err != nil {
		return nil, err
	}
	nodes := make([]NodeStatus, len(st.Nodes))
	var wait sync.WaitGroup
	for i, n := range st.Nodes {
		nodes[i] = c.look(n)
		switch nodes[i].State {
		case stateRunning:
			wait.Go(func() { nodes[i].ask(ctx, c) })
		case stateDead:
			nodes[i].Exit = findExit(nodes[i].Log, n.LogOffset)
		}
	}
	wait.Wait()
	return nodes, nil
}

const (
	stateRunning = "running"
	statePaused  = "paused"
	stateDead    = "dead"
	stateStopped = "stopped"
	stateNew     = "new"
)

func (n *nodeState) describe() string {
	n.Process.reap()
	switch n.Process.look() {
	case running:
		return stateRunning
	case paused:
		return statePaused
	}
	switch {
	case n.Stopped:
		return stateStopped
	case n.StartedAt.IsZero():
		return stateNew
	}
	return stateDead
}

// ask fills in what the node says about itself.
func (s *NodeStatus) ask(ctx context.Context, c *Cluster) {
	admin, closeConn, err := c.dial(s.Address)
	if err != nil {
		s.Problem = err.Error()
		return
	}
	defer closeConn()
	answer, err := nodeStatus(ctx, admin)
	if err != nil {
		s.Problem = wire.ErrorFromStatus(err, wire.Unsent).Error()
		return
	}
	s.AdminAddress = answer.GetAdminAddress()
	s.NodeID, s.Phase, s.Version = answer.GetNode().GetId(), answer.GetPhase(), answer.GetVersion()
}
