package scale

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	file    = flag.String("scale.file", "../../../deploy/sample.ndjson", "records that are there from the beginning")
	part    = flag.String("scale.part", "", "change only the nodes, or only the shards")
	upgrade = flag.Bool("scale.upgrade", false, "have the last release form and fill the cluster, and upgrade it under the load")
)

const (
	// calm is how long the load is measured while nothing changes.
	calm = 20 * time.Second
	// repairAfter is short, so that a lost node is not waited for.
	repairAfter = "15s"
)

// cluster remembers the moves that have been reported.
type cluster struct {
	*harness.Cluster
	moves   []time.Time // when each ended
	counted uint64      // the last event whose bytes were
}

// upgrade restarts one node after the other with today's build.
func (c *cluster) upgrade() {
	c.T.Helper()
	harness.Check(c.T, c.RollingRestart(c.T.Context(), today(c.T, 0, "--repair-after", repairAfter)))
	c.Must(0, "cluster", "upgrade", "finish")
}

// awaitRest waits until nothing has to move any more.
func awaitRest(c *harness.Cluster) {
	c.T.Helper()
	calm := 0
	harness.Eventually(c.T, "replicas come to rest", 10*time.Minute, func() bool {
		if r := c.Kvctl("cluster", "plan", "--watch"); r.Code != 0 || !strings.HasPrefix(r.Stdout, "nothing has to move") || r.Stderr != "" {
			calm = 0
		} else {
			calm++
		}
		return calm == 3 // a node that has just come or gone may not be in the plan yet
	})
}

// shards are those that hold keys.
func (c *cluster) shards() (ids []string) {
	c.T.Helper()
	for _, s := range c.Shards() {
		if len(s.Replicas) != 3 {
			c.T.Errorf("shard %d has %d replicas", s.ID, len(s.Replicas))
		}
		if !s.System {
			ids = append(ids, fmt.Sprint(s.ID))
		}
	}
	return ids
}

// newlyMoved is the replicas that have moved since the last call, and what was sent of their data.
func (c *cluster) newlyMoved() string {
	c.T.Helper()
	var events []struct {
		Number, Bytes uint64
		Kind          string
		Time          time.Time
	}
	c.JSON(&events, "cluster", "events")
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
	needed(t, "scale-demo")
	dir, cfg := directory(t), today(t, 3, "--repair-after", repairAfter)
	if *upgrade {
		cfg.Binary, cfg.NodeFlags = harness.LastRelease().Build(t), nil
	}
	c := &cluster{Cluster: harness.New(t, dir, cfg)}
	c.Must(0, "import", *file)
	l, checkLoad := startLight(t, c.Client(client.WithTracer(slowCallsIn(t, dir))))
	step := func(name string, do func()) {
		began := time.Now()
		do()
		t.Logf("%v   %s moved", since(l, name, began), c.newlyMoved())
	}
	if *upgrade {
		step("upgrade", c.upgrade)
	}
	step("before", func() { harness.Pause(t.Context(), calm) })
	if *part != "shards" {
		changeNodes(t, c, step)
		t.Log(around(l, "around the moves", c.moves))
	}
	if *part != "nodes" {
		changeShards(t, c, step)
	}
	step("after", func() { harness.Pause(t.Context(), calm) })
	checkLoad()
	c.Must(0, "cluster", "status", "--check")
	c.Agree()
	c.Must(0, "import", "--verify-only", *file)
	if got := len(c.shards()); got != 6 {
		t.Errorf("%d shards, want 6", got)
	}
	t.Logf("events:\n%s", c.Must(0, "cluster", "events").Stdout)
}

// changeNodes has the cluster grow, shrink, and heal.
func changeNodes(t *testing.T, c *cluster, step func(name string, do func())) {
	step("from 3 nodes to 5", func() { c.Apply(today(t, 5, "--repair-after", repairAfter)); awaitRest(c.Cluster) })
	step("drain and remove n1", func() {
		c.Must(0, "node", "drain", "n1")
		c.Must(0, "node", "remove", "n1")
		if _, err := c.Stop(t.Context(), "n1"); err != nil {
			t.Error(err)
		}
		awaitRest(c.Cluster)
	})
	step("kill -9 of n2 for good", func() {
		if err := c.Kill(t.Context(), "n2"); err != nil {
			t.Error(err)
		}
		await(t, "n2 is replaced", 5*time.Minute, c.Healthy)
		awaitRest(c.Cluster)
	})
}

// changeShards splits all shards and merges them again.
func changeShards(t *testing.T, c *cluster, step func(name string, do func())) {
	step("split every shard twice", func() {
		for range 2 {
			for _, id := range c.shards() {
				c.Must(0, "shard", "split", id)
			}
		}
		awaitRest(c.Cluster)
	})
	if got := len(c.shards()); got != 24 {
		t.Errorf("%d shards, want 24", got)
	}
	step("merge them back", func() {
		for range 2 {
			ids := c.shards() // in the order of their slots
			for i := 0; i < len(ids); i += 2 {
				c.Must(0, "shard", "merge", ids[i])
			}
		}
		awaitRest(c.Cluster)
	})
}
