package raftstore

import "time"

// caughtUp reports whether the replica could take another member's place in the quorum without a
// noticeable pause (see package catchup).
func (g *Group) caughtUp() bool {
	return g.serves() || !g.trans.Receiving() && g.trans.CatchUp().CaughtUp(time.Now(), g.applied.Load().index, g.lacksOnlyRetained())
}

// lacksOnlyRetained estimates whether the other members still have the entries that this replica
// lacks, supposing that they keep as much log as this node. It leaves half of that as a margin.
func (g *Group) lacksOnlyRetained() bool {
	first, _ := g.log.FirstIndex() // both are read from memory
	last, _ := g.log.LastIndex()
	commit := g.trans.KnownCommit().Index
	if commit <= last+keptEntries/2 {
		return true
	}
	if last <= first { // there is no entry to estimate their size from
		return false
	}
	entryBytes := g.log.Bytes() / int64(last-first)
	return int64(commit-last)*entryBytes <= g.store.flusher.retained(len(g.store.Groups()))/2
}

// inheritCatchUp spares a new shard the wait for its first heartbeat.
func (g *Group) inheritCatchUp(parent *Group) {
	if parent.caughtUp() {
		g.trans.CatchUp().Assume(time.Now())
	}
}
