package raftstore

import "time"

// caughtUp reports whether the replica could take another member's place in the quorum without a
// noticeable pause (see package catchup).
func (g *Group) caughtUp() bool {
	return g.serves() || !g.trans.Receiving() && g.trans.CatchUp().CaughtUp(time.Now(), g.applied.Load().index)
}

// inheritCatchUp spares a new shard the wait for its first heartbeat.
func (g *Group) inheritCatchUp(parent *Group) {
	if parent.caughtUp() {
		g.trans.CatchUp().Assume(time.Now())
	}
}
