package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

const (
	// hotTag is in the keys whose shard is split and loses its leader.
	hotTag = "{hot}"
	// roundsPerPhase is how many rounds must succeed before, between and after the faults. The first
	// of them may have begun earlier.
	roundsPerPhase = 4
	phaseTimeout   = time.Minute
	retryPause     = 50 * time.Millisecond
)

var (
	// errViolation marks a result that no failure can excuse.
	errViolation = errors.New("violation")
	// errRerouted marks a round that a cluster client cannot complete while slots change nodes, with
	// Redis Cluster as well.
	errRerouted = errors.New("slots have moved")
)

func violation(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errViolation, fmt.Sprintf(format, args...))
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// target is where a client connects.
type target struct {
	cluster   bool
	sentinel  bool
	addresses []string // a plain client has one
}

func (to target) mode() string {
	if to.cluster {
		return "cluster"
	}
	if to.sentinel {
		return "sentinel"
	}
	return "plain"
}

// targets returns the cluster ports of all nodes and the plain port of the node that survives.
func targets(c *testbed.Cluster) (cluster, plain target) {
	cluster.cluster = true
	for _, n := range c.Nodes {
		cluster.addresses = append(cluster.addresses, n.RedisClusterAddress)
	}
	return cluster, target{addresses: []string{c.Nodes[0].RedisAddress}}
}

// workload does and checks the nth round of work. Rounds are numbered from 1.
type workload func(ctx context.Context, n int) error

// worker repeats a workload.
type worker struct {
	mode      string
	succeeded atomic.Int64
	goal      int64 // for succeeded, in the current phase
	failed    int
	lastError error
}

// run ends with the context, or with an error that fails the test.
func (w *worker) run(ctx context.Context, work workload, killed *atomic.Bool) error {
	for n := 1; ; n++ {
		switch err := work(ctx, n); {
		case errors.Is(err, errViolation):
			return err
		case ctx.Err() != nil:
			return nil
		case err == nil:
			w.succeeded.Add(1)
		case !killed.Load() && !errors.Is(err, errRerouted):
			return fmt.Errorf("while all nodes were running: %w", err)
		default:
			w.failed, w.lastError = w.failed+1, err
			harness.Pause(ctx, retryPause)
		}
	}
}

// survive runs a workload in both modes on a new cluster, through a split and a leader's death.
func survive(t *testing.T, prepare func(target) workload) {
	surviveOn(t, testbed.StartRingfort(t, false), prepare)
}

func surviveOn(t *testing.T, c *testbed.Cluster, prepare func(target) workload) {
	cluster, plain := targets(c)
	endure(t, []target{cluster, plain}, prepare, func(await func(string), killed *atomic.Bool) {
		c.Split(hotTag)
		await("after the split")
		c.MoveLeader(hotTag)
		await("before the kill")
		killed.Store(true)
		c.KillLeader(hotTag)
	})
}

// surviveWithOneShard kills the only node that owns slots, which is also the only one that the cluster
// client was told of.
func surviveWithOneShard(t *testing.T, prepare func(target) workload) {
	c := testbed.StartRingfortWithOneShard(t)
	leader := target{cluster: true, addresses: []string{c.Node(c.MoveLeader(hotTag)).RedisClusterAddress}}
	endure(t, []target{leader}, prepare, func(_ func(string), killed *atomic.Bool) {
		killed.Store(true)
		c.KillLeader(hotTag)
	})
}

// endure runs a workload for each target through some faults, the last of which is a kill.
func endure(t *testing.T, all []target, prepare func(target) workload, faults func(await func(phase string), killed *atomic.Bool)) {
	var (
		workers []*worker
		killed  atomic.Bool
		wg      sync.WaitGroup
	)
	ctx, stop := context.WithCancel(t.Context())
	defer wg.Wait()
	defer stop()
	for _, to := range all {
		w, work := &worker{mode: to.mode()}, prepare(to)
		workers = append(workers, w)
		wg.Go(func() {
			if err := w.run(ctx, work, &killed); err != nil {
				t.Errorf("%s mode: %v", w.mode, err)
			}
			t.Logf("%s mode: %d rounds succeeded and %d failed; last error: %v", w.mode, w.succeeded.Load(), w.failed, w.lastError)
		})
	}
	await := func(phase string) {
		for _, w := range workers {
			w.goal = w.succeeded.Load() + roundsPerPhase
		}
		for _, w := range workers {
			harness.Eventually(t, w.mode+" mode works "+phase, phaseTimeout, func() bool { return t.Failed() || w.succeeded.Load() >= w.goal })
		}
		if t.Failed() {
			t.Fatalf("stopped %s", phase)
		}
	}

	await("at the start")
	faults(await, &killed)
	await("after the kill")
}

// concurrently calls f for 0 to n-1 at once.
func concurrently(n int, f func(i int) error) error {
	var wg sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
