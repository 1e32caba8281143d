package reads

import (
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// readIndex is an index that covers every write that was acknowledged before a
// moment of the clock that goes on during suspend (rule R4).
type readIndex struct {
	at    time.Duration
	index uint64
}

// NoteReadIndex notes an index that was found after at.
func (rd *Reader) NoteReadIndex(at time.Duration, index uint64) {
	for {
		known := rd.readIndex.Load()
		if known != nil && known.at >= at {
			return
		}
		if rd.readIndex.CompareAndSwap(known, &readIndex{at, index}) {
			return
		}
	}
}

// RecentIndex returns an index that covers every write that was acknowledged more than maxAge ago.
func (rd *Reader) RecentIndex(maxAge time.Duration) (index uint64, ok bool) {
	if known := rd.readIndex.Load(); known != nil && rd.shared.Clock.Boot()-known.at <= maxAge {
		return known.index, true
	}
	return 0, false
}

// roundGroup is a Group as ReadIndex rounds see it.
type roundGroup Reader

var _ readindex.Group = (*roundGroup)(nil)

// HasReaders implements readindex.Group.
func (r *roundGroup) HasReaders() bool { return r.backlog.hasPending() }

// BeginRound implements readindex.Group.
func (r *roundGroup) BeginRound(clocks bool) (readindex.Member, bool) {
	rd := (*Reader)(r)
	readers := &roundReaders{reader: rd, began: rd.shared.Clock.Boot()}
	if !rd.role.HoldsGets() {
		readers.calls = rd.backlog.takePending()
	}
	if renew := rd.role.TakeRenewal(); len(readers.calls) == 0 && !clocks && !renew {
		return readindex.Member{}, false
	}
	noteAsked(readers.calls)
	m, ok := readers.fix()
	if !ok {
		refuseReads(rd, readers.calls, rd.role.Unavailable())
	}
	return m, ok
}

// roundReaders are the readers of one group that a round was begun for.
type roundReaders struct {
	reader *Reader
	began  time.Duration // on the clock of ages, before the readers were fixed
	calls  []*readCall
	ready  bool // the replica may serve as the leader: the index covers all that was acknowledged
	term   uint64
	index  uint64
	lease  *leaderlease.Lease
}

// fix notes what the readers wait for. R1: the voters are those of the latest
// configuration, and this replica counts only if it is one. R2: the index is Raft's
// commit index.
func (r *roundReaders) fix() (m readindex.Member, ok bool) {
	rd := r.reader
	t := rd.role.Leadership()
	if t == nil {
		return m, false
	}
	r.ready = t.Ready()
	if len(r.calls) > 0 && !r.ready {
		return m, false
	}
	r.term, r.lease = t.Term, t.LeaderLease
	r.index = rd.role.Raft().CommitIndex()
	set, err := rd.role.Voters()
	if err != nil {
		rd.shared.Logger.Error("cannot confirm reads", "shard", rd.shard, "err", err)
		return m, false
	}
	return set.Member(rd.shard, t.Term, r), set.Count > 0
}

// Confirmed implements readindex.Readers: it serves the readers if this replica still
// leads the term.
func (r *roundReaders) Confirmed() bool {
	rd := r.reader
	if term, leads := rd.role.Leading(); !leads || term != r.term {
		refuseReads(rd, r.calls, &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(rd.shard),
			Message: "leadership of the shard was lost while the read was being confirmed"})
		return false
	}
	if r.ready {
		rd.NoteReadIndex(r.began, r.index)
		r.lease.Extend(r.began)
	}
	if len(r.calls) > 0 {
		rd.shared.counters.readsConfirmed.Add(uint64(len(r.calls)))
		rd.release(r.index, rd.answerPeers(r.index, r.calls))
	}
	return true
}

// Lost implements readindex.Readers. The sweeper brings them into the next round.
func (r *roundReaders) Lost() { r.reader.backlog.requeue(r.calls) }

func refuseReads(rd *Reader, calls []*readCall, err error) {
	for _, call := range calls {
		call.refuse(phaseWaiting, err)
	}
	rd.backlog.remove(calls...)
}

// ClockRound asks the voters for their clocks (T1) in the next round. It returns
// false when the leadership ends first.
func (rd *Reader) ClockRound(t *role.Leadership) (found readindex.Clocks, ok bool) {
	for {
		answer := rd.shared.rounds.AskClocks((*roundGroup)(rd))
		select {
		case found = <-answer:
			return found, true
		case <-time.After(readindex.Timeout): // the round found no majority; ask again
		case <-t.Done():
			return found, false
		}
	}
}

// AnswerTerms answers other leaders' ReadIndex rounds: is our replica's term still theirs?
func (s *Shared) AnswerTerms(qs []*peerv1.TermQuestion) transport.Confirmation {
	c := transport.Confirmation{Same: make([]bool, len(qs))}
	if s.Engine.Failed() {
		return c
	}
	for i, q := range qs {
		rd, ok := s.Find(shardmap.ShardID(q.GetGroup()))
		c.Same[i] = ok && uint64(rd.applied.ID()) == q.GetReplica() && rd.role.Raft().CurrentTerm() == q.GetTerm()
		if q.GetWantTime() && c.Same[i] {
			if c.Times == nil {
				c.Times = make([]uint64, len(qs))
			}
			c.Times[i] = rd.applied.TimeFloor().At(s.Clock.Mono())
		}
	}
	c.WallMicros = s.Clock.WallMicros()
	return c
}
