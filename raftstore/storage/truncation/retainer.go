package truncation

import (
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/truncation/retention"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// retainer pins each log from the lowest index that a member of its shard still needs (docs/design/replication.md).
// The pins yield to the disk guard like those of snapshots. Only the flusher uses it.
type retainer struct {
	engine *storage.Engine
	opts   *Options
	pins   *pins
	logs   map[*group.Group]*retainedLog
}

// retainedLog is the retainer's state for one replica.
type retainedLog struct {
	from uint64 // the index that was last acted on
	pin  *pin   // nil if nothing is retained; the disk guard may have dropped it

	term  uint64 // the leadership that needs belongs to
	needs *retention.Needs
}

// update moves the pins of the groups, and reports whether that lets a log be truncated further.
func (r *retainer) update(groups []*group.Group) (released bool) {
	logs := make(map[*group.Group]*retainedLog, len(groups))
	for _, g := range groups {
		l := r.logs[g]
		if l == nil {
			l = new(retainedLog)
		}
		logs[g] = l
		if r.updateLog(g, l) && g.Log().PinnedBytes() > 0 {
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
func (r *retainer) updateLog(g *group.Group, l *retainedLog) (changed bool) {
	first, err := g.Log().FirstIndex()
	if err != nil {
		return false
	}
	if t := g.Role().Leadership(); t != nil {
		r.announce(g, l, t.Term, first)
	}
	if from := g.Role().Transport().RetainFrom(); from != l.from {
		r.unpin(l)
		if l.from, changed = from, true; from > first && r.opts.MaxRetainedLogBytes > 0 {
			l.pin = r.pins.retain(g, from)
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
		r.pins.drop(l.pin)
		l.pin = nil
	}
}

// announce sets the index that the heartbeats of a leader carry.
func (r *retainer) announce(g *group.Group, l *retainedLog, term, first uint64) {
	log := retention.Log{First: first, Last: g.Role().Raft().LastIndex()}
	if l.term != term {
		l.term, l.needs = term, retention.Inherit(g.Role().Transport().RetainFrom(), log)
	}
	var members []retention.Member
	for _, replica := range g.Record().Replicas {
		if replica.ID == g.Replica() {
			continue
		}
		id := transport.ServerID(replica.Node, replica.ID)
		member := retention.Member{ID: replica.ID, Next: r.pins.afterSnapshot(g, id)}
		if p, known := g.Role().Transport().FollowerProgress(id); known && p.Term == term && p.Acked > 0 {
			member.Next = max(member.Next, p.Acked+1)
		}
		members = append(members, member)
	}
	g.Role().Transport().SetRetainFrom(l.needs.Lowest(log, members))
}

// tooLarge reports whether the retained log exceeds its limit, or a snapshot is the cheaper way to catch
// up. The leader decides the latter, and the others follow the index that it then announces.
func (r *retainer) tooLarge(g *group.Group) bool {
	retained := g.Log().PinnedBytes()
	if retained == 0 {
		return false
	}
	if retained > r.opts.MaxRetainedLogBytes {
		return true
	}
	keptAnyway := g.Log().Bytes() - retained
	if t := g.Role().Leadership(); t == nil || g.Role().FlowShard(t).ReadsLogBeyond(keptAnyway+1) {
		return false
	}
	size, err := r.engine.State().EstimateDiskUsage(state.Span(g.Record().Arc))
	return err != nil || retained > int64(size)
}
