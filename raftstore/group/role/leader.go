package role

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Leader is the leader as this replica sees it, or false while it knows none.
func (r *Role) Leader() (shardmap.LeaderHint, bool) {
	h := r.leader.Load()
	if h == nil || h.Node == "" || h.Node == r.shared.Self && r.health.Muted() {
		return shardmap.LeaderHint{}, false
	}
	return *h, true
}

// ReportLeader tells the store's owner about a leader it has not heard of.
func (r *Role) ReportLeader() {
	term := r.raft.CurrentTerm()
	_, id := r.raft.LeaderWithID()
	if r.raft.CurrentTerm() != term {
		return // between terms; the next observation settles it
	}
	hint := shardmap.LeaderHint{Shard: r.shard, Term: term}
	if id == raft.ServerID(r.self) && r.health.Muted() {
		return // raft has not noticed yet
	}
	if id != "" {
		node, _, err := transport.ParseServerID(string(id))
		if err != nil {
			r.shared.Logger.Error("raft reported a leader with a malformed id", "shard", r.shard, "id", id, "err", err)
			return
		}
		hint.Node = node
		r.followed.Store(&node)
		r.leaderless.Store(0)
	} else {
		r.leaderless.CompareAndSwap(0, int64(r.shared.Clock.Mono())+1)
	}
	last := r.leader.Load()
	if last != nil && *last == hint {
		return
	}
	if last != nil && last.Term != hint.Term {
		r.shared.counters.termChanges.Add(1)
	}
	r.leader.Store(&hint)
	if last != nil && last.Node != "" && last.Node != r.shared.Self {
		r.trans.AbandonReads(last.Node)
	}
	if hint.Node != "" && r.shared.OnLeader != nil {
		r.shared.OnLeader(hint)
	}
}

// NoQuorumFor is how long this replica has known no leader.
func (r *Role) NoQuorumFor() time.Duration {
	since := r.leaderless.Load()
	if since == 0 {
		return 0
	}
	return max(r.shared.Clock.Mono()-time.Duration(since-1), time.Microsecond)
}

// Unavailable is the answer while this replica cannot serve: NotLeader when
// somebody else is known to lead, otherwise how long nobody has.
func (r *Role) Unavailable() error {
	if h, ok := r.Leader(); ok && h.Node != r.shared.Self {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(r.shard), Node: string(h.Node),
			Message: fmt.Sprintf("shard %d: the leader is node %s", r.shard, h.Node.Short())}
	}
	if r.health.Muted() {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(r.shard),
			Message: fmt.Sprintf("shard %d: the disk of node %s is stalled; another node must become leader", r.shard, r.shared.Self.Short())}
	}
	if _, member := r.applied.Record().On(r.shared.Self); !member {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(r.shard),
			Message: fmt.Sprintf("shard %d: its replica on node %s has been removed", r.shard, r.shared.Self.Short())}
	}
	gone := r.NoQuorumFor()
	if gone == 0 && r.transferring.Load() {
		return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(r.shard),
			Message: fmt.Sprintf("shard %d: a leadership transfer is in progress", r.shard)}
	}
	if gone == 0 { // leading, and not ready yet
		return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(r.shard),
			Message: fmt.Sprintf("shard %d: the new leader is not ready yet", r.shard)}
	}
	wall := time.UnixMicro(int64(r.shared.Clock.WallMicros())).Add(-gone).UTC()
	return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(r.shard),
		Message: fmt.Sprintf("shard %d: no quorum since %s (%s ago)",
			r.shard, wall.Format("15:04:05.000Z07:00"), gone.Round(time.Millisecond))}
}

// ServesNobody is why a replica answers no reads of any level: it waits for its first
// snapshot, or its shard has removed it. Nil for all others.
func (r *Role) ServesNobody() error {
	now := r.applied.Current()
	if _, member := now.Record.On(r.shared.Self); member && now.Index >= storage.InitialIndex {
		return nil
	}
	return r.Unavailable()
}
