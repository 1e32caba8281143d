package local

import (
	"bytes"
	"context"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/feature"
)

// clientPort is one of the optional listeners: the HTTP API and the Redis ports.
type clientPort struct {
	name, flag string
	// first is where the search starts in a cluster on the default gRPC ports. Other clusters let
	// the kernel pick, because any fixed offset could take a port from the cluster next to them.
	first   int
	address func(*nodeState) *string
}

const sentinelFlag = "--redis-sentinel-listen"

var clientPorts = []clientPort{
	{"HTTP", "--http-listen", 7601, func(n *nodeState) *string { return &n.HTTP }},
	{"Redis", "--redis-listen", 7701, func(n *nodeState) *string { return &n.Redis }},
	{"Redis Cluster", "--redis-cluster-listen", 7801, func(n *nodeState) *string { return &n.RedisCluster }},
	{"Redis Sentinel", sentinelFlag, 7901, func(n *nodeState) *string { return &n.RedisSentinel }},
}

// clientPortChoice says which client ports nodes are started with. The zero value means none.
type clientPortChoice struct {
	supported bool // kvnode has the flags
	sentinel  bool // it also has sentinelFlag, which is newer
	nodeFlags []string
}

// helpTimeout limits the wait for kvnode's help text.
const helpTimeout = 10 * time.Second

// chooseClientPorts looks for the flags in the binary's help, because older releases refuse to
// start with a flag that they do not know.
func chooseClientPorts(ctx context.Context, binary string, nodeFlags []string) clientPortChoice {
	ctx, cancel := context.WithTimeout(ctx, helpTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "--help")
	cmd.WaitDelay = time.Second // a wrapper script's child may keep the pipe open
	help, err := cmd.CombinedOutput()
	return clientPortChoice{
		supported: err == nil && bytes.Contains(help, []byte("-redis-cluster-listen")),
		sentinel:  bytes.Contains(help, []byte(sentinelFlag[1:])),
		nodeFlags: nodeFlags,
	}
}

// fixed returns the port's address if it is not ours to choose. The address is empty if the port
// is off, or if the node picks one itself.
func (c clientPortChoice) fixed(port clientPort) (address string, ok bool) {
	if !c.supported {
		return "", true
	}
	for i, arg := range c.nodeFlags {
		name, value, hasValue := strings.Cut(arg, "=")
		if name != port.flag && "-"+name != port.flag {
			continue
		}
		if !hasValue && i+1 < len(c.nodeFlags) {
			value = c.nodeFlags[i+1]
		}
		address, ok = value, true // the last one wins, as in kvnode
	}
	if port.flag == sentinelFlag && !ok { // it is of no use without the plain port
		plain, given := c.fixed(clientPort{flag: "--redis-listen"})
		return "", !c.sentinel || given && plain == ""
	}
	if portOf(address) == 0 {
		address = ""
	}
	return address, ok
}

// assignClientPorts gives a node that is about to start the addresses of its client ports.
func (p *ports) assignClientPorts(n *nodeState, note func(format string, args ...any)) error {
	for _, port := range clientPorts {
		address, ok := p.clientPorts.fixed(port)
		if !ok {
			from := 0
			if p.listen == firstListenPort {
				from = port.first
			}
			var err error
			if address, err = p.keepOrTake(n.Name+"'s "+port.name, ownAddress(*port.address(n)), from, false, note); err != nil {
				return err
			}
		}
		*port.address(n) = address
	}
	return nil
}

// ownAddress returns address if this package could have chosen it, and "" otherwise. An address
// beyond loopback came from node flags and must not outlive them.
func ownAddress(address string) string {
	if strings.HasPrefix(address, "127.0.0.1:") {
		return address
	}
	return ""
}

// lackingClientPorts names the nodes that have no client ports but would get some at their next
// start. Such nodes were started by an older release.
func lackingClientPorts(ctx context.Context, st *state) []string {
	var names []string
	for _, n := range st.Nodes {
		if !n.hasClientPorts() {
			names = append(names, n.Name)
		}
	}
	binary, err := findBinary(st.Binary)
	if len(names) == 0 || err != nil {
		return nil
	}
	choice := chooseClientPorts(ctx, binary, st.NodeFlags)
	for _, port := range clientPorts {
		if _, fixed := choice.fixed(port); !fixed {
			return names
		}
	}
	return nil
}

// awaitsUpgrade reports whether the nodes have client ports that reject requests, because an older
// release formed the cluster. Up does not raise the cluster version, since that cannot be undone.
func (c *Cluster) awaitsUpgrade(ctx context.Context, st *state) bool {
	i := slices.IndexFunc(st.Nodes, (*nodeState).hasClientPorts)
	if i < 0 {
		return false
	}
	admin, closeConn, err := c.dial(st.Nodes[i].Listen)
	if err != nil {
		return false
	}
	defer closeConn()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := admin.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
	return err == nil && !feature.Ports.EnabledAt(int(answer.GetLevel()))
}

func (n *nodeState) hasClientPorts() bool { return n.HTTP+n.Redis+n.RedisCluster != "" }

// reserveEphemeralPort returns a free loopback port that the kernel picks, or 0 if there is none.
// It leaves a connection on the port in TIME_WAIT. The kernel then does not pick the port for
// anyone else while the node starts, but a listener that asks for it by number can still bind it.
func reserveEphemeralPort() int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0
	}
	defer l.Close()
	if client, err := net.Dial("tcp", l.Addr().String()); err == nil {
		defer client.Close()
		if server, err := l.Accept(); err == nil {
			server.Close() // the side that closes first enters TIME_WAIT
		}
	}
	return portOf(l.Addr().String())
}
