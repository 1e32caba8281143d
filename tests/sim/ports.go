package sim

import (
	"net"
	"slices"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/tests/workload"
)

// workersPerPort is how many workers each workload has on each port.
const workersPerPort = 2

// queueWorkers is how many workers the queue workload has.
const queueWorkers = 16

// portNumbers are where every node of a plan with Ports listens.
var portNumbers = map[workload.Port]string{workload.HTTP: "7601", workload.Redis: "7701", workload.RedisCluster: "7801"}

// portAddress returns the address of a port on the node with this gRPC address.
func portAddress(listen string, port workload.Port) string {
	host, _, _ := net.SplitHostPort(listen) // nodetest has made it
	return net.JoinHostPort(host, portNumbers[port])
}

// openPorts enables the HTTP and Redis ports of a node.
func openPorts(c *config.Config) {
	c.HTTPListen = portAddress(c.Listen, workload.HTTP)
	c.RedisListen = portAddress(c.Listen, workload.Redis)
	c.RedisClusterListen = portAddress(c.Listen, workload.RedisCluster)
}

// newWorkload makes one of the plan's loads.
func (s *scenario) newWorkload(name string, workers int) (workload.Workload, error) {
	if name == workload.ReadThrough {
		return s.newOrigin()
	}
	if name == workload.Directories {
		return workload.NewDirectories(directoryWorkers), nil
	}
	if !s.plan.Ports {
		return workload.New(name, workers)
	}
	network := s.portNetwork()
	if s.plan.Scripts && name == "registers" {
		return workload.NewScripts(network), nil
	}
	if name == workload.Queues {
		return workload.NewQueues(network, queueWorkers), nil
	}
	if name == sentinelClients {
		return &sentinelLoad{network: network}, nil
	}
	if name == notifiedClients {
		return &notificationLoad{network: network}, nil
	}
	if name == consumerGroups {
		return newGroupLoad(network), nil
	}
	if name == workload.Trims {
		return workload.NewTrims(network), nil
	}
	if name == workload.Clocks {
		return workload.NewClocks(network, s.plan.Suspect), nil
	}
	if name == workload.Pipelines {
		return workload.NewPipelines(network, len(s.plan.Cuts) == 0), nil
	}
	if slices.Contains(workload.PortNames(), name) {
		return workload.NewThrough(name, workload.Ports(), network, workersPerPort)
	}
	return workload.New(name, workers)
}

// portLoad is the part of a workload that goes through one port.
type portLoad struct {
	port workload.Port
	load string
}

// activity adds up what some workloads have done through a port.
func (r Report) activity(port workload.Port, loads ...string) workload.PortActivity {
	sum := workload.PortActivity{Port: port}
	for _, load := range loads {
		sum.Add(r.Ports[portLoad{port, load}])
	}
	return sum
}

func (s *scenario) portNetwork() workload.Network {
	addresses := make(map[workload.Port][]string)
	for port := range portNumbers {
		for _, srv := range s.cluster.Servers {
			addresses[port] = append(addresses[port], portAddress(srv.Address(), port))
		}
	}
	return workload.Network{Addresses: func(port workload.Port) []string { return addresses[port] }, Dial: s.cluster.Dial}
}
