package workload

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

// Port is a kind of listener through which clients reach the cluster.
type Port string

// The ports.
const (
	GRPC         Port = "grpc"
	HTTP         Port = "http"
	Redis        Port = "redis"
	RedisCluster Port = "redis-cluster"
)

// Ports returns all ports.
func Ports() []Port { return []Port{GRPC, HTTP, Redis, RedisCluster} }

// Network reaches the HTTP and Redis ports.
type Network struct {
	// Addresses returns the current address of a port on each node, running or not.
	Addresses func(Port) []string
	// Dial connects to one of them, with TLS if the nodes need it.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Balanced says that the addresses belong to a load balancer. Every other worker of NewThrough then
	// reconnects often, because all connections would otherwise end up on the nodes that work.
	Balanced bool
}

// The workloads that can run through any port.
const (
	registersName = "registers"
	countersName  = "counters"
)

// PortNames returns the workloads that NewThrough accepts.
func PortNames() []string { return []string{registersName, countersName} }

// NewThrough returns one of PortNames with so many workers for each of the ports. All of them share
// the keys, so each port must also see what the others wrote. Its history needs Run.Ports.
func NewThrough(name string, ports []Port, network Network, workers int) (Workload, error) {
	t := &through{ports: ports, network: network, workers: workers}
	switch name {
	case registersName:
		// One step has several operations, and all of them can end up unknown.
		t.keys = newRotation("register", registersInUse*len(ports), checker.MaxOpsPerKey/maxPipeline, checker.MaxUnknownPerKey/2)
		t.step = portClient.useRegister
	case countersName:
		// Each addition of unknown outcome can hide one that was applied twice, so a counter is
		// retired after the first.
		t.keys = newRotation("counter", countersInUse*len(ports), checker.MaxOpsPerKey, 1)
		t.step = portClient.useCounter
	default:
		return nil, fmt.Errorf("workload %q runs only through gRPC; these run through any port: %v", name, PortNames())
	}
	return t, nil
}

// portClient is one worker's client of a port. It records everything that it does.
type portClient interface {
	// useRegister and useCounter make one randomly chosen request, or a few that belong together.
	useRegister(key string)
	useCounter(key string)
	close()
}

// through is a workload whose workers are spread over ports.
type through struct {
	ports   []Port
	network Network
	workers int
	keys    *Rotation
	step    func(c portClient, key string)
}

// patientTimeout is longer than a node retries a request. Every other worker waits that long, so
// that the history also has what nodes answer when they give up.
const patientTimeout = 7 * time.Second

// Work implements Workload.
func (t *through) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	for _, port := range t.ports {
		for i := range t.workers {
			k := w.newWorker(stop)
			k.port, k.onUnknown = port, t.keys.Unknown
			if i%2 == 1 {
				k.timeout = patientTimeout
			}
			all.Go(func() {
				c := t.connect(k)
				defer c.close()
				for k.rest() {
					t.step(c, t.keys.Pick(k.rng))
					if t.network.Balanced && i%2 == 0 && k.rng.IntN(10) == 0 {
						c.close()
					}
				}
			})
		}
	}
	all.Wait()
}

func (t *through) connect(k *worker) portClient {
	switch k.port {
	case GRPC:
		return grpcClient{k}
	case HTTP:
		return &httpClient{worker: k, network: t.network}
	}
	return newRedisClient(k, t.network)
}

// Settle implements Workload.
func (t *through) Settle(ctx context.Context, w *World) error {
	return settleReads(ctx, w, t.keys.All(), settleGet)
}

// anyNode returns the address of the worker's port on a random node.
func (k *worker) anyNode(network Network) string {
	addresses := network.Addresses(k.port)
	return addresses[k.rng.IntN(len(addresses))]
}

// roams reports, now and then, that a worker should move to another node although its own works.
// Otherwise all workers would end up on the nodes that have had no faults.
func (k *worker) roams() bool { return k.rng.IntN(50) == 0 }

// grpcClient uses the client library.
type grpcClient struct{ *worker }

func (c grpcClient) useRegister(key string) { c.stepRegister(key) }

func (c grpcClient) useCounter(key string) {
	if c.rng.IntN(4) == 0 {
		c.get(key)
		return
	}
	c.do(increment(key), c.add)
}

func (grpcClient) close() {}

func increment(key string) history.Op { return history.Op{Kind: history.Add, Key: key, Delta: 1} }

// replacement is a put that applies only if the key still holds what a read has found.
func (k *worker) replacement(read history.Op) history.Op {
	op := history.Op{Kind: history.Put, Key: read.Key, Value: k.Value(), If: history.IfValue, OfValue: read.Value}
	if read.Value == "" {
		op.If = history.IfAbsent
	}
	return op
}

// plainRegisterOp draws a get, a delete, or a put that depends on no earlier read.
func (k *worker) plainRegisterOp(key string) history.Op {
	switch n := k.rng.IntN(10); {
	case n < 4:
		return history.Op{Kind: history.Get, Key: key}
	case n < 5:
		return history.Op{Kind: history.Delete, Key: key}
	}
	conditions := []history.Condition{history.Always, history.Always, history.Always, history.IfAbsent, history.IfPresent}
	return history.Op{Kind: history.Put, Key: key, Value: k.Value(), If: conditions[k.rng.IntN(len(conditions))]}
}
