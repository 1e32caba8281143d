package raftstore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// maxTimesApart is how far the shard times of two shards may be apart that are merged: their
// keys' deadlines come early or late by as much. The clocks of one node may differ by nearly as
// much anyway (maxClockDrift).
const maxTimesApart = 250 * time.Millisecond

// Merge takes a step of a merge, if this replica leads the shard whose log it belongs to, and
// returns the shard's record then. A repeated step that was taken is no error. When ctx ends
// first the outcome is unknown: the record tells, sooner or later.
//
// The steps are MergeFreeze, then MergeReady on every node, then MergeCommit. Whatever goes
// wrong before that is answered by MergeAbort and MergeThaw, in this order. The left shard's log
// decides: who asks for MergeCommit or MergeAbort sees in the record which it was.
func (g *Group) Merge(ctx context.Context, s state.Merge) (shardmap.Record, error) {
	return g.proposeStep(ctx, s, g.admitStep)
}

// Thaw is MergeThaw without the proof that the left shard has aborted the merge. The caller must
// know that the left shard is fenced.
func (g *Group) Thaw(ctx context.Context, left, right shardmap.Record) (shardmap.Record, error) {
	return g.proposeStep(ctx, state.Merge{Step: state.MergeThaw, Left: left, Right: right},
		func(context.Context, *leadership, *state.Merge) error { return nil })
}

func (g *Group) proposeStep(ctx context.Context, s state.Merge, admit func(context.Context, *leadership, *state.Merge) error) (shardmap.Record, error) {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return g.Record(), g.unavailable()
	}
	if !g.changing.CompareAndSwap(false, true) {
		return g.Record(), kverr.New(kverr.Unavailable, "shard %d: a split, merge or membership change is in progress", g.shard)
	}
	defer g.changing.Store(false)
	if g.tookStep(&s) {
		return g.Record(), nil
	}
	if err := admit(ctx, t, &s); err != nil {
		return g.Record(), err
	}
	resume := func() {}
	if s.Step == state.MergeFreeze {
		var err error
		if resume, err = g.releaseLeases(ctx, t); err != nil {
			return g.Record(), err
		}
	}
	defer resume()
	g.changeAsked.Store(true) // before the look at transferring: handOverNow does the reverse
	defer g.changeAsked.Store(false)
	if g.transferring.Load() { // raft would refuse the entry, in silence
		return g.Record(), kverr.New(kverr.Unavailable, "shard %d: a leadership transfer is in progress", g.shard)
	}
	s.Term = t.term
	s.ShardTime, _ = t.shardNow(g.store.opts.Clock)
	entry := s.AppendTo(nil)
	g.raft.Apply(entry, 0) // its future may never resolve
	resume()
	if err := g.pollUntil(ctx, t, func() bool { return g.tookStep(&s) }); err != nil {
		return g.Record(), kverr.New(kverr.OutcomeUnknown, "shard %d: merge: %w", g.shard, err)
	}
	// The followers learn with the next entry that this one is committed, and the keys wait for
	// them. Once more it does nothing.
	g.raft.Apply(entry, 0)
	return g.Record(), nil
}

// tookStep reports whether a step has come about, or another one that rules it out.
func (g *Group) tookStep(s *state.Merge) bool {
	now := g.applied.Load()
	switch s.Step {
	case state.MergeFreeze:
		return now.lineage.Frozen() && now.lineage.Merge.Same(s)
	case state.MergeThaw:
		return now.record.ArcEpoch > s.Right.ArcEpoch
	}
	return now.record.ArcEpoch > s.Left.ArcEpoch
}

