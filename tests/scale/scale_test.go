package scale

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	wanted  = flag.Bool("scale.run", false, "run it: it takes minutes")
	file    = flag.String("scale.file", "../../deploy/sample.ndjson", "records that are there from the beginning")
	part    = flag.String("scale.part", "", "change only the nodes, or only the shards")
	upgrade = flag.Bool("scale.upgrade", false, "have the first release form and fill the cluster, and upgrade it under the load")
	rate    = flag.String("scale.rate", "64MiB", "--snapshot-rate of the nodes")
	keep    = flag.String("scale.keep", "", "a new directory in which the nodes' files stay, with a list of the calls that took long")
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 26301
	// downTimeout bounds the end of the cluster.
	downTimeout = 30 * time.Second
	// calm is how long the load is measured while nothing changes.
	calm = 20 * time.Second
	// askEvery keeps the processes that ask for the status from being a load of their own.
	askEvery = time.Second
	// repairAfter is short, so that a lost node is not waited for.
	repairAfter = "15s"
)

// cluster is the nodes, and kvctl with them as endpoints.
type cluster struct {
	*local.Cluster
	t       *testing.T
	bin     string
	moves   []time.Time // when each ended
	counted uint64      // the last event whose bytes were
}

func (c *cluster) kvctl(args ...string) harness.Result {
	c.t.Helper()
	endpoints, err := c.Endpoints()
	if err != nil {
		c.t.Fatal(err)
	}
	return harness.Start(exec.CommandContext(c.t.Context(), filepath.Join(c.bin, "kvctl"), args...),
		[]string{"HOME=" + c.bin, "RINGFORT_ENDPOINTS=" + strings.Join(endpoints, ",")}).Wait()
}

func (c *cluster) must(args ...string) string {
	c.t.Helper()
	r := c.kvctl(args...)
	if r.Code != 0 {
		c.t.Fatal(r)
	}
	return r.Stdout
}

// today is so many nodes of today's build.
func (c *cluster) today(nodes int) local.Config {
	return local.Config{Nodes: nodes, Binary: filepath.Join(c.bin, "kvnode"), FirstPort: firstPort, NodeFlags: []string{"--repair-after", repairAfter, "--snapshot-rate", *rate}}
}

// firstRelease is so many nodes of that build.
func (c *cluster) firstRelease(nodes int) local.Config {
	c.t.Helper()
	dir := c.t.TempDir()
	if err := harness.Releases[0].Build(dir); err != nil {
		c.t.Fatal(err)
	}
	return local.Config{Nodes: nodes, Binary: filepath.Join(dir, "kvnode"), FirstPort: firstPort}
}

func (c *cluster) up(cfg local.Config) {
	c.t.Helper()
	if _, err := c.Up(c.t.Context(), cfg); err != nil {
		c.t.Fatal(err)
	}
}

// upgrade restarts one node after the other with today's build.
func (c *cluster) upgrade() {
	c.t.Helper()
	if err := c.RollingRestart(c.t.Context(), c.today(0)); err != nil {
		c.t.Fatal(err)
	}
	c.must("cluster", "upgrade", "finish")
}

// awaitRest waits until nothing has to move any more.
func (c *cluster) awaitRest() {
	c.t.Helper()
	calm := 0
	harness.Eventually(c.t, "replicas come to rest", 10*time.Minute, func() bool {
		if r := c.kvctl("cluster", "plan", "--watch"); r.Code != 0 || !strings.HasPrefix(r.Stdout, "nothing has to move") || r.Stderr != "" {
			calm = 0
		} else {
			calm++
		}
		return calm == 3 // a node that has just come or gone may not be in the plan yet
	})
}

// shards are those that hold keys.
func (c *cluster) shards() (ids []string) {
	c.t.Helper()
	var status struct {
		Shards []struct {
			ID       uint64     `json:"id"`
			System   bool       `json:"system"`
			Replicas []struct{} `json:"replicas"`
		} `json:"shards"`
	}
	if err := json.Unmarshal([]byte(c.must("cluster", "status", "-o", "json")), &status); err != nil {
		c.t.Fatal(err)
	}
	for _, s := range status.Shards {
		if len(s.Replicas) != 3 {
			c.t.Errorf("shard %d has %d replicas", s.ID, len(s.Replicas))
		}
		if !s.System {
			ids = append(ids, fmt.Sprint(s.ID))
		}
	}
	return ids
}

