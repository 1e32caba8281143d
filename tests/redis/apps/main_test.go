//go:build unix

package apps

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/delaynet"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

const (
	// delayedVariable is set for the copy of this program that runs in the delayed network.
	delayedVariable = "APPS_DELAYED"
	firstPort       = 22000
)

var (
	delay = flag.Duration("apps.delay", 0, "the round-trip time to add between the nodes; needs Linux and root")
	nodes = flag.Int("apps.nodes", 3, "the number of nodes, at least 3")

	// nodePorts has the ports for gossip and gRPC. The kernel picks higher ones for Redis clients.
	nodePorts = delaynet.Ports{First: firstPort - 100, Last: firstPort + 200}
	clusters  atomic.Int32
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *delay == 0 || os.Getenv(delayedVariable) != "" {
		os.Exit(harness.Main(m))
	}
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), delayedVariable+"=1"), os.Stdout, os.Stderr
	if err := delaynet.Run(cmd, *delay, nodePorts); err != nil {
		fmt.Fprintln(os.Stderr, "run the tests with -apps.delay:", err)
		os.Exit(1)
	}
}

// startRingfort gives each cluster its own ports, since they run beside each other and, in the soak,
// beside the other Redis tests. Without a kvnode, it uses today's build.
func startRingfort(t *testing.T, kvnode string) *testbed.Cluster {
	c := testbed.StartRingfortWith(t, local.Config{Nodes: *nodes, Binary: kvnode, FirstPort: firstPort + 4*int(clusters.Add(1)%25)})
	if *delay > 0 {
		peers, clients := roundTrip(t, c.Nodes[0].Address), roundTrip(t, c.Nodes[0].RedisAddress)
		t.Logf("a round trip takes %v between nodes, and %v for clients", peers, clients)
		if peers < *delay {
			t.Fatal("-apps.delay has no effect")
		}
	}
	return c
}

// roundTrip returns the shortest of several TCP handshakes.
func roundTrip(t *testing.T, address string) time.Duration {
	shortest := timeout
	for range 5 {
		began := time.Now()
		conn, err := net.DialTimeout("tcp", address, timeout)
		harness.Check(t, err)
		shortest = min(shortest, time.Since(began))
		harness.Check(t, conn.Close())
	}
	return shortest
}
