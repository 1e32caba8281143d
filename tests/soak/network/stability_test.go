//go:build linux

package network

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// condition is hard on all nodes alike, so it is no reason to replace a leader.
type condition struct {
	name        string
	load        string // flags of kvctl bench
	wiring      wiring
	lossPercent int
	busyLoops   int
}

const (
	benchCommand = "bench -o json --load mixed --warmup 0s --keys 10000 --timeout 10s"
	pacedLoad    = "--clients 128 --connections 4 --rate 200"
)

var conditions = []condition{
	{name: "load", load: "--clients 512 --connections 16"},
	{name: "loss", load: pacedLoad, lossPercent: 1},
	{name: "delay", load: pacedLoad, wiring: wiring{roundTrip: 50 * time.Millisecond}},
	{name: "busy", load: pacedLoad, busyLoops: 4},
}

func TestStability(t *testing.T) {
	if *stability == 0 {
		t.Skip("NOT RUN: the comparison takes minutes and needs root; run make network-stability")
	}
	rows := make([]string, len(conditions))
	t.Cleanup(func() {
		printTable(rows, "Condition", "Build", "Elections", "Transfers", "Failed calls", "Successful calls", "Median", "Longest call", "Marked nodes", "Link warnings")
		if strings.Join(rows, "") == "" {
			t.Error("no condition was measured; stability_test.go has the names that ONLY can match")
		}
	})
	for i, cond := range conditions {
		t.Run(cond.name, func(t *testing.T) {
			t.Parallel()
			old := &contender{cluster: newCluster(t, *before, cond.wiring)}
			current := &contender{cluster: newCluster(t, os.Getenv(programsVariable), cond.wiring)}
			cond.endure(t, old, current)
			rows[i] = old.row(cond.name, "before") + current.row(cond.name, "current")
			current.compareWith(old)
		})
	}
}

func (cond condition) endure(t *testing.T, builds ...*contender) {
	for _, c := range builds {
		run(t, c.kvctl(strings.Fields(benchCommand+" --duration 2s --clients 128")...)) // This writes all keys.
	}
	for range cond.busyLoops {
		spawn(t, os.DevNull, exec.Command("sh", "-c", "while :; do :; done"))
	}
	for _, c := range builds {
		c.enter(cond)
	}
	for end := time.Now().Add(*stability); time.Now().Before(end); {
		harness.Pause(t.Context(), scrapeInterval)
		for _, c := range builds {
			c.noteWarnings()
		}
	}
	for _, c := range builds {
		c.finish(cond)
	}
}

// contender is the cluster of one build, with what has happened to it under a condition.
type contender struct {
	*cluster
	bench       *harness.Command
	first, last leaderChanges
	// marks and linkWarnings count the scrapes in which each series showed a problem.
	marks, linkWarnings map[string]int
	calls               struct {
		Operations int
		Errors     map[string]int
		Latency    struct{ P50, Max float64 } `json:"latency_us"`
	}
}

// leaderChanges counts from the start of a cluster. Each transfer is also a won election.
type leaderChanges struct{ won, transfers int }

func (c *contender) enter(cond condition) {
	c.marks = map[string]int{}
	c.linkWarnings = map[string]int{}
	c.first = c.leaderChanges()
	if cond.lossPercent > 0 {
		for _, n := range c.nodes {
			n.drop(randomly(cond.lossPercent))
		}
	}
	args := fmt.Sprintf("%s --no-preload --duration %v %s", benchCommand, *stability, cond.load)
	c.bench = c.begin(strings.Fields(args)...)
}

func (c *contender) leaderChanges() (changes leaderChanges) {
	for _, n := range c.nodes {
		metrics, err := harness.ScrapeWith(c.web, n.at(adminPort))
		harness.Check(c.t, err)
		won, err := metrics.Sum("ringfort_raft_elections_won_total")
		harness.Check(c.t, err)
		changes.won += int(won)
		log := c.log(n.name) // Released builds have no metric for transfers.
		changes.transfers += strings.Count(log, "transferring leadership ") - strings.Count(log, "could not transfer a leadership")
	}
	return changes
}

func (c *contender) noteWarnings() {
	for series, value := range c.scrape() {
		switch name := metricName(series); {
		case name == "ringfort_node_slow" && value > 0:
			c.marks[series]++
		case name == "ringfort_peer_link_slow" && value > 0,
			name == "ringfort_gossip_blocked" && value > 0,
			name == "ringfort_peer_link_up" && value == 0:
			c.linkWarnings[series]++
		case name == "up" && value == 0:
			c.t.Errorf("a scrape has failed, and may have missed a mark: %s", series)
		}
	}
}

func (c *contender) finish(cond condition) {
	result := c.bench.Wait()
	if err := json.Unmarshal([]byte(result.Stdout), &c.calls); err != nil || c.calls.Operations == 0 {
		c.t.Fatalf("the load reports no successful call: %v", result)
	}
	c.last = c.leaderChanges()
	if cond.lossPercent > 0 && !c.nodes[0].affected() {
		c.t.Error("no packet was lost")
	}
}

func (c *contender) transfers() int { return c.last.transfers - c.first.transfers }

func (c *contender) elections() int { return max(0, c.last.won-c.first.won-c.transfers()) }

func (c *contender) failedCalls() (total int) {
	for _, n := range c.calls.Errors {
		total += n
	}
	return total
}

func (c *contender) compareWith(old *contender) {
	if c.elections() > old.elections() {
		c.t.Errorf("there were %d elections, against %d before", c.elections(), old.elections())
	}
	if c.failedCalls() > old.failedCalls() {
		c.t.Errorf("the failed calls are %v, against %v before", c.calls.Errors, old.calls.Errors)
	}
	if len(c.marks) > 0 {
		c.t.Errorf("nodes were marked as slow, in this many scrapes: %v", c.marks)
	}
	if len(c.linkWarnings) > 0 {
		c.t.Logf("links had warnings, in this many scrapes: %v", c.linkWarnings)
	}
}

func (c *contender) row(condition, build string) string {
	return fmt.Sprintf("| %s | %s | %d | %d | %d | %d | %.0f ms | %.0f ms | %d | %d |\n", condition, build,
		c.elections(), c.transfers(), c.failedCalls(), c.calls.Operations, c.calls.Latency.P50/1e3, c.calls.Latency.Max/1e3,
		len(c.marks), len(c.linkWarnings))
}
