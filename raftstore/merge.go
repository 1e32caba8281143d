package raftstore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// MergeReady returns once this node has all that MergeCommit needs, whenever it is applied here:
// the right shard is frozen. Nothing changes it after that but MergeThaw.
//
// Nothing is flushed, since nobody can use the shard's keys meanwhile. What was applied is in the
// replica's log, synced, and a node that has lost it from its state finds it there: see FreezeNeighbour.
func (s *Store) MergeReady(ctx context.Context, m state.Merge) error {
	for {
		left, right, err := s.env.MergeReplicas(&m)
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
		case <-s.engine.Stopping():
			return kverr.New(kverr.Closed, "raftstore: the store is stopped")
		case <-time.After(role.PollInterval):
		}
	}
}

// FinishMerge ends what a shard has taken in before, and makes its record and the last change of its
// slots durable. A record names the last of either only, so this comes before the next one.
func (s *Store) FinishMerge(ctx context.Context, g *group.Group) error {
	lineage := g.Lineage()
	if err := s.endTakenIn(ctx, lineage.Merge); err != nil {
		return err
	}
	release, err := s.lifecycleTurn(ctx) // or the databases may close meanwhile
	if err != nil {
		return err
	}
	done, err := g.Applied().IsDurable(lineage.SplitIndex)
	release()
	if err != nil || done {
		return err
	}
	return s.engine.FlushWithin(ctx) // of all shards, so the next one need not
}

// RetireMerged implements group.Host. The right replica stops at once, but keeps its log until the
// merge is durable.
func (s host) RetireMerged(g *group.Group, m state.Merge) {
	err := s.stopTakenIn(context.Background(), m)
	for done := false; err == nil && !done; { // the flush that comes anyway is soon enough
		if done, err = g.Applied().IsDurable(g.Lineage().SplitIndex); !done {
			_ = s.engine.Pause(takenInPause) // it never fails
			done = g.Applied().IsClosing() || s.engine.IsStopping()
		}
	}
	if err == nil {
		err = s.endTakenIn(context.Background(), m)
	}
	if err != nil && !s.engine.IsStopping() {
		s.opts.Logger.Error("could not delete the log of a merged shard; it remains until the next start", "shard", m.Right.Shard, "err", err)
	}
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
	if g, runs := s.Group(m.Right.Shard); runs && g.Replica() == member.ID && s.unregister(g) {
		return s.stopUnregistered(g)
	}
	return nil
}

// FreezeNeighbour is asked before a merge is applied. After a crash the right shard's state may be
// older than it was when its node said MergeReady, and nobody else may lead that shard any more. Its
// own log has the rest. That it is committed up to the freeze is sure: the merge is.
func (s host) FreezeNeighbour(g *group.Group, m state.Merge) error {
	right, runs := s.Group(m.Right.Shard)
	for !runs && s.Restarts(m.Right.Shard) {
		select { // it is being restarted in place
		case <-time.After(SweepEvery):
		case <-g.Applied().Closing():
			runtime.Goexit()
		}
		right, runs = s.Group(m.Right.Shard)
	}
	if !runs {
		return nil
	}
	if now := right.Lineage(); now.Frozen() && now.Merge.Same(&m) { // not by an earlier one, taken back since
		return nil
	}
	rest, found, err := right.UntilFrozen(&m)
	if logstore.IsDamagedEntry(err) { // the merge then finds it not frozen, which ends only these two replicas
		return nil
	}
	if err != nil || !found {
		return err
	}
	g.Health().EndStep() // whoever has the turn may have it for long, and no disk hangs
	select {
	case s.lifecycle <- struct{}{}:
		defer func() { <-s.lifecycle }()
	case <-g.Applied().Closing(): // who has the turn may wait for this goroutine
		runtime.Goexit()
	}
	g.Health().BeginStep()
	if !s.unregister(right) {
		return nil
	}
	if err := s.stopUnregistered(right); err != nil {
		return err
	}
	return right.Replay(rest)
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
	if m.Step != state.MergeCommit || member.ID == 0 || s.engine.Log().IsRetired(gone) {
		return nil
	}
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if s.engine.Failed() {
		return errFailed
	}
	if g, runs := s.Group(m.Right.Shard); runs && g.Replica() == member.ID && s.unregister(g) {
		if err := s.stopUnregistered(g); err != nil {
			return err
		}
	}
	if err := s.keepMerge(ctx, m); err != nil {
		return err
	}
	s.opts.Hooks.Failpoints.Hit(failpoint.MergeFlushed)
	s.opts.Network.Retire(gone.Group, member.ID)
	if err := s.engine.Log().Retire(gone.Group, gone.Replica); err != nil {
		return fmt.Errorf("raftstore: shard %d: retire its log after a merge: %w", m.Right.Shard, err)
	}
	s.quarantined.remove(m.Right.Shard, member.ID)
	s.opts.Hooks.Failpoints.Hit(failpoint.MergeTombstoned)
	s.opts.Logger.Info("a shard was merged into its neighbour", "shard", m.Right.Shard, "into", m.Left.Shard)
	return nil
}

