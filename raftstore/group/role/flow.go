package role

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
)

// FlowShard describes a leadership to flow control.
func (r *Role) FlowShard(t *Leadership) flow.Shard {
	since := time.Now().Add(-2 * r.shared.Election.Timeout())
	return flow.Shard{Raft: r.raft, Transport: r.trans, Log: r.log, Term: t.Term, AnsweredSince: since}
}

// DeferredBytes is the size of a follower's backlog. It has its own bound, so that it does not stop the
// shards that the node leads.
func (r *Role) DeferredBytes() int64 {
	if !r.trans.Deferring() {
		return 0
	}
	return r.log.BytesAfter(r.raft.AppliedIndex())
}
