package restart

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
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
	*local.Cluster
	t       *testing.T
	bin     string
	cfg     local.Config
	written atomic.Int64
}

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
		harness.Eventually(t, "the cluster is healthy", stepTimeout, c.healthy)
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
		c.await(name, c.healthy)
	}
}

func (c *cluster) pacedByNode(names []string) {
	for _, name := range names {
		c.restart(name)
		env := "RINGFORT_NODE_ADMIN_LISTEN=" + c.adminAddress(name)
		c.await(name, func() bool { return c.kvctl([]string{env}, "node", "ready", "--local", "--caught-up").Code == 0 })
	}
}

// pacedByLocal stops a node first, because kvctl local restarts them too quickly to need snapshots.
func (c *cluster) pacedByLocal(names []string) {
	c.stop(names[0])
	if r := c.kvctl(nil, "local", "restart", "--all", "--dir", c.Dir(), "--timeout", stepTimeout.String()); r.Code != 0 {
		c.t.Fatal(r)
	}
}

// await polls a check as the manual's loops do.
func (c *cluster) await(name string, check func() bool) {
	c.t.Helper()
	harness.Eventually(c.t, name+" has caught up", stepTimeout, func() bool { return check() || !harness.Pause(c.t.Context(), 250*time.Millisecond) })
}

// wantSteadyHealth fails if the status finds a lagging replica although all nodes stay up.
func (c *cluster) wantSteadyHealth() {
	for range 20 {
		if r := c.kvctl(nil, "cluster", "status", "-o", "json"); strings.Contains(r.Stdout, "replica_lagging") {
			c.t.Fatalf("a replica lags again: %v", r)
		}
		harness.Pause(c.t.Context(), 250*time.Millisecond)
	}
}

func (c *cluster) healthy() bool { return c.kvctl(nil, "cluster", "status", "--check").Code == 0 }

func (c *cluster) restart(name string) {
	c.stop(name)
	if err := c.Restart(c.t.Context(), c.cfg, name); err != nil {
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
	var status struct {
		Shards []struct {
			Replicas []struct {
				State string
				First uint64 `json:"first_index"`
				Last  uint64 `json:"last_index"`
			}
		}
	}
	r := c.kvctl(nil, "cluster", "status", "-o", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &status); err != nil {
		c.t.Fatal(err, r)
	}
	first = math.MaxUint64
	for _, replica := range status.Shards[0].Replicas {
		if replica.State != "" {
			last, first = max(last, replica.Last), min(first, replica.First)
		}
	}
	return last, first
}

func (c *cluster) adminAddress(name string) string {
	nodes, err := c.Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return nodes[slices.IndexFunc(nodes, func(n local.NodeStatus) bool { return n.Name == name })].AdminAddress
}

func (c *cluster) endpoints() string {
	endpoints, err := c.Endpoints()
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.Join(endpoints, ",")
}

func (c *cluster) kvctl(env []string, args ...string) harness.Result {
	cmd := exec.CommandContext(c.t.Context(), filepath.Join(c.bin, "kvctl"), args...)
	return harness.Start(cmd, append(env, "HOME="+c.bin, "XDG_CONFIG_HOME="+c.bin, "RINGFORT_ENDPOINTS="+c.endpoints())).Wait()
}

func start(t *testing.T) *cluster {
	c := &cluster{t: t, bin: t.TempDir()}
	err := harness.Build(c.bin, "", "cmd/kvnode", "cmd/kvctl")
	if err == nil {
		c.Cluster, err = local.At(t.TempDir())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		defer cancel()
		if t.Failed() {
			_ = c.Logs(ctx, os.Stderr, local.LogOptions{Tail: 60})
		}
		if _, err := c.Down(ctx, true); err != nil {
			t.Errorf("end of the cluster: %v", err)
		}
	})
	c.cfg = local.Config{Nodes: 3, Shards: 1, Binary: filepath.Join(c.bin, "kvnode"), FirstPort: *firstPort,
		NodeFlags: []string{"--snapshot-rate", snapshotRate, "--log-bytes-per-shard", "4MiB", "--flush-interval", "1s"}}
	if _, err := c.Up(t.Context(), c.cfg); err != nil {
		t.Fatal(err)
	}
	return c
}

// saturate loads the bulk, and then has writers send each put as soon as the last has returned.
func (c *cluster) saturate() (end func()) {
	kv, err := client.Open(c.t.Context(), "kv://"+c.endpoints())
	if err != nil {
		c.t.Fatal(err)
	}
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
		if err := kv.Close(); err != nil {
			c.t.Error(err)
		}
	}
}
