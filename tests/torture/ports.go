package torture

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/workload"
)

// This file has what Options.Via adds to a run.

// portOpsPerSecond is how many reads, and how many writes, each port must complete on average. It is
// far below what any machine that can run a cluster achieves.
const portOpsPerSecond = 2

// PortNames returns the ports that Options.Via may name.
func PortNames() (names []string) {
	for _, port := range workload.Ports() {
		names = append(names, string(port))
	}
	return names
}

// throughPorts reports whether some workloads use another port than gRPC.
func (o *Options) throughPorts() bool {
	return slices.ContainsFunc(o.Via, func(name string) bool { return name != string(workload.GRPC) })
}

// usesVia reports whether a workload is spread over the ports of Via.
func (o *Options) usesVia(name string) bool {
	return o.throughPorts() && slices.Contains(workload.PortNames(), name)
}

func (o *Options) ports() (ports []workload.Port) {
	for _, name := range o.Via {
		ports = append(ports, workload.Port(name))
	}
	return ports
}

func (o *Options) viaProblems() (wrong []error) {
	for i, name := range o.Via {
		switch {
		case !slices.Contains(PortNames(), name):
			wrong = append(wrong, fmt.Errorf("--via: unknown port %q; choose from: %s", name, strings.Join(PortNames(), ", ")))
		case slices.Contains(o.Via[:i], name):
			wrong = append(wrong, fmt.Errorf("--via: %q is listed twice", name))
		}
	}
	if o.throughPorts() && !slices.ContainsFunc(o.Workloads, o.usesVia) {
		wrong = append(wrong, fmt.Errorf("--via requires one of these workloads: %s", strings.Join(workload.PortNames(), ", ")))
	}
	return wrong
}

// newWorkload makes a workload, which goes through the ports of Via if it can.
func (r *run) newWorkload(ctx context.Context, name string) (workload.Workload, error) {
	if name == workload.ReadThrough {
		return r.newOrigin(ctx)
	}
	ports, flag := r.ports(), "--via"
	if name == workload.Queues {
		ports, flag = []workload.Port{workload.Redis}, "--workloads"
	} else if !r.usesVia(name) {
		return workload.New(name, r.Workers)
	}
	for _, port := range ports {
		if slices.Contains(r.nodes.addresses(port), "") {
			return nil, fmt.Errorf("%s: this kvnode has no %s port; pass a newer one with --node-binary", flag, port)
		}
	}
	network := workload.Network{Addresses: r.nodes.addresses, Dial: r.lines.Dial}
	if dir := r.cluster.Certs(); dir != "" {
		set, err := certs.Load(dir, certs.User)
		if err != nil {
			return nil, err
		}
		network.Dial = func(ctx context.Context, address string) (net.Conn, error) { return r.dialTLS(ctx, address, set) }
	}
	if name == workload.Queues {
		return workload.NewQueues(network, r.Workers), nil
	}
	return workload.NewThrough(name, ports, network, r.Workers)
}

func (r *run) dialTLS(ctx context.Context, address string, set *certs.Set) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	raw, err := r.lines.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, set.Client(host))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}

// noteAddresses remembers where the nodes listen. It is called after every start, which may move them.
func (n *processes) noteAddresses() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, err := n.cluster.Processes()
	if err == nil {
		n.listening = all
	}
	return err
}

// addresses returns the address of a port on each node.
func (n *processes) addresses(port workload.Port) (addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, node := range n.listening {
		addresses = append(addresses, addressOf(node, port))
	}
	return addresses
}

func addressOf(node local.NodeStatus, port workload.Port) string {
	switch port {
	case workload.HTTP:
		return node.HTTPAddress
	case workload.Redis:
		return node.RedisAddress
	case workload.RedisCluster:
		return node.RedisClusterAddress
	}
	return node.Address
}

// countPorts puts the activity of each port into the report. Too little makes a run incomplete.
func (r *run) countPorts(rep *Report) {
	if ops, ran := rep.histories[workload.Queues]; ran {
		if err := workload.QueueActivityOf(ops, r.Duration).Enough(); err != nil {
			rep.Trouble = append(rep.Trouble, err.Error())
		}
	}
	if !r.throughPorts() {
		return
	}
	for _, port := range r.ports() {
		activity := workload.PortActivity{Port: port}
		for _, ops := range rep.histories {
			activity.Add(workload.PortActivityOf(port, ops, r.Duration))
		}
		rep.Ports = append(rep.Ports, activity)
		if err := activity.Enough(portOpsPerSecond * int(r.Duration/time.Second)); err != nil {
			rep.Trouble = append(rep.Trouble, err.Error())
		}
	}
}
