package slownode

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// A delay is slow if it exceeds both floor and ratio times that of the slowest peer.
	floor, ratio = 20 * time.Millisecond, 5
	// busyLoad is the load from which a node's own work explains its delays.
	busyLoad = 2.0 / 3
	// confirmAfter is a little less than the time between two regular passes of the controller.
	confirmAfter = 4 * time.Second
	// goneAfter is how long a marked node may be silent before it counts as down instead of slow.
	goneAfter = 10 * time.Second
	// probation is how long a node must keep up to lose its mark. Each relapse doubles that.
	probation, maxDoublings = 30 * time.Second, 6
	// forgetAfter is how long it must keep up for its relapses to be forgotten.
	forgetAfter = time.Hour
	// embargo is how long after marking one node no other is marked.
	embargo = 10 * time.Minute
	// followsWithin is how soon after that another node must be slow for the load to be blamed.
	followsWithin = time.Minute
)

// Cause says what is slow about a node.
type Cause string

// The causes, as they appear in the status and in metrics.
const (
	CPU  Cause = "cpu" // the process is paused, or waits for a processor
	Disk Cause = "disk"
	// Network means that most of its links lose packets or are congested.
	Network Cause = "network"
)

// Report is what a working node says about itself.
type Report struct {
	Pace
	Load float64 // the fraction of its processors that it uses
	// SlowLinks are the peers to which its links are slow.
	SlowLinks []shardmap.NodeID
}

// Mark is what is known about the node that was last found slow. It has durations instead of times,
// because it travels between nodes whose clocks may differ.
type Mark struct {
	Node     shardmap.NodeID
	Cause    Cause // empty once the node may lead again
	Relapses uint32
	Calm     time.Duration // since the node last looked slow
	Embargo  time.Duration // until another node may be marked
}

// Slow returns the node that should not lead, or "".
func (m Mark) Slow() shardmap.NodeID {
	if m.Cause == "" {
		return ""
	}
	return m.Node
}

// Policy makes the decisions. It holds only the timers that a new controller starts again, and its
// zero value is ready.
type Policy struct {
	last      time.Time // of the previous call
	silent    time.Time // since when the marked node has not reported, or zero
	suspect   shardmap.NodeID
	suspected time.Time
}

// Next returns the mark that follows m. A node that hangs or is down must have no report.
func (p *Policy) Next(m Mark, reports map[shardmap.NodeID]Report, shards []shardmap.Record, now time.Time) Mark {
	elapsed := now.Sub(cmp.Or(p.last, now))
	p.last = now
	m.Calm, m.Embargo = m.Calm+elapsed, max(0, m.Embargo-elapsed)
	peers := slowestPeers(reports, shards)
	networks := slowNetworks(reports, shards)
	suspect, cause := findSuspect(reports, peers, networks)
	if suspect != p.suspect {
		p.suspect, p.suspected = suspect, now
	}
	if suspect != "" && suspect != m.Node && m.Embargo > embargo-followsWithin {
		m.Embargo = embargo // the slowness has moved with the leaders, and would do so again (SL2)
	}
	confirmed := suspect != "" && now.Sub(p.suspected) >= confirmAfter
	switch {
	case m.Cause != "":
		if networks[m.Node] {
			m.Cause, m.Calm = Network, 0 // The review corrects the cause if the node is slow itself.
		}
		return p.review(m, reports, peers, now)
	case confirmed && suspect == m.Node:
		return Mark{Node: suspect, Cause: cause, Relapses: m.Relapses + 1, Embargo: embargo}
	case m.Embargo > 0:
		return m
	case confirmed:
		return Mark{Node: suspect, Cause: cause, Embargo: embargo}
	case m.Node == "" || m.Calm >= forgetAfter:
		return Mark{}
	}
	return m
}

// review decides whether a marked node stays marked.
func (p *Policy) review(m Mark, reports map[shardmap.NodeID]Report, peers map[shardmap.NodeID]Pace, now time.Time) Mark {
	own, answers := reports[m.Node]
	if p.silent = cmp.Or(p.silent, now); answers {
		p.silent = time.Time{}
	}
	// Half of the limit keeps the mark, so that a node near the limit does not flap.
	doubled := Pace{Lateness: 2 * own.Lateness, Sync: 2 * own.Sync}
	if others, compared := peers[m.Node]; compared && doubled.slowBeside(others) != "" {
		m.Cause, m.Calm = cmp.Or(own.slowBeside(others), m.Cause), 0
	}
	if m.Calm >= probation<<min(m.Relapses, maxDoublings) || !answers && now.Sub(p.silent) >= goneAfter {
		m.Cause, p.silent = "", time.Time{}
	}
	return m
}

// findSuspect returns a node that looks slow at present, or "".
func findSuspect(reports map[shardmap.NodeID]Report, peers map[shardmap.NodeID]Pace, networks map[shardmap.NodeID]bool) (shardmap.NodeID, Cause) {
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		cause := reports[id].slowBeside(peers[id])
		if cause == "" && networks[id] {
			cause = Network
		}
		if cause != "" && reports[id].Load < busyLoad {
			return id, cause
		}
	}
	return "", ""
}

// slowBeside checks the lateness first, because a paused process also sees slow syncs.
func (p Pace) slowBeside(peers Pace) Cause {
	switch {
	case p.Lateness > max(floor, ratio*peers.Lateness):
		return CPU
	case p.Sync > max(floor, ratio*peers.Sync):
		return Disk
	}
	return ""
}

// slowestPeers returns for each node the worst delays of the other voters of its shards. Only they
// do the same writes and could take over. A node without such a peer has no entry.
func slowestPeers(reports map[shardmap.NodeID]Report, shards []shardmap.Record) map[shardmap.NodeID]Pace {
	slowest := make(map[shardmap.NodeID]Pace)
	for id, peers := range fellowVoters(reports, shards) {
		for _, peer := range peers {
			worst, r := slowest[id], reports[peer]
			slowest[id] = Pace{Lateness: max(worst.Lateness, r.Lateness), Sync: max(worst.Sync, r.Sync)}
		}
	}
	return slowest
}