// admitStep refuses a step that would have no effect, or must not have one.
func (g *Group) admitStep(ctx context.Context, t *leadership, s *state.Merge) error {
	now := g.applied.Load()
	left, right, err := g.store.mergedHere(s)
	switch {
	case s.Step == state.MergeAbort:
		return nil // it does no harm
	case err != nil && s.Step == state.MergeThaw: // another node may know what was decided
		return errors.Join(err, g.TransferLeadership(ctx, ""))
	case err != nil:
		return err
	case s.Step == state.MergeThaw:
		// The proof is here: the left shard's replica on this node has passed the entry that
		// decided, and had it been MergeCommit, it would have taken this one in.
		if l := left.applied.Load(); l.record.ArcEpoch <= s.Left.ArcEpoch || l.lineage.Merge.Step == state.MergeCommit && l.lineage.Merge.Same(s) {
			return kverr.New(kverr.Unavailable, "shard %d: the shard stays frozen until the replica of shard %d on this node has aborted the merge", g.shard, s.Left.Shard)
		}
	case s.Step == state.MergeFreeze:
		if now.lineage.Frozen() || now.record.ArcEpoch != s.Right.ArcEpoch || now.record.MemberEpoch != s.Right.MemberEpoch || !g.membersApplied(now.record) || !s.Fits() {
			return kverr.New(kverr.Conflict, "shard %d cannot be merged into shard %d: its slot range or membership has changed or is changing", g.shard, s.Left.Shard)
		}
	default:
		if err := g.timesMeet(t, right); err != nil {
			return err
		}
		if fits, err := g.mayTakeIn(now.requests, s.Right.Arc.From); err != nil || !fits {
			return errors.Join(err, kverr.New(kverr.Conflict, "shard %d: cannot merge with shard %d: the combined request deduplication table would be too large; try again in a few minutes", g.shard, s.Right.Shard))
		}
		return g.pollUntil(ctx, t, func() bool { // no deadline of its own may come early
			stamp, _ := t.shardNow(g.store.opts.Clock)
			return stamp >= right.applied.Load().shardTime
		})
	}
	return nil
}

func (g *Group) mayTakeIn(own state.RequestStats, right shardmap.Slot) (bool, error) {
	if !g.store.lateReads.TryRLock() {
		return false, errStoreStopped
	}
	defer g.store.lateReads.RUnlock()
	return state.MayTakeIn(own, statedb.Read(g.store.state), right)
}

// MayMerge refuses, before anything is done, a merge that could not be ended. This replica leads the
// left shard.
func (g *Group) MayMerge(ctx context.Context, m state.Merge) error {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return g.unavailable()
	}
	_, right, err := g.store.mergedHere(&m)
	if err != nil {
		return err
	}
	// What this node knows of the right one's time may be old for a moment.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if e := g.pollUntil(ctx, t, func() bool { err = g.timesMeet(t, right); return err == nil }); err == nil {
		err = e
	}
	return err
}

// timesMeet refuses a neighbour whose time is another than this shard's. Before that is frozen its
// replica here may know of an old time only: nothing was written for long, or it came by snapshot.
func (g *Group) timesMeet(t *leadership, right *Group) error {
	clk := g.store.opts.Clock
	stamp, _ := t.shardNow(clk)
	apart := int64(stamp - right.timeFloor.Load().at(clk.Mono()))
	if limit := maxTimesApart.Microseconds(); apart > limit && right.frozen() != nil || apart < -limit {
		return kverr.New(kverr.Conflict, "cannot merge shard %d and shard %d: their shard times differ by %s after an earlier clock error, "+
			"so keys would expire early", g.shard, right.shard, (time.Duration(apart) * time.Microsecond).Round(time.Millisecond))
	}
	return nil
}

// mergedHere returns this node's replicas of two shards that are to be merged, if they are those
// that the merge was planned with.
func (s *Store) mergedHere(m *state.Merge) (left, right *Group, err error) {
	of := func(rec *shardmap.Record) *Group {
		g, runs := s.Group(rec.Shard)
		if member, named := rec.On(s.opts.Self); runs && named && member.ID == g.replica && !g.Blank() {
			return g
		}
		err = kverr.New(kverr.Unavailable, "shard %d: the replica on node %s is not running", rec.Shard, s.opts.Self.Short())
		return nil
	}
	left, right = of(&m.Left), of(&m.Right)
	return left, right, err
}

// MergeReady returns once this node has all that MergeCommit needs, whenever it is applied here:
// the right shard is frozen. Nothing changes it after that but MergeThaw.
//
// Nothing is flushed, since nobody can use the shard's keys meanwhile. What was applied is in the
// replica's log, synced, and a node that has lost it from its state finds it there: see freezeNeighbour.
func (s *Store) MergeReady(ctx context.Context, m state.Merge) error {
	for {
		left, right, err := s.mergedHere(&m)
		if err != nil {
			return err
		}
		frozen := right.Lineage()
		if left.Record().ArcEpoch == m.Left.ArcEpoch && frozen.Frozen() && frozen.Merge.Same(&m) {
			return errors.Join(s.FinishMerge(ctx, left), s.FinishMerge(ctx, right))
		}
		select {
		case <-ctx.Done():
			return kverr.New(kverr.Unavailable, "shard %d: the replica on node %s is not frozen yet: %w", m.Right.Shard, s.opts.Self.Short(), ctx.Err())
		case <-s.stopping:
			return kverr.New(kverr.Closed, "raftstore: the store is stopped")
		case <-time.After(changePoll):
		}
	}
}

