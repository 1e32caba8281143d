package raftstore

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file connects a leadership to its leader lease. Package leaderlease has the rules.

// SetLeaderLeases replaces Options.LeaderLeases.
func (s *Store) SetLeaderLeases(on bool) {
	s.leaderLeases.Store(on)
	for _, g := range s.Groups() {
		if t := g.leadership.Load(); t != nil {
			t.lease.Review()
		}
	}
}

func (g *Group) mayLease() bool {
	return g.store.leaderLeases.Load() && feature.LeaderLeases.EnabledAt(g.store.Level())
}

func (g *Group) leaseRecorded() bool { return g.applied.Load().leaderLeases }

// leaseCovers reports whether a read that has just arrived needs no round.
func (g *Group) leaseCovers(r *replica.Read) bool {
	if !r.AllowLease || r.Level != replica.Linearizable || !g.mayLease() {
		return false
	}
	t := g.leadership.Load()
	if t == nil {
		return false
	}
	valid, renew := t.lease.Check(g.store.opts.Clock.Boot())
	if renew {
		g.store.rounds.Enqueue((*roundGroup)(g))
	}
	return valid && !t.lease.Writes.InFlight(r.Keys)
}

// runLeased runs an admitted read that the lease covers. If the row cache has its keys, it is usually
// answered on the caller's goroutine.
func (g *Group) runLeased(c *readCall) {
	if index := g.raft.CommitIndex(); index > g.applied.Load().index { // R2
		g.release(index, []*readCall{c})
		return
	}
	noteConfirmed(c)
	if !g.awaitsWriters(c) && !g.answerCached(c) {
		g.store.readers.submit(readTask{g, []*readCall{c}})
	}
}

// takeRenewal reports whether the lease wants a round even if no reader waits.
func (g *Group) takeRenewal() bool {
	t := g.leadership.Load()
	return t != nil && t.lease.TakeRenewal()
}

// outwaitLeaderLease returns once no earlier leader can read under a lease (LL3), or false if the
// leadership ends first. Its first entry must be applied, or the switch could be out of date.
func (g *Group) outwaitLeaderLease(t *leadership) bool {
	if !g.leaseRecorded() {
		return true
	}
	g.store.counters.leaseWaits.Add(1)
	t.outwaits.Store(true)
	t.lease.Review() // this node's setting may be off
	for {
		left := t.began + leaderlease.Hold - g.store.opts.Clock.Mono()
		if left <= 0 {
			return true
		}
		select {
		case <-time.After(left):
		case <-t.done:
			return false
		}
	}
}

// holdsGets reports whether this replica will serve once it has waited for a predecessor's lease.
// Clients' gets wait with it. If they were refused, their backoff would prolong the failover.
func (g *Group) holdsGets() bool {
	t := g.leadership.Load()
	return t != nil && t.outwaits.Load() && !t.ready.Load()
}

// maySwitch reports whether the shard can take a switch now.
func (g *Group) maySwitch() bool {
	return g.frozen() == nil && !g.admission.Quorum().Has(admission.QuorumFull) && g.store.space.Level() < diskspace.Critical
}

// proposeLeaseSwitch brings the switch in line with the setting. The proposer calls it, and only once
// the leadership is ready: before that, turning it off would cut short a successor's wait (LL3).
func (g *Group) proposeLeaseSwitch(t *leadership) {
	if !g.maySwitch() {
		return // it is always safe to leave the switch unchanged
	}
	id := g.store.proposalCount.Add(1)
	if on, propose := t.lease.NextSwitch(id, g.mayLease(), g.leaseRecorded); propose {
		g.raft.Apply(state.LeaseSwitch{Term: t.term, ID: id, On: on}.AppendTo(nil), 0) // its future may never resolve
	}
}

// tellLease passes a published batch on to the lease, before its writes are acknowledged.
func (g *Group) tellLease(e *batchEffects) {
	t := g.leadership.Load()
	if t == nil {
		return
	}
	if len(e.done) > 0 {
		t.lease.Writes.Applied(e.done[len(e.done)-1].id.Counter)
	}
	if e.leaseSwitch.Term == t.term {
		t.lease.SwitchApplied(e.leaseSwitch.ID)
	}
}

// giveUpLeaderLease turns the switch off before a transfer, so that the successor need not wait. If
// that fails, it does wait.
func (g *Group) giveUpLeaderLease(ctx context.Context, t *leadership) (resume func()) {
	resume = t.lease.Suspend()
	t.lease.Review()
	ctx, cancel := context.WithTimeout(ctx, leaderlease.Hold)
	defer cancel()
	_ = g.pollUntil(ctx, t, func() bool { return !g.maySwitch() || t.lease.Settled() && !g.leaseRecorded() })
	return resume
}
