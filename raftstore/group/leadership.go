package group

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group/role"
)

func wantedObservation(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation:
		return true
	}
	return false
}

// watch follows Raft's state and begins and ends this replica's leaderships.
func (g *Group) watch() {
	defer g.endLeadership(nil) // one may have begun while the group was closing
	for {
		select {
		case <-g.closing:
			return
		case <-g.observations:
		case <-g.unsettled:
		}
		g.reconcile()
	}
}

// Tick follows what Raft does not announce: pressure on the followers, slow votes and changes of the
// role. One goroutine must call it several times a second. It does not wait for the disk.
func (g *Group) Tick(now time.Time) {
	g.writes.CheckFollowers()
	g.role.AdjustElectionTimeout(now)
	if g.role.Unsettled() {
		wake.Up(g.unsettled)
	}
}

// reconcile compares what Raft says with the current leadership and the leader last
// reported. Only the watch goroutine calls it.
func (g *Group) reconcile() {
	g.batches.Suspend() // a candidate catches up while it waits for votes
	term, leads := g.role.Leading()
	current := g.role.Leadership()
	leads = leads && !g.health.Muted() // D1: raft may not know that it should not
	if current != nil && (!leads || current.Term != term) {
		g.endLeadership(current)
		current = nil
	}
	g.role.CancelOldCalls()
	g.role.TellMembers()
	if leads && current == nil && !g.applied.IsClosing() {
		g.role.Begin(term, g.writes.NewLeaseTable())
		wake.Up(g.elected)
	}
	g.role.ReportLeader()
}

// runProposer proposes the shard's writes whenever this replica leads, until the group
// closes. Nobody else proposes, so entries reach Raft in the order they were stamped.
func (g *Group) runProposer() {
	for {
		select {
		case <-g.closing:
			return
		case <-g.elected:
		}
		t := g.role.Leadership()
		if t == nil || !g.becomeReady(t) {
			continue
		}
		g.writes.Run(t)
	}
}

// becomeReady does what a new leader must before it serves: ask the voters for their clocks (T1), then
// have an entry of this term applied here, so that every earlier commit is too.
func (g *Group) becomeReady(t *role.Leadership) bool {
	// Writes wait here meanwhile: refused, they would come back later than the few messages that
	// this takes. If it takes long the leadership ends, and their wait with it.
	g.writes.Open(t)
	if !g.writes.CommitFirstEntry(t) {
		return false
	}
	if !g.role.OutwaitLeaderLease(t) {
		return false
	}
	g.role.RaiseClock(t)
	if !g.discardRolledBack(t) || !g.openLeases(t) {
		return false
	}
	g.writes.ResetScanTime()
	t.MarkReady()
	g.reads.RequestRound() // see role.Role.HoldsGets
	g.ephemeral.LeadershipChanged()
	if ready := g.env.OnReady; ready != nil {
		ready(g.shard)
	}
	return true
}

// endLeadership stops serving and refuses what waits. nil stands for the current leadership.
func (g *Group) endLeadership(t *role.Leadership) {
	if t == nil {
		if t = g.role.Leadership(); t == nil {
			return
		}
	}
	if g.role.End(t, g.ephemeral.LeadershipChanged) {
		g.writes.Deposed(t)
		g.reads.Deposed()
	}
}

// resign ends the leadership without waiting for Raft. With transfer, a leader without writes in flight
// asks another voter to take over: its Raft is free to do so, and followers need not wait for their timeout.
func (g *Group) resign(transfer bool) (asked bool) {
	t := g.role.Leadership()
	if t == nil {
		return false
	}
	g.endLeadership(t)
	entries, _ := g.writes.Proposals().InFlight(t.Term)
	idle := entries == 0 && g.admission.Writes.Empty() && g.role.Raft().LastIndex() == g.role.Raft().CommitIndex()
	if !transfer || !idle {
		return false
	}
	v, err := g.role.FitVoter(t, role.Successor{}, true)
	if err == nil {
		g.role.TransferTo(v)
	}
	return err == nil
}
