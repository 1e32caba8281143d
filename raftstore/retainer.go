package raftstore

import (
	"github.com/ringfort/ringfort/raftstore/logs/retention"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// retainer pins each log from the lowest index that a member of its shard still needs (ADR 0032).
// The pins yield to the disk guard like those of snapshots. Only the flusher uses it.
type retainer struct {
	store *Store
	logs  map[*Group]*retainedLog
}

// retainedLog is the retainer's state for one replica.
type retainedLog struct {
	from uint64 // the index that was last acted on
	pin  *pin   // nil if nothing is retained; the disk guard may have dropped it

	term  uint64 // the leadership that needs belongs to
	needs *retention.Needs
}

// update moves the pins of the groups, and reports whether that lets a log be truncated further.
func (r *retainer) update(groups []*Group) (released bool) {
	logs := make(map[*Group]*retainedLog, len(groups))
	for _, g := range groups {
		l := r.logs[g]
		if l == nil {
			l = new(retainedLog)
		}
		logs[g] = l
		if r.updateLog(g, l) && g.log.PinnedBytes() > 0 {
			released = true
		}
	}
	for g, l := range r.logs {
		if logs[g] == nil {
			r.unpin(l)
		}
	}
	r.logs = logs
	return released
}

// updateLog reports whether the pin has moved or is gone.
func (r *retainer) updateLog(g *Group, l *retainedLog) (changed bool) {
	first, err := g.log.FirstIndex()
	if err != nil {
		return false
	}
	if t := g.leadership.Load(); t != nil {
		r.announce(g, l, t.term, first)
	}
	if from := g.trans.RetainFrom(); from != l.from {
		r.unpin(l)
		if l.from, changed = from, true; from > first && r.store.opts.MaxRetainedLogBytes > 0 {
			l.pin = r.store.pins.retain(g, from)
		}
	}
	if l.pin != nil && r.tooLarge(g) {
		r.unpin(l)
		return true
	}
	return changed
}

func (r *retainer) unpin(l *retainedLog) {
	if l.pin != nil {
		r.store.pins.drop(l.pin)
		l.pin = nil
	}
}

// announce sets the index that the heartbeats of a leader carry.
func (r *retainer) announce(g *Group, l *retainedLog, term, first uint64) {
	log := retention.Log{First: first, Last: g.raft.LastIndex()}
	if l.term != term {
		l.term, l.needs = term, retention.Inherit(g.trans.RetainFrom(), log)
	}
	var members []retention.Member
	for _, replica := range g.Record().Replicas {
		if replica.ID == g.replica {
			continue
		}
		id := transport.ServerID(replica.Node, replica.ID)
		member := retention.Member{ID: replica.ID, Next: r.store.pins.afterSnapshot(g, id)}
		if p, known := g.trans.FollowerProgress(id); known && p.Term == term && p.Acked > 0 {
			member.Next = max(member.Next, p.Acked+1)
		}
		members = append(members, member)
	}
	g.trans.SetRetainFrom(l.needs.Lowest(log, members))
}

// tooLarge reports whether the retained log exceeds its limit, or a snapshot is the cheaper way to catch
// up. The leader decides the latter, and the others follow the index that it then announces.
func (r *retainer) tooLarge(g *Group) bool {
	retained := g.log.PinnedBytes()
	if retained == 0 {
		return false
	}
	if retained > r.store.opts.MaxRetainedLogBytes {
		return true
	}
	keptAnyway := g.log.Bytes() - retained
	if t := g.leadership.Load(); t == nil || g.flowShard(t).ReadsLogBeyond(keptAnyway+1) {
		return false
	}
	size, err := r.store.state.EstimateDiskUsage(state.Span(g.Record().Arc))
	return err != nil || retained > int64(size)
}