// FinishMerge ends what a shard has taken in before, and makes its record and the last change of its
// slots durable. A record names the last of either only, so this comes before the next one.
func (s *Store) FinishMerge(ctx context.Context, g *Group) error {
	lineage := g.Lineage()
	if err := s.endTakenIn(ctx, lineage.Merge); err != nil {
		return err
	}
	release, err := s.lifecycleTurn(ctx) // or the databases may close meanwhile
	if err != nil {
		return err
	}
	done, err := g.isDurable(lineage.SplitIndex)
	release()
	if err != nil || done {
		return err
	}
	return s.flushWithin(ctx) // of all shards, so the next one need not
}

// isDurable reports whether the replica's state up to an index would outlast a crash.
func (g *Group) isDurable(index uint64) (bool, error) {
	durable, found, err := g.store.durableApplied(g.shard, g.Record().Arc.From)
	return found && durable.Index >= index, err
}

// frozen is why a shard that is about to be merged takes no call, nil for all others. What it
// has may be old a moment later, without its noticing.
func (g *Group) frozen() error {
	if !g.applied.Load().lineage.Frozen() {
		return nil
	}
	return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(g.shard),
		Message: fmt.Sprintf("shard %d is being merged into its neighbour; try again shortly", g.shard)}
}

// unite follows a merge that was just applied, in the left shard: what the replica remembers of
// both is one, and the right one's replica ends. Another goroutine does that: whoever creates or
// stops replicas may be waiting for this one.
func (g *Group) unite() {
	m := g.machine.Lineage().Merge
	g.cleanup.Replaced()
	why := &kverr.Error{Kind: kverr.WrongShard, Shard: uint64(m.Right.Shard),
		Message: fmt.Sprintf("shard %d has merged with shard %d", g.shard, m.Right.Shard)}
	var others *changes.Buffer
	if right, runs := g.store.Group(m.Right.Shard); runs {
		// It ends later, and its watches must not end with it: they have something to read yet.
		ended := changes.New(&g.store.watchShare, right.applied.Load().version)
		ended.Slots = m.Right.Arc
		others = right.changes.Swap(ended)
	}
	both := changes.Unite(g.changes.Load(), others, g.machine.LastVersion(), why)
	both.Slots = g.Record().Arc
	g.changes.Store(both)
	g.store.restarts.Go(func() {
		err := g.store.stopTakenIn(context.Background(), m)
		for done := false; err == nil && !done; { // the flush that comes anyway is soon enough
			if done, err = g.isDurable(g.Lineage().SplitIndex); !done {
				_ = g.store.pause(takenInPause) // it never fails
				done = g.isClosing() || g.store.isStopping()
			}
		}
		if err == nil {
			err = g.store.endTakenIn(context.Background(), m)
		}
		if err != nil && !g.store.isStopping() {
			g.store.opts.Logger.Error("could not delete the log of a merged shard; it remains until the next start", "shard", m.Right.Shard, "err", err)
		}
	})
}

// takenInPause is between two looks whether a merge is durable.
const takenInPause = time.Second

// stopTakenIn stops the replica of a shard that a neighbour has taken in.
func (s *Store) stopTakenIn(ctx context.Context, m state.Merge) error {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	delete(s.splitOffs, m.Right.Shard)
	member, _ := m.Right.On(s.opts.Self)
	if g, runs := s.Group(m.Right.Shard); runs && g.replica == member.ID && s.unregister(g) {
		return s.stopUnregistered(g)
	}
	return nil
}

