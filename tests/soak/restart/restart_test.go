package restart

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds    = flag.Int("restart.rounds", 0, "how many rolling restarts to run; three use each check once")
	seed      = flag.Uint64("restart.seed", 1, "what the first check and the order of the nodes are drawn from")
	firstPort = flag.Int("restart.port", 27701, "port of the first node")
)

const (
	// The bulk of 16 MiB makes a snapshot take 16 seconds.
	bulkValues, bulkValueBytes, snapshotRate = 32, 512 << 10, "1MiB"
	writeTimeout                             = 8 * time.Second
	writers                                  = 64
	// stepTimeout bounds one step on a busy machine.
	stepTimeout = 3 * time.Minute
)

// cluster is three nodes under load.
type cluster struct {
	*harness.Cluster
	t       *testing.T
	written atomic.Int64
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestRollingRestartsUnderLoadFailNoWrite(t *testing.T) {
	if *rounds == 0 {
		t.Skip("it runs with -restart.rounds")
	}
	c, random := start(t), rand.New(rand.NewPCG(*seed, 0))
	defer c.saturate()()
	procedures := []func(names []string){c.pacedByStatus, c.pacedByNode, c.pacedByLocal}
	first, names := random.IntN(len(procedures)), []string{"n1", "n2", "n3"}
	for round := 0; round < *rounds && !t.Failed(); round++ {
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		harness.Eventually(t, "the cluster is healthy", stepTimeout, c.Healthy)
		began, procedure := time.Now(), (first+round)%len(procedures)
		procedures[procedure](names)
		t.Logf("seed %d, round %d, procedure %d: restarted %v in %s; %d writes so far",
			*seed, round+1, procedure+1, names, time.Since(began).Round(time.Second), c.written.Load())
		c.wantSteadyHealth()
	}
}

func (c *cluster) pacedByStatus(names []string) {
	for _, name := range names {
		c.restart(name)
		c.await(name, c.Healthy)
	}
}

func (c *cluster) pacedByNode(names []string) {
	for _, name := range names {
		c.restart(name)
		c.await(name, func() bool { return c.CaughtUp(name) })
	}
}

// pacedByLocal stops a node first, because kvctl local restarts them too quickly to need snapshots.
func (c *cluster) pacedByLocal(names []string) {
	c.stop(names[0])
	c.Must(0, "local", "restart", "--all", "--dir", c.Dir(), "--timeout", stepTimeout.String())
}

// await polls a check as the manual's loops do.
func (c *cluster) await(name string, check func() bool) {
	c.t.Helper()
	harness.Eventually(c.t, name+" has caught up", stepTimeout, func() bool { return check() || !harness.Pause(c.t.Context(), 250*time.Millisecond) })
}

// wantSteadyHealth fails if the status finds a lagging replica although all nodes stay up.
func (c *cluster) wantSteadyHealth() {
	for range 20 {
		if r := c.Kvctl("cluster", "status", "-o", "json"); strings.Contains(r.Stdout, "replica_lagging") {
			c.t.Fatalf("a replica lags again: %v", r)
		}
		harness.Pause(c.t.Context(), 250*time.Millisecond)
	}
}

func (c *cluster) restart(name string) {
	c.stop(name)
	if err := c.Restart(c.t.Context(), local.Config{}, name); err != nil {
		c.t.Fatal(err)
	}
}

// stop returns when the others have truncated entries that the node lacks.
func (c *cluster) stop(name string) {
	if _, err := c.Stop(c.t.Context(), name); err != nil {
		c.t.Fatal(err)
	}
	last, _ := c.logOfDataShard()
	harness.Eventually(c.t, "the logs are truncated", stepTimeout, func() bool {
		_, first := c.logOfDataShard()
		return first > last || c.t.Failed()
	})
}

// logOfDataShard returns the highest last index and the lowest first index of the running replicas.
func (c *cluster) logOfDataShard() (last, first uint64) {
	first = math.MaxUint64
	for _, replica := range c.DataShards()[0].Replicas {
		if replica.State != "" {
			last, first = max(last, replica.Last), min(first, replica.First)
		}
	}
	return last, first
}

func start(t *testing.T) *cluster {
	return &cluster{t: t, Cluster: harness.New(t, t.TempDir(), local.Config{Nodes: 3, Shards: 1, FirstPort: *firstPort,
		NodeFlags: []string{"--snapshot-rate", snapshotRate, "--log-bytes-per-shard", "4MiB", "--max-retained-log-bytes", "0", "--flush-interval", "1s"}})}
}

// saturate loads the bulk, and then has writers send each put as soon as the last has returned.
func (c *cluster) saturate() (end func()) {
	kv := c.Client()
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, bulkValueBytes)
	for i := range bulkValues {
		_, _ = random.Read(value) // it never fails
		if _, err := kv.Put(c.t.Context(), fmt.Sprint("bulk", i), value); err != nil {
			c.t.Fatal(err)
		}
	}
	var stop atomic.Bool
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for !stop.Load() {
				ctx, cancel := context.WithTimeout(c.t.Context(), writeTimeout)
				_, err := kv.Put(ctx, fmt.Sprint("w", w), value[:512])
				cancel()
				if err != nil {
					stop.Store(true)
					c.t.Errorf("a write failed: %v", err)
				}
				c.written.Add(1)
			}
		})
	}
	return func() {
		stop.Store(true)
		all.Wait()
	}
}