// newlyMoved is the replicas that have moved since the last call, and what was sent of their data.
func (c *cluster) newlyMoved() string {
	c.t.Helper()
	var events []struct {
		Number, Bytes uint64
		Kind          string
		Time          time.Time
	}
	if err := json.Unmarshal([]byte(c.must("cluster", "events", "-o", "json")), &events); err != nil {
		c.t.Fatal(err)
	}
	sum, replicas := uint64(0), 0
	for _, e := range events {
		if e.Number > c.counted {
			c.counted = e.Number
			sum += e.Bytes
			if e.Kind == "moved" {
				replicas++
				c.moves = append(c.moves, e.Time)
			}
		}
	}
	return fmt.Sprintf("%d replicas, %s", replicas, humanize.IBytes(sum))
}

// A cluster of three nodes grows to five, gives one away, loses another for good, and splits
// every shard twice and merges them again, while clients work.
func TestScale(t *testing.T) {
	if !*wanted {
		t.Skip("it takes minutes: make scale-demo")
	}
	c := &cluster{t: t, bin: t.TempDir()}
	if err := harness.Build(c.bin, "", "cmd/kvnode", "cmd/kvctl"); err != nil {
		t.Fatal(err)
	}
	var err error
	dir := cmp.Or(*keep, t.TempDir())
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if c.Cluster, err = local.At(filepath.Join(dir, "cluster")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), downTimeout)
		defer cancel()
		if _, err := c.Down(ctx, *keep == ""); err != nil {
			t.Error(err)
		}
	})
	if *upgrade {
		c.up(c.firstRelease(3))
	} else {
		c.up(c.today(3))
	}
	c.must("import", *file)
	endpoints, err := c.Endpoints()
	if err != nil {
		t.Fatal(err)
	}
	l := newLoad(t, "kv://"+strings.Join(endpoints, ","), slowCallsIn(t, dir))
	step := func(name string, do func()) {
		began := time.Now()
		do()
		t.Logf("%v   %s moved", l.since(name, began), c.newlyMoved())
	}
	if *upgrade {
		step("upgrade", c.upgrade)
	}
	step("before", func() { harness.Pause(t.Context(), calm) })
	if *part != "shards" {
		changeNodes(t, c, step)
		t.Log(l.around("around the moves", c.moves))
	}
	if *part != "nodes" {
		changeShards(t, c, step)
	}
	step("after", func() { harness.Pause(t.Context(), calm) })
	l.check(t)
	c.must("cluster", "status", "--check")
	c.must("cluster", "verify")
	c.must("import", "--verify-only", *file)
	if got := len(c.shards()); got != 6 {
		t.Errorf("%d shards, want 6", got)
	}
	t.Logf("events:\n%s", c.must("cluster", "events"))
}

// changeNodes has the cluster grow, shrink, and heal.
func changeNodes(t *testing.T, c *cluster, step func(name string, do func())) {
	step("from 3 nodes to 5", func() { c.up(c.today(5)); c.awaitRest() })
	step("drain and remove n1", func() {
		c.must("node", "drain", "n1")
		c.must("node", "remove", "n1")
		if _, err := c.Stop(t.Context(), "n1"); err != nil {
			t.Error(err)
		}
		c.awaitRest()
	})
	step("kill -9 of n2 for good", func() {
		if err := c.Kill(t.Context(), "n2"); err != nil {
			t.Error(err)
		}
		harness.Eventually(t, "n2 is replaced", 5*time.Minute, func() bool {
			return harness.Pause(t.Context(), askEvery) && c.kvctl("cluster", "status", "--check").Code == 0
		})
		c.awaitRest()
	})
}

// changeShards splits all shards and merges them again.
func changeShards(t *testing.T, c *cluster, step func(name string, do func())) {
	step("split every shard twice", func() {
		for range 2 {
			for _, id := range c.shards() {
				c.must("shard", "split", id)
			}
		}
		c.awaitRest()
	})
	if got := len(c.shards()); got != 24 {
		t.Errorf("%d shards, want 24", got)
	}
	step("merge them back", func() {
		for range 2 {
			ids := c.shards() // in the order of their slots
			for i := 0; i < len(ids); i += 2 {
				c.must("shard", "merge", ids[i])
			}
		}
		c.awaitRest()
	})
}
