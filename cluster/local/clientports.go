package local

import (
	"context"
	"net"
	"os/exec"
	"strings"
)

// clientPort is one of the optional listeners: the HTTP API, the Redis ports and the etcd port.
type clientPort struct {
	name, flag string
	// first is where the search starts in a cluster on the default gRPC ports. Other clusters let
	// the kernel pick, because any fixed offset could take a port from the cluster next to them.
	first   int
	address func(*nodeState) *string
}

const (
	sentinelFlag = "--redis-sentinel-listen"
	etcdFlag     = "--etcd-listen"
)

var clientPorts = []clientPort{
	{"HTTP", "--http-listen", 7601, func(n *nodeState) *string { return &n.HTTP }},
	{"Redis", "--redis-listen", 7701, func(n *nodeState) *string { return &n.Redis }},
	{"Redis Cluster", "--redis-cluster-listen", 7801, func(n *nodeState) *string { return &n.RedisCluster }},
	{"Redis Sentinel", sentinelFlag, 7901, func(n *nodeState) *string { return &n.RedisSentinel }},
	{"etcd", etcdFlag, 7201, func(n *nodeState) *string { return &n.Etcd }}, // 2379 is left to a real etcd
}

func (n *nodeState) forgetClientPorts() {
	for _, port := range clientPorts {
		*port.address(n) = ""
	}
}

// lacksEtcdPort reports whether a kvnode is from before the etcd port, and would refuse its flag.
func lacksEtcdPort(ctx context.Context, binary string) bool {
	ctx, cancel := context.WithTimeout(ctx, flagCheckTimeout)
	defer cancel()
	help, err := exec.CommandContext(ctx, binary, "--help").CombinedOutput()
	return err == nil && !strings.Contains(string(help), "etcd-listen")
}

// fixedPort returns the port's address if it is not ours to choose. The address is empty if the port
// is off, or if the node picks one itself.
func fixedPort(nodeFlags []string, port clientPort) (address string, ok bool) {
	for i, arg := range nodeFlags {
		name, value, hasValue := strings.Cut(arg, "=")
		if name != port.flag && "-"+name != port.flag {
			continue
		}
		if !hasValue && i+1 < len(nodeFlags) {
			value = nodeFlags[i+1]
		}
		address, ok = value, true // the last one wins, as in kvnode
	}
	if port.flag == sentinelFlag && !ok { // it is of no use without the plain port
		plain, given := fixedPort(nodeFlags, clientPort{flag: "--redis-listen"})
		return "", given && plain == ""
	}
	if portOf(address) == 0 {
		address = ""
	}
	return address, ok
}

// assignClientPorts gives a node that is about to start the addresses of its client ports.
func (p *ports) assignClientPorts(n *nodeState, note func(format string, args ...any)) error {
	for _, port := range clientPorts {
		address, ok := fixedPort(p.nodeFlags, port)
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
