package raftstore

import (
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// roundGroup is a Group as ReadIndex rounds see it.
type roundGroup Group

var _ readindex.Group = (*roundGroup)(nil)

// HasReaders implements readindex.Group.
func (r *roundGroup) HasReaders() bool { return r.reads.hasPending() }

// BeginRound implements readindex.Group.
func (r *roundGroup) BeginRound(clocks bool) (readindex.Member, bool) {
	g := (*Group)(r)
	readers := &roundReaders{group: g, began: g.store.opts.Clock.Boot()}
	if !g.holdsGets() {
		readers.calls = g.reads.takePending()
	}
	if renew := g.takeRenewal(); len(readers.calls) == 0 && !clocks && !renew {
		return readindex.Member{}, false
	}
	noteAsked(readers.calls)
	m, ok := readers.fix()
	if !ok {
		refuseReads(g, readers.calls, g.unavailable())
	}
	return m, ok
}

// roundReaders are the readers of one group that a round was begun for.
type roundReaders struct {
	group *Group
	began time.Duration // on the clock of ages, before the readers were fixed
	calls []*readCall
	ready bool // the replica may serve as the leader: the index covers all that was acknowledged
	term  uint64
	index uint64
	lease *leaderlease.Lease
}

// fix notes what the readers wait for. R1: the voters are those of the latest
// configuration, and this replica counts only if it is one. R2: the index is Raft's
// commit index.
func (r *roundReaders) fix() (m readindex.Member, ok bool) {
	g := r.group
	t := g.leadership.Load()
	if t == nil {
		return m, false
	}
	r.ready = t.ready.Load()
	if len(r.calls) > 0 && !r.ready {
		return m, false
	}
	r.term, r.lease = t.term, t.lease
	r.index = g.raft.CommitIndex()
	set, err := g.voterSet()
	if err != nil {
		g.store.opts.Logger.Error("cannot confirm reads", "shard", g.shard, "err", err)
		return m, false
	}
	return set.member(g.shard, t.term, r), set.voters > 0
}

// member is the part in a round of a group with these voters.
func (set voterSet) member(shard shardmap.ShardID, term uint64, readers readindex.Readers) readindex.Member {
	m := readindex.Member{Shard: shard, Term: term, Voters: set.voters, Self: set.self, Readers: readers}
	m.Others = make([]readindex.Voter, 0, len(set.others))
	for _, v := range set.others {
		m.Others = append(m.Others, readindex.Voter{Node: v.node, Replica: v.replica})
	}
	return m
}

// Confirmed implements readindex.Readers: it serves the readers if this replica still
// leads the term.
func (r *roundReaders) Confirmed() bool {
	g := r.group
	if term, leads := g.leading(); !leads || term != r.term {
		refuseReads(g, r.calls, &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(g.shard),
			Message: "leadership of the shard was lost while the read was being confirmed"})
		return false
	}
	if r.ready {
		g.noteReadIndex(r.began, r.index)
		r.lease.Extend(r.began)
	}
	if len(r.calls) > 0 {
		g.store.counters.readsConfirmed.Add(uint64(len(r.calls)))
		g.release(r.index, g.answerPeers(r.index, r.calls))
	}
	return true
}

// Lost implements readindex.Readers. The sweeper brings them into the next round.
func (r *roundReaders) Lost() { r.group.reads.requeue(r.calls) }

func refuseReads(g *Group, calls []*readCall, err error) {
	for _, call := range calls {
		call.refuse(phaseWaiting, err)
	}
	g.reads.remove(calls...)
}

// clockRound asks the voters for their clocks (T1) in the next round. It returns
// false when the leadership ends first.
func (g *Group) clockRound(t *leadership) (found readindex.Clocks, ok bool) {
	for {
		answer := g.store.rounds.AskClocks((*roundGroup)(g))
		select {
		case found = <-answer:
			return found, true
		case <-time.After(readindex.Timeout): // the round found no majority; ask again
		case <-t.done:
			return found, false
		}
	}
}

// answerTerms answers other leaders' ReadIndex rounds: is our replica's term still theirs?
func (s *Store) answerTerms(qs []*peerv1.TermQuestion) transport.Confirmation {
	c := transport.Confirmation{Same: make([]bool, len(qs))}
	if s.dead.Load() {
		return c
	}
	for i, q := range qs {
		g, ok := s.Group(shardmap.ShardID(q.GetGroup()))
		c.Same[i] = ok && uint64(g.replica) == q.GetReplica() && g.raft.CurrentTerm() == q.GetTerm()
		if q.GetWantTime() && c.Same[i] {
			if c.Times == nil {
				c.Times = make([]uint64, len(qs))
			}
			c.Times[i] = g.timeFloor.Load().at(s.opts.Clock.Mono())
		}
	}
	c.WallMicros = s.opts.Clock.WallMicros()
	return c
}
