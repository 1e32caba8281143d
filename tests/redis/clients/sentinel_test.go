package clients

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

// go-redis and ioredis get one address, and have to discover the other nodes. This user has no
// permission for the channels of Sentinel's events.
func TestGoRedisWithSentinelTLSAndToken(t *testing.T) {
	c := testbed.StartRingfort(t, true)
	config, token := newUser(t, c, "--read", "sentinel:", "--write", "sentinel:")
	to := target{sentinel: true, addresses: c.PlainPorts()[1:2]}
	options := redis.UniversalOptions{MasterName: "mymaster", TLSConfig: config, Password: token, SentinelPassword: token}
	failOver(t, c, newGoRedis(t, to, options), to)
}

func TestIoredisWithSentinel(t *testing.T) {
	c := testbed.StartRingfort(t, false)
	to := target{sentinel: true, addresses: c.PlainPorts()[1:2]}
	failOver(t, c, startJavaScript(t, "ioredis", to), to)
}

func TestRedisPyWithSentinel(t *testing.T) {
	c := testbed.StartRingfort(t, false)
	to := target{sentinel: true, addresses: c.PlainPorts()}
	failOver(t, c, startPython(t, to), to)
}

// failOver kills the node to which a client is connected. The client must then complete its rounds on another.
func failOver(t *testing.T, c *testbed.Cluster, library client, to target) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*phaseTimeout)
	defer cancel()
	work := commands(library, to)
	harness.Check(t, work(ctx, 1))
	harness.Check(t, c.Kill(ctx, nodeOf(ctx, c, library)))
	for round, succeeded := 2, 0; succeeded < roundsPerPhase; round++ {
		switch err := work(ctx, round); {
		case err == nil:
			succeeded++
		case errors.Is(err, errViolation) || ctx.Err() != nil:
			t.Fatal(err)
		default:
			t.Logf("round %d failed: %v", round, err)
			harness.Pause(ctx, retryPause)
		}
	}
}

// nodeOf returns the name of the node that serves a client.
func nodeOf(ctx context.Context, c *testbed.Cluster, library client) string {
	info, err := library.send(ctx, command{"CLIENT", "INFO"})
	i := slices.IndexFunc(c.Nodes, func(n local.NodeStatus) bool { return strings.Contains(info, " laddr="+n.RedisAddress+" ") })
	if i < 0 {
		c.T.Fatalf("CLIENT INFO names no node: %q, %v", info, err)
	}
	return c.Nodes[i].Name
}