// keepMerge makes a merge durable that was applied here.
func (s *Store) keepMerge(ctx context.Context, m state.Merge) error {
	if left, runs := s.Group(m.Left.Shard); runs {
		if lineage := left.Lineage(); lineage.Merge.Same(&m) { // or it was split since
			if done, err := left.Applied().IsDurable(lineage.SplitIndex); done || err != nil {
				return err
			}
		}
	}
	return s.engine.FlushWithin(ctx)
}

// endAllTakenIn is a start's part of endTakenIn: what it reads is durable.
func (s *Store) endAllTakenIn(records []shardmap.Record) error {
	for _, rec := range records {
		_, lineage, _, err := state.ReadLineage(statedb.Read(s.engine.State()), rec.Arc.From)
		if err != nil {
			continue // it is looked at by itself
		}
		m := lineage.Merge
		member, here := m.Right.On(s.opts.Self)
		if m.Step != state.MergeCommit || !here || s.engine.Log().Info(uint64(m.Right.Shard)).Replica != uint64(member.ID) {
			continue
		}
		s.opts.Network.Retire(uint64(m.Right.Shard), member.ID)
		if err := s.engine.Log().Retire(uint64(m.Right.Shard), uint64(member.ID)); err != nil {
			return fmt.Errorf("raftstore: shard %d: retire its log after a merge: %w", m.Right.Shard, err)
		}
	}
	return nil
}

// makeRoom admits a snapshot that covers no more than the replica does. More is in one from
// before a split, which is refused, since others may have the slots: and in one from after a merge
// that the replica has not followed. Who had these slots here is of no use any more then, and
// ends first: whoever owns a slot later has the higher arc epoch.
func (s *Store) makeRoom(g *group.Group, o transport.SnapshotOffer) error {
	own := g.Record()
	if o.Arc.From == own.Arc.From && o.Arc.To <= own.Arc.To {
		return nil
	}
	if o.Arc.From != own.Arc.From || o.ArcEpoch <= own.ArcEpoch {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot covers %s, but this replica covers only %s: the snapshot predates a split",
			o.Group, o.Arc, own.Arc)
	}
	if g.Role().Raft().CommitIndex() > g.Applied().Current().Index { // the merge may be about to be applied
		return kverr.New(kverr.Overloaded, "shard %d: replica %d must apply its committed entries first", o.Group, o.To)
	}
	others, err := s.engine.OthersWithin(g.Shard(), o.Arc)
	if err != nil || len(others) == 0 {
		return err
	}
	for _, rec := range others {
		if rec.ArcEpoch >= o.ArcEpoch {
			return kverr.New(kverr.Conflict, "shard %d: the snapshot covers %s, but shard %d on this node has a newer claim to some of those slots", o.Group, o.Arc, rec.Shard)
		}
		s.spawn(func() {
			if err := s.Retire(context.Background(), rec.Shard, s.engine.ResidentOf(rec)); err != nil && !s.engine.IsStopping() {
				s.opts.Logger.Error("could not remove the replica of a merged shard", "shard", rec.Shard, "err", err)
			}
		})
	}
	return kverr.New(kverr.Overloaded, "shard %d: the replicas of the shards merged into it are still being removed", o.Group)
}

// KeepFree makes sure that nobody else has anything within an arc, and that nobody gets it until
// giveBack. It does not wait: who creates or stops replicas may be waiting for its caller.
func (s host) KeepFree(g *group.Group, arc shardmap.Arc) (giveBack func(), err error) {
	select {
	case s.lifecycle <- struct{}{}:
	default:
		return nil, kverr.New(kverr.Unavailable, "shard %d: replicas are being created or removed on this node", g.Shard())
	}
	giveBack = func() { <-s.lifecycle }
	others, err := s.engine.OthersWithin(g.Shard(), arc)
	if err == nil && len(others) > 0 {
		err = kverr.New(kverr.Conflict, "shard %d: overlaps shard %d, which covers %s on this node", g.Shard(), others[0].Shard, others[0].Arc)
	}
	if err != nil {
		giveBack()
		return nil, err
	}
	return giveBack, nil
}
