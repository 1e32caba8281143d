package transport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// This file lets a follower decline entries, or store them without applying them yet (docs/design/overload.md).

// yieldTimeouts is for how many heartbeat timeouts a replica with a backlog leaves an election to the
// others. They need at most three to notice that there is no leader, and two for another attempt.
const yieldTimeouts = 5

// PaceFunc decides whether a group accepts an append with so many bytes of entries, and returns the
// highest commit index that Raft may learn from it. It is called from the goroutine that reads a stream
// and must not block.
type PaceFunc func(group uint64, bytes int, commit uint64, needed bool) (limit uint64, accepted bool)

// OnAppend sets who paces followers. The sender repeats a declined append, as with OnEntries.
func (n *Network) OnAppend(f PaceFunc) { n.pace.Store(&f) }

// deferral is the state of a follower whose Raft knows a lower commit index than its leader has sent.
type deferral struct {
	withheld  atomic.Uint64             // that index, or 0
	bytes     atomic.Uint64             // see SetBacklogBytes
	electable atomic.Pointer[time.Time] // since when peers have granted its pre-votes
}

// admit returns the commit index that Raft may learn from an append, which may be nil, or says why the
// append is declined.
func (in *inbound) admit(g *Group, m *peerv1.AppendEntries) (commit uint64, why peerv1.Refusal, detail string) {
	commit = m.GetLeaderCommit()
	bytes := 0
	for _, e := range m.GetEntries() {
		bytes += len(e.GetData())
	}
	if takes := in.net.entries.Load(); takes != nil && len(m.GetEntries()) > 0 && !(*takes)(g.id, bytes) {
		return 0, peerv1.Refusal_REFUSAL_NO_SPACE, ""
	}
	// The control lane carries heartbeats, and the commit of a split that must precede a snapshot (F5).
	pace := in.net.pace.Load()
	if pace == nil || m == nil || in.lane != peerv1.Lane_LANE_LOG {
		return commit, peerv1.Refusal_REFUSAL_NONE, ""
	}
	limit, accepted := (*pace)(g.id, bytes, commit, m.GetNeeded())
	if !accepted {
		return 0, peerv1.Refusal_REFUSAL_WRITE_STALL, ""
	}
	withheld := uint64(0)
	if limit < commit {
		withheld = commit
	}
	g.deferral.withheld.Store(withheld)
	g.deferral.electable.Store(nil)
	return min(limit, commit), peerv1.Refusal_REFUSAL_NONE, ""
}

// Deferring reports whether Raft was told less than the commit index of the latest accepted append.
func (g *Group) Deferring() bool { return g.deferral.withheld.Load() > g.committed() }

// SetBacklogBytes sets the size of the deferred entries that this replica's answers report.
func (g *Group) SetBacklogBytes(bytes uint64) { g.deferral.bytes.Store(bytes) }

// yieldElection is called for a granted pre-vote, and reports whether to ignore it. A leader serves
// nothing until it has applied its backlog, so it should lead only if no other replica can.
func (g *Group) yieldElection() bool {
	if !g.Deferring() {
		return false
	}
	g.deferral.electable.CompareAndSwap(nil, new(time.Now()))
	since := g.deferral.electable.Load()
	return since == nil || time.Since(*since) < yieldTimeouts*g.net.heartbeatTimeout()
}

// SetNeeded sets whether appends tell a follower that the shard cannot commit without it.
func (g *Group) SetNeeded(id raft.ServerID, needed bool) {
	g.leadership.Lock()
	f := g.leadership.followers[id]
	g.leadership.Unlock()
	if f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.progress.Needed = needed
	}
}
