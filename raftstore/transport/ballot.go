package transport

import (
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// ballot is the latest vote request that a replica has not rejected.
type ballot struct {
	rpc       rpcRef
	candidate shardmap.NodeID
	received  time.Time
}

// Backs returns the candidate that this replica has voted for within the election timeout, or whose
// request it is still handling. On a slow disk that takes several syncs.
func (g *Group) Backs() (candidate shardmap.NodeID, ok bool) {
	b := g.ballot.Load()
	if b == nil || time.Since(b.received) > g.net.heartbeatTimeout() {
		return "", false
	}
	return b.candidate, true
}

// rejectBallot notes that a vote request was not granted.
func (g *Group) rejectBallot(rpc rpcRef) {
	if b := g.ballot.Load(); b != nil && b.rpc == rpc {
		g.ballot.CompareAndSwap(b, nil)
	}
}
