package sentinel

import (
	"context"
	"maps"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds out which nodes have failed. It counts checks instead of time, so that a pause of this
// process does not look like a failure.

const (
	checkInterval = time.Second
	// A node that does not serve gives up its clients at the check dismissAt, which spares one that has just
	// started or is passing on its names. It repeats that after every dismissEvery checks.
	dismissAt    = 2
	dismissEvery = 4
	// minorityChecks is how long a node that reaches few others waits before it acts on that, which outlasts
	// an election. It then gives up its clients, or misses a master if it reaches the leaders of most slots.
	minorityChecks = 4
	// graceChecks is how long a node that was cut off lets the masters reconnect.
	graceChecks = 5
	// suspectAfter is how many checks in a row must miss a master before it is probed.
	suspectAfter = 2
	// probeTimeout is far longer than a check waits, so that a master that is only busy stays.
	probeTimeout = 2 * time.Second
)

// Run makes the checks until ctx ends. A node without Redis ports passes nil, and only votes.
func (m *Monitor) Run(ctx context.Context, clients Clients) {
	m.mu.Lock()
	m.clients = clients
	m.mu.Unlock()
	m.awaitActivation(ctx)
	m.awaitVerdict(ctx)
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		m.check(ctx)
		m.followRole()
		m.announceSite(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		m.disconnect()
	}
}

// awaitVerdict gives a node that has just started the time of one check to find a leader. Its first clients
// would otherwise get no master until the second check.
func (m *Monitor) awaitVerdict(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	for m.cutOff() && clock.Sleep(ctx, checkInterval/20) == nil {
	}
}

func (m *Monitor) check(ctx context.Context) {
	began := m.opts.Clock.Boot()
	v := m.look(ctx)
	m.inMinority++
	if v.mayDecide() {
		m.inMinority = 0
	}
	// A minority passes the verdict if it has kept one shard, but the others replace its masters.
	serves := m.opts.Verdict().NotReady == "" && !m.cutOff() && m.inMinority < minorityChecks
	if !serves || !v.mayDecide() {
		m.record(v, began, serves)
		return
	}
	m.initialize(ctx, v)
	m.record(v, began, true)
	m.replace(ctx, v, "the master is drained, cordoned or slow", func(group int, old *peerv1.SentinelMaster) shardmap.NodeID {
		if v.resigns(nodeOf(old)) {
			if next := v.choose(group, ""); !v.leaving(next) {
				return next
			}
		}
		return ""
	})
	m.replace(ctx, v, "the master has a loopback address", func(group int, old *peerv1.SentinelMaster) shardmap.NodeID {
		if v.onLoopback(nodeOf(old)) {
			if next := v.choose(group, ""); !v.onLoopback(next) {
				return next
			}
		}
		return ""
	})
	m.replaceFailed(ctx, v)
}

// initialize chooses the first masters, unless a peer has some. It asks again, because the reports in view
// may be from before this node was active.
func (m *Monitor) initialize(ctx context.Context, v view) {
	if masters := m.table(); len(masters.entries()) == groups {
		return
	}
	m.share(ctx, v, nil)
	m.replace(ctx, v, "first use", func(group int, old *peerv1.SentinelMaster) shardmap.NodeID {
		if old != nil {
			return ""
		}
		return v.choose(group, "")
	})
}

// look returns a recent view, and merges the states in it.
func (m *Monitor) look(ctx context.Context) view {
	v := view{m.opts.Topology(ctx), m.opts.Map(), m.opts.Self, m.opts.Slow}
	var states []*peerv1.SentinelState
	for _, id := range v.peers() {
		states = append(states, v.Reports[id].Sentinel)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mergeLocked(states...)
	return v
}

// record makes the result of a check known to clients and peers. A node that cannot serve or decide misses
// nobody, because it would return with outdated votes.
func (m *Monitor) record(v view, began time.Duration, serving bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodes = nil
	for _, id := range slices.Sorted(maps.Keys(v.Reports)) {
		m.nodes = append(m.nodes, Node{id, v.Reports[id].RedisAddress, v.Reports[id].RedisSentinelAddress})
	}
	misses := make(map[shardmap.NodeID]int)
	if serving {
		m.grace = max(m.grace-1, 0)
		if m.failures >= dismissAt { // the others may be returning from the same partition
			m.grace = graceChecks
		}
		m.failures = 0
		for _, master := range m.masters.entries() {
			if id := nodeOf(master); m.grace == 0 && v.mayDecide() && servingAt(v.Reports[id]) != master.Address {
				misses[id] = m.misses[id] + 1
			}
		}
	} else {
		m.failures++
	}
	m.misses, m.checkedUntil = misses, began+maxAge
	close(m.checked)
	m.checked = make(chan struct{})
}

// suspects returns the masters that this node and most others miss (SE2).
func (m *Monitor) suspects(v view) (suspects []shardmap.NodeID) {
	needed := suspectAfter
	if !v.reachesMostNodes() { // this node may be cut off, with leaders that have yet to step down
		needed += minorityChecks + int(3*m.opts.ElectionTimeout()/checkInterval)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, misses := range m.misses {
		if misses >= needed && v.mostMiss(id) {
			suspects = append(suspects, id)
		}
	}
	return suspects
}

// replaceFailed replaces the suspects that also fail a probe.
func (m *Monitor) replaceFailed(ctx context.Context, v view) {
	suspects := m.suspects(v)
	if len(suspects) == 0 {
		return
	}
	probed := make(map[shardmap.NodeID]string)
	for i, report := range m.exchange(ctx, suspects, nil, probeTimeout) {
		probed[suspects[i]] = servingAt(report)
	}
	// The probe may have failed because this node was paused or cut off meanwhile.
	now := m.look(ctx)
	if !now.mayDecide() || now.reachesMostNodes() != v.reachesMostNodes() {
		return
	}
	m.replace(ctx, now, "the master has failed", func(group int, old *peerv1.SentinelMaster) shardmap.NodeID {
		address, suspect := probed[nodeOf(old)]
		if !suspect || address == old.Address || servingAt(now.Reports[nodeOf(old)]) == old.Address {
			return ""
		}
		return now.choose(group, "")
	})
}

// exchange returns the reports of some nodes, with nil for those that do not answer.
func (m *Monitor) exchange(ctx context.Context, nodes []shardmap.NodeID, chosen []*peerv1.SentinelMaster, timeout time.Duration) []*peerv1.LeadershipsResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reports, _ := fanout.Try(fanout.AtOnce, nodes, func(id shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
		return m.opts.Exchange(ctx, id, chosen)
	})
	return reports
}

// disconnect closes connections repeatedly while the node cannot serve, because a client may still arrive
// with older advice. Otherwise it closes only those that may lack an announcement (SE3).
func (m *Monitor) disconnect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.clients == nil:
	case m.failures%dismissEvery == dismissAt:
		m.clients.DisconnectAll("this node is not ready or is cut off")
	case m.failures == 0 && m.askAgain:
		m.askAgain = false
		m.clients.DisconnectSubscribers()
	}
}