// freezeNeighbour is asked before a merge is applied. After a crash the right shard's state may be
// older than it was when its node said MergeReady, and nobody else may lead that shard any more. Its
// own log has the rest. That it is committed up to the freeze is sure: the merge is.
func (g *Group) freezeNeighbour(term uint64, data []byte) error {
	m, err := state.DecodeMerge(data)
	if err != nil || !g.machine.Takes(&m, term) {
		return nil // ApplyMerge tells
	}
	right, runs := g.store.Group(m.Right.Shard)
	for !runs && g.store.Restarts(m.Right.Shard) {
		select { // it is being restarted in place
		case <-time.After(sweepEvery):
		case <-g.closing:
			runtime.Goexit()
		}
		right, runs = g.store.Group(m.Right.Shard)
	}
	if !runs {
		return nil
	}
	if now := right.Lineage(); now.Frozen() && now.Merge.Same(&m) { // not by an earlier one, taken back since
		return nil
	}
	rest, found, err := right.untilFrozen(&m)
	if err != nil || !found {
		return err
	}
	g.health.EndStep() // whoever has the turn may have it for long, and no disk hangs
	select {
	case g.store.lifecycle <- struct{}{}:
		defer func() { <-g.store.lifecycle }()
	case <-g.closing: // who has the turn may wait for this goroutine
		runtime.Goexit()
	}
	g.health.BeginStep()
	if !g.store.unregister(right) {
		return nil
	}
	if err := g.store.stopUnregistered(right); err != nil {
		return err
	}
	for len(rest) > 0 {
		n, err := right.applySome(rest)
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// untilFrozen is what the replica's log has for its state, up to the freeze of a merge.
func (g *Group) untilFrozen(m *state.Merge) (entries []*raft.Log, found bool, err error) {
	last, err := g.log.LastIndex()
	for index := g.applied.Load().index + 1; err == nil && index <= last; index++ {
		entry := new(raft.Log)
		if err = g.log.GetLog(index, entry); err != nil {
			break
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration { // the rest is raft's own
			entries = append(entries, entry)
		}
		if entry.Type != raft.LogCommand || !state.IsMerge(entry.Data) {
			continue
		}
		if step, err := state.DecodeMerge(entry.Data); err == nil && step.Step == state.MergeFreeze && step.Term == entry.Term && step.Same(m) {
			return entries, true, nil
		}
	}
	return nil, false, err
}

// endTakenIn ends the replica of a shard that a neighbour has taken in, if the merge did. It may
// be repeated.
//
// Order (L2): stop → flush → tombstone and the end of its log. Without the flush a crash could
// undo the merge here, and the right shard, without its log, would be taken for removed and
// deleted. After a crash before the tombstone the next start finds a log without a record, and
// the neighbour's names it.
func (s *Store) endTakenIn(ctx context.Context, m state.Merge) error {
	member, _ := m.Right.On(s.opts.Self)
	gone := logstore.Member{Group: uint64(m.Right.Shard), Replica: uint64(member.ID)}
	if m.Step != state.MergeCommit || member.ID == 0 || s.log.IsRetired(gone) {
		return nil
	}
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if s.dead.Load() {
		return errFailed
	}
	if g, runs := s.Group(m.Right.Shard); runs && g.replica == member.ID && s.unregister(g) {
		if err := s.stopUnregistered(g); err != nil {
			return err
		}
	}
	if err := s.keepMerge(ctx, m); err != nil {
		return err
	}
	s.opts.Failpoints.Hit(failpoint.MergeFlushed)
	s.opts.Network.Retire(gone.Group, member.ID)
	if err := s.log.Retire(gone.Group, gone.Replica); err != nil {
		return fmt.Errorf("raftstore: shard %d: retire its log after a merge: %w", m.Right.Shard, err)
	}
	s.quarantined.remove(m.Right.Shard, member.ID)
	s.opts.Failpoints.Hit(failpoint.MergeTombstoned)
	s.opts.Logger.Info("a shard was merged into its neighbour", "shard", m.Right.Shard, "into", m.Left.Shard)
	return nil
}

// keepMerge makes a merge durable that was applied here.
func (s *Store) keepMerge(ctx context.Context, m state.Merge) error {
	if left, runs := s.Group(m.Left.Shard); runs {
		if lineage := left.Lineage(); lineage.Merge.Same(&m) { // or it was split since
			if done, err := left.isDurable(lineage.SplitIndex); done || err != nil {
				return err
			}
		}
	}
	return s.flushWithin(ctx)
}

// takenIn reports whether a neighbour has a shard's slots here.
func (s *Store) takenIn(rec shardmap.Record) bool {
	stored, err := s.storedRecords()
	return err == nil && slices.ContainsFunc(stored.records, func(other shardmap.Record) bool {
		return other.Shard != rec.Shard && other.Arc.Contains(rec.Arc.From)
	})
}

// endAllTakenIn is a start's part of endTakenIn: what it reads is durable.
func (s *Store) endAllTakenIn(records []shardmap.Record) error {
	for _, rec := range records {
		_, lineage, _, err := state.ReadLineage(statedb.Read(s.state), rec.Arc.From)
		if err != nil {
			continue // it is looked at by itself
		}
		m := lineage.Merge
		member, here := m.Right.On(s.opts.Self)
		if m.Step != state.MergeCommit || !here || s.log.Info(uint64(m.Right.Shard)).Replica != uint64(member.ID) {
			continue
		}
		s.opts.Network.Retire(uint64(m.Right.Shard), member.ID)
		if err := s.log.Retire(uint64(m.Right.Shard), uint64(member.ID)); err != nil {
			return fmt.Errorf("raftstore: shard %d: retire its log after a merge: %w", m.Right.Shard, err)
		}
	}
	return nil
}

// makeRoom admits a snapshot that covers no more than the replica does. More is in one from
// before a split, which is refused, since others may have the slots: and in one from after a merge
// that the replica has not followed. Who had these slots here is of no use any more then, and
// ends first: whoever owns a slot later has the higher arc epoch.
func (s *Store) makeRoom(g *Group, o transport.SnapshotOffer) error {
	own := g.Record()
	if o.Arc.From == own.Arc.From && o.Arc.To <= own.Arc.To {
		return nil
	}
	if o.Arc.From != own.Arc.From || o.ArcEpoch <= own.ArcEpoch {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot covers %s, but this replica covers only %s: the snapshot predates a split",
			o.Group, o.Arc, own.Arc)
	}
	if g.raft.CommitIndex() > g.applied.Load().index { // the merge may be about to be applied
		return kverr.New(kverr.Overloaded, "shard %d: replica %d must apply its committed entries first", o.Group, o.To)
	}
	others, err := s.othersWithin(g, o.Arc)
	if err != nil || len(others) == 0 {
		return err
	}
	for _, rec := range others {
		if rec.ArcEpoch >= o.ArcEpoch {
			return kverr.New(kverr.Conflict, "shard %d: the snapshot covers %s, but shard %d on this node has a newer claim to some of those slots", o.Group, o.Arc, rec.Shard)
		}
		s.spawn(func() {
			if err := s.Retire(context.Background(), rec.Shard, s.residentOf(rec)); err != nil && !s.isStopping() {
				s.opts.Logger.Error("could not remove the replica of a merged shard", "shard", rec.Shard, "err", err)
			}
		})
	}
	return kverr.New(kverr.Overloaded, "shard %d: the replicas of the shards merged into it are still being removed", o.Group)
}

// othersWithin are the records of other shards that are on this node's disk within an arc.
func (s *Store) othersWithin(g *Group, arc shardmap.Arc) (others []shardmap.Record, err error) {
	stored, err := s.storedRecords()
	for _, rec := range stored.records {
		if rec.Shard != g.shard && rec.Arc.Overlaps(arc) {
			others = append(others, rec)
		}
	}
	return others, err
}

// keepFree makes sure that nobody else has anything within an arc, and that nobody gets it until
// giveBack. It does not wait: who creates or stops replicas may be waiting for its caller.
func (s *Store) keepFree(g *Group, arc shardmap.Arc) (giveBack func(), err error) {
	select {
	case s.lifecycle <- struct{}{}:
	default:
		return nil, kverr.New(kverr.Unavailable, "shard %d: replicas are being created or removed on this node", g.shard)
	}
	giveBack = func() { <-s.lifecycle }
	others, err := s.othersWithin(g, arc)
	if err == nil && len(others) > 0 {
		err = kverr.New(kverr.Conflict, "shard %d: overlaps shard %d, which covers %s on this node", g.shard, others[0].Shard, others[0].Arc)
	}
	if err != nil {
		giveBack()
		return nil, err
	}
	return giveBack, nil
}
