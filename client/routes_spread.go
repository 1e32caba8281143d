package client

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/client/internal/spread"
)

// This file sends linearizable gets to followers while their leader is busy (docs/design/reads.md).

// spreadTimeLeft is the least time that a call must have to be spread. A follower in trouble can keep it
// for about half a second, and the leader must still be able to answer afterwards (R7).
const spreadTimeLeft = 750 * time.Millisecond

// maySpread reports whether the next attempt of a call may go to a follower instead of the leader. Only
// the first attempt may, so a follower delays a call at most once.
func (c *call) maySpread(now instant) bool {
	if c.deadline-now < spreadTimeLeft {
		return false
	}
	plain := c.spreadable && len(c.value) == 0 && c.leasePrefix == nil && !c.try.relay
	return plain && c.lastNode == nil && c.replicas == replicaLeader && c.level <= kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
}

// spreadFrom returns the node for an attempt that would go to leader. All calls of the driver use the same
// draw, so the keys of a shard stay in one frame.
func (d *driver) spreadFrom(leader *conn, c *call, now instant) *conn {
	c.try.busyLeader = nil
	if !leader.load.Busy(now) || !c.maySpread(now) || c.try.route == nil || c.try.route.likelyLeader() != leader {
		return leader
	}
	draw := func() float64 {
		if d.draw == 0 {
			d.draw = d.client.topology.spreadDraws.Next(&leader.load, d.client.random.below, now)
		}
		return d.draw
	}
	n := c.try.route.chooseRelief(leader, getLoadOf, draw, now)
	if n == nil {
		return leader
	}
	c.try.busyLeader = leader
	return n
}

func getLoadOf(n *conn) *spread.Node { return &n.load }

// chooseRelief chooses among a busy leader and the followers that can relieve it. It returns nil if none can.
func (r *route) chooseRelief(leader *conn, loadOf func(*conn) *spread.Node, draw func() float64, now instant) *conn {
	var connRoom [8]*conn
	var loadRoom [8]*spread.Node
	conns, loads := connRoom[:0], loadRoom[:0]
	for _, n := range r.conns {
		switch {
		case n == leader || !loadOf(n).CanRelieve(loadOf(leader), now):
		case n.inPhase(phaseIdle):
			n.start() // no read waits for the connection
		case n.inPhase(phaseReady) && n.grade(now) == health.Good:
			conns = append(conns, n)
			loads = append(loads, loadOf(n))
		}
	}
	if len(conns) == 0 {
		return nil
	}
	if i := spread.Choose(loadOf(leader), loads, draw(), now); i >= 0 {
		return conns[i]
	}
	return leader
}

// isSpread reports whether the attempt went to a follower in place of the leader.
func (a *attempt) isSpread() bool { return a.busyLeader != nil && a.busyLeader != a.conn }

// settleSpread records how an attempt that spreadFrom has placed has ended. It reports whether a follower
// has failed it. Whatever the reason was, the leader then decides the outcome.
func (d *driver) settleSpread(c *call) (failed bool) {
	try := &c.try
	served := try.event == eventAnswered && try.answer.GetError() == nil
	failed = try.isSpread() && !served
	if c != d.calls[0] { // the others have waited for the same frames
		return failed
	}
	now := d.client.now()
	if served {
		try.conn.load.Answered(&try.busyLeader.load, now-try.at, now)
	} else if failed {
		try.conn.load.Refused(&try.busyLeader.load, now-try.at, now)
	}
	return failed
}
