//go:build linux

package network

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// status is a part of what kvctl cluster status prints, in any release.
type status struct {
	Healthy            bool
	Problems, Warnings []problem
	Nodes              []struct{ Name, ID, Address string }
	Shards             []harness.Shard

	failure string // why there is no status
}

type problem struct {
	Code, What string
	Nodes      []string
}

func (c *cluster) status() (s status) {
	result := c.begin("cluster", "status", "-o", "json").Wait()
	if err := json.Unmarshal([]byte(result.Stdout), &s); err != nil {
		return status{failure: fmt.Sprintf("%v: %v", err, result)}
	}
	return s
}

func (s status) String() string {
	if s.failure != "" {
		return s.failure
	}
	var leaders []string
	for _, shard := range s.Shards {
		leaders = append(leaders, shard.Leader.Name)
	}
	lines := []string{fmt.Sprintf("healthy: %t, leaders: %q", s.Healthy, leaders)}
	for _, p := range slices.Concat(s.Problems, s.Warnings) {
		lines = append(lines, "  "+p.Code+": "+p.What)
	}
	return strings.Join(lines, "\n")
}

// naming returns those of the codes under which the status names a node.
func (s status) naming(name string, codes []string) (found []string) {
	var id string
	for _, n := range s.Nodes {
		if n.Name == name {
			id = n.ID
		}
	}
	for _, p := range slices.Concat(s.Problems, s.Warnings) {
		if p.Code == "node_slow" && !strings.Contains(p.What, "network") {
			continue // A busy machine must not pass for a bad link.
		}
		if slices.Contains(codes, p.Code) && (slices.Contains(p.Nodes, id) || strings.Contains(p.What, name)) {
			found = append(found, p.Code)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func (s status) shardOf(key string) shardmap.ShardID {
	slot := shardmap.SlotOf([]byte(key))
	for _, shard := range s.Shards {
		if !shard.System && shard.From <= slot && slot < shard.To {
			return shardmap.ShardID(shard.ID)
		}
	}
	return 0
}

// leads reports whether a node leads the system shard, or else any data shard.
func (s status) leads(n *node, system bool) bool {
	return slices.ContainsFunc(s.Shards, func(shard harness.Shard) bool {
		return shard.System == system && shard.Leader.Name == n.name
	})
}

func (s status) warnsOfLinks() bool {
	return slices.ContainsFunc(s.Warnings, func(p problem) bool { return p.Code == "link_slow" || p.Code == "gossip_blocked" })
}

// await polls the status until it meets a condition.
func (c *cluster) await(what string, met func(status) bool) status {
	c.t.Helper()
	deadline := time.Now().Add(stepTimeout)
	for {
		s := c.status()
		if met(s) {
			return s
		}
		if time.Now().After(deadline) {
			for _, n := range c.nodes {
				log := c.log(n.name)
				c.t.Logf("the log of %s ends with:\n%s", n.name, log[max(0, len(log)-2000):])
			}
			c.t.Fatalf("not within %v: %s\n%v", stepTimeout, what, s)
		}
		harness.Pause(c.t.Context(), time.Second)
	}
}

func (c *cluster) awaitHealth(when string) {
	c.t.Helper()
	c.await("the cluster is healthy and all nodes serve "+when, func(s status) bool {
		return s.Healthy && len(s.Nodes) == len(c.nodes) && !s.warnsOfLinks() && !slices.ContainsFunc(c.nodes, c.failsProbe)
	})
}

func (c *cluster) failsProbe(n *node) bool {
	response, err := c.web.Get("http://" + n.at(adminPort) + "/readyz?serving")
	if err != nil {
		return true
	}
	defer response.Body.Close()
	return response.StatusCode != http.StatusOK
}
