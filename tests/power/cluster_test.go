package power

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	nodeCount = 3
	shards    = 6
	// upTimeout bounds a recovery: that all shards are led again.
	upTimeout = 60 * time.Second
)

// node is one kvnode and the disk that it is on.
type node struct {
	*harness.Node
	disk *disk
}

// cluster is all of them; they end with the test.
type cluster struct {
	*harness.Supervised
	t     *testing.T
	r     *rand.Rand
	nodes []*node

	refused int           // nodes that did not start again, with a mutant
	lastCut time.Time     // when it began
	spread  time.Duration // the longest time between the cuts of two disks
	slow    time.Duration // the longest recovery, from the last node's power to all shards led
}

// newCluster gives each node a disk of a size. With the size 0, nodes have none and cannot lose power.
func newCluster(t *testing.T, r *rand.Rand, diskBytes int64, cfg harness.Config) *cluster {
	t.Helper()
	c := &cluster{t: t, r: r}
	cfg.Dir = filepath.Join(home, t.Name())
	// Small enough that logs are cut, and state flushed, many times in a run.
	cfg.Flags = append(cfg.Flags, "--flush-interval", "2s", "--log-bytes-per-shard", "1MiB", "--max-log-bytes", "64MiB")
	cfg.Prepare = func(_ int, dir string) {
		n := new(node)
		if diskBytes > 0 {
			n.disk = newDisk(t, dir, diskBytes)
			n.disk.mount(r)
		}
		c.nodes = append(c.nodes, n)
	}
	c.Supervised = harness.Supervise(t, cfg)
	for i, n := range c.Nodes {
		c.nodes[i].Node = n
	}
	if !cfg.Unformed {
		c.Eventually("all shards are led", upTimeout, c.led)
	}
	return c
}

// end kills what runs, before the disks are unmounted.
func (c *cluster) end() {
	for _, n := range c.nodes {
		n.Kill()
		n.Wait()
	}
}

// start gives nodes their power back.
func (c *cluster) start(nodes []*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.disk.mount(c.r)
		n.Start()
	}
}

// cut takes the power of nodes, side by side. Each process is killed just before its
// disk is shut down: ext4 now and then reports success for a sync that the shutdown
// interrupted, and no process may live to see that. Syncs that are under way stay in
// the kernel and are cut off there.
func (c *cluster) cut(nodes []*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.disk.warn()
	}
	power, at, errs := make(chan struct{}), make([]time.Time, len(nodes)), make([]error, len(nodes))
	var cuts sync.WaitGroup
	for i, n := range nodes {
		cuts.Go(func() {
			<-power
			n.Kill() // its exit code tells if it had ended by itself
			errs[i] = n.disk.cut()
			at[i] = time.Now()
		})
	}
	c.lastCut = time.Now()
	close(power)
	cuts.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
	for i := range at {
		c.spread = max(c.spread, at[i].Sub(at[0]), at[0].Sub(at[i]))
	}
	for _, n := range nodes {
		if code := n.Wait(); code != -1 {
			c.t.Errorf("%s had ended with %d", n.Name, code)
		}
		n.disk.unmount()
	}
}

// comeBack starts nodes and waits until all shards are led. When all were away, one
// may come late: the others must know all that was acknowledged.
func (c *cluster) comeBack(nodes []*node) {
	c.t.Helper()
	late := []*node{}
	if len(nodes) == nodeCount && c.r.IntN(2) == 0 {
		i := c.r.IntN(nodeCount)
		late, nodes = nodes[i:i+1], slices.Delete(slices.Clone(nodes), i, i+1)
	}
	began := time.Now()
	c.start(nodes)
	if len(late) > 0 {
		c.pause(between(c.r, 0, 3*time.Second))
		began = time.Now()
		c.start(late)
	}
	c.Eventually("all shards are led again", upTimeout, c.led)
	c.slow = max(c.slow, time.Since(began))
}

// led reports whether all nodes are there and all shards have a leader that serves.
func (c *cluster) led() bool {
	for _, n := range c.nodes {
		if !n.Dead() {
			continue
		}
		if *mutantWanted != "" {
			c.refused++
			return true
		}
		c.t.Fatalf("%s ended with %d", n.Name, n.Wait())
	}
	return c.Healthy()
}

// pause lets time pass for other processes.
func (c *cluster) pause(d time.Duration) { harness.Pause(c.t.Context(), d) }
