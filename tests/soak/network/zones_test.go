//go:build linux

package network

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/manual"
)

// followRestOfPage runs the steps that the set-up has left out, which end with two nodes in each zone.
func followRestOfPage(c *cluster) {
	c.shows("zones-init", c.formed)
	c.shows("zones-config-check", c.configured)
	c.shows("zones-status", c.workstation.follow("status"))
	c.shows("zones-locate", c.workstation.follow("locate"))
	c.awaitPlacement()

	proxy := c.startHAProxy()
	defer proxy.kill() // The trial starts its own.
	c.workstation.follow("user")
	if value := c.workstation.follow("http"); value != "world" {
		c.t.Errorf("curl prints %q, want world", value)
	}

	third := c.nodes[2]
	third.shell.followWithSystemctl("freeze", "kill --signal=STOP kvnode")
	harness.Check(c.t, third.signal(syscall.SIGSTOP))
	withoutZone := c.workstation.follow("write-without-zone")
	// Gossip gives the node up at about this moment. The page names both states.
	c.shows("zones-status-lost", strings.Replace(withoutZone, " down ", " silent ", 1))
	third.shell.followWithSystemctl("thaw", "kill --signal=CONT kvnode")
	harness.Check(c.t, third.signal(syscall.SIGCONT))
	c.workstation.follow("recover")

	c.addNodes(c.page.machines[firstNodes:]...)
	c.workstation.follow("grow")
	c.awaitHealth("with six nodes")
	c.awaitPlacement()

	for name := range c.page.steps {
		if !c.followed[name] {
			c.t.Errorf("%s: no test runs the step %s", zonesPage, name)
		}
	}
}

// shows compares a block of the manual with the output of a command.
func (c *cluster) shows(block, output string) {
	c.t.Helper()
	c.save(block+".txt", output)
	if err := manual.Check(block, output); err != nil {
		c.t.Error(err)
	}
}

// awaitPlacement waits until every node has replicas, and every shard has one in each zone.
func (c *cluster) awaitPlacement() {
	c.await("all nodes have replicas, and each shard has one in each zone", c.isSpread)
}

func (c *cluster) isSpread(s status) bool {
	zoneOf := map[string]string{}
	for _, n := range c.nodes {
		zoneOf[n.name] = n.zone
	}
	used := map[string]bool{}
	for _, shard := range s.Shards {
		zones := map[string]bool{}
		for _, replica := range shard.Replicas {
			zones[zoneOf[replica.Node]] = true
			used[replica.Node] = true
		}
		if len(shard.Replicas) != 3 || len(zones) != 3 {
			return false
		}
	}
	return len(used) == len(c.nodes)
}

// loseZone drops everything that is sent to the nodes of the victim's zone, and what they send to other nodes.
func loseZone(r *trial) {
	for _, n := range r.nodes {
		if n.zone != r.victim.zone {
			continue
		}
		n.drop("")
		for _, other := range r.nodes {
			other.drop(from(n))
		}
	}
}

func checkZoneLoss(r *trial, last status) {
	for _, n := range r.nodes {
		named := len(last.naming(n.name, []string{"node_unreachable"})) > 0
		if lost := n.zone == r.victim.zone; named != lost {
			r.t.Errorf("status: %s in zone %s is named as unreachable: %t, want %t", n.name, n.zone, named, lost)
		}
	}
}

// showBrokenLink compares what docs/operate/network.md shows of a broken link, at the end of the fault.
func showBrokenLink(r *trial, elapsed time.Duration) {
	if elapsed < faultTime {
		return
	}
	r.shows("network-status", r.workstation.follow("status"))
	metrics := fmt.Sprintf("curl -fsS --cacert certs/root/ca.crt --cert certs/root/user.crt --key certs/root/user.key "+
		"https://%s:%s/metrics | grep ^ringfort_peer_link_", r.victim.address, adminPort)
	links := r.workstation.run(metrics)
	r.shows("network-metrics", links)
	if broken := fmt.Sprintf("ringfort_peer_link_up{peer=%q} 0\n", r.controller.name); !strings.Contains(links, broken) {
		r.t.Errorf("metrics: %s does not report %s", r.victim.name, broken)
	}
}
