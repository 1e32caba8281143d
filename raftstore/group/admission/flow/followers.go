package flow

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// reportedBacklog is how much committed log a needed follower must lack to appear in the status.
const reportedBacklog = 1 << 20

// Shard is what a leader knows about its followers.
type Shard struct {
	Raft      *raft.Raft
	Transport *transport.Group
	Log       Log
	// A follower counts if it has answered in Term, and not before AnsweredSince.
	Term          uint64
	AnsweredSince time.Time
}

func (s Shard) answers(p transport.Progress) bool {
	return p.Term == s.Term && !p.LastContact.Before(s.AnsweredSince)
}

func (s Shard) standing(p transport.Progress, due uint64) Voter {
	return Voter{Current: s.answers(p) && !p.NoSpace && !p.Snapshot && p.Acked >= due, Strained: p.WriteStall || p.Deferring}
}

// Review tells the followers whether the quorum needs them (FC4). It returns the budgets of those that
// answer, and whether the quorum waits for a snapshot.
func (l *Leader) Review(now time.Duration, s Shard) (budgets []Follower, awaitsSnapshot bool) {
	due := l.horizon.advance(now, s.Raft.LastIndex())
	healthy := true
	s.Transport.Followers(func(_ raft.ServerID, p transport.Progress) {
		healthy = healthy && s.standing(p, due) == Voter{Current: true} && p.WriteBudget == 0 && !p.Needed
	})
	if healthy {
		return nil, false
	}
	s.markNeeded(due)
	s.Transport.Followers(func(id raft.ServerID, p transport.Progress) {
		awaitsSnapshot = awaitsSnapshot || p.Needed && p.Snapshot && s.answers(p)
		if p.WriteBudget == 0 || !s.answers(p) {
			return
		}
		if node, _, err := transport.ParseServerID(string(id)); err == nil {
			budgets = append(budgets, Follower{Limit: Limit{Rate: float64(p.WriteBudget), Node: node}, Spare: !p.Needed})
		}
	})
	return budgets, awaitsSnapshot
}

func (s Shard) markNeeded(due uint64) {
	var ids []raft.ServerID
	var others []Voter
	voters := 0
	for _, server := range s.Raft.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		if server.ID != raft.ServerID(s.Transport.LocalAddr()) {
			p, _ := s.Transport.FollowerProgress(server.ID)
			ids, others = append(ids, server.ID), append(others, s.standing(p, due))
		}
	}
	for i, id := range ids {
		s.Transport.SetNeeded(id, Needed(others, i, voters))
	}
}

// Backlog estimates the bytes that a follower has yet to receive, and those that it has only stored.
type Backlog struct {
	Node               shardmap.NodeID
	Missing, Unapplied uint64
}

// Backlogs lists the followers that are behind although the quorum needs them.
func (s Shard) Backlogs() (all []Backlog) {
	uncommitted := s.Log.BytesAfter(s.Raft.CommitIndex())
	s.Transport.Followers(func(id raft.ServerID, p transport.Progress) {
		node, _, err := transport.ParseServerID(string(id))
		if err != nil || !p.Needed || !s.answers(p) {
			return
		}
		missing := s.Log.BytesAfter(max(p.Acked, p.Applied))
		switch {
		case p.Snapshot:
			all = append(all, Backlog{Node: node, Missing: max(p.SnapshotBytes, p.SnapshotSent) - p.SnapshotSent})
		case p.Deferring || missing-uncommitted >= reportedBacklog:
			all = append(all, Backlog{Node: node, Missing: uint64(missing), Unapplied: p.BacklogBytes})
		}
	})
	return all
}

// ReadsLogBeyond reports whether a follower that answers still has at least so many bytes of the log to
// receive. It is slow rather than absent, and a snapshot would have to wait for its state database when
// the quorum needs it.
func (s Shard) ReadsLogBeyond(bytes int64) (reads bool) {
	s.Transport.Followers(func(_ raft.ServerID, p transport.Progress) {
		readsLog := s.answers(p) && !p.Snapshot && !p.NoSpace
		reads = reads || readsLog && s.Log.BytesAfter(p.Acked) >= bytes
	})
	return reads
}
