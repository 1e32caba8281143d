package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// snapshots is what raft reads the group's snapshots from and installs them to.
func (s *Store) snapshots(g *Group, from shardmap.Slot) *snapshot.Store {
	return snapshot.NewStore(snapshot.StoreOptions{
		Group:   uint64(g.shard),
		Durable: func() (state.AppliedState, bool, error) { return g.durableApplied(from) },
		Open:    (*snapshotHost)(s).OpenView,
		Pin:     func(index uint64, follower raft.ServerID) func(bool) { return s.pins.add(g, index, follower) },
		HasEntry: func(index, term uint64) bool {
			var entry raft.Log
			return g.log.GetLog(index, &entry) == nil && entry.Term == term
		},
		OpenFailed: func(err error) {
			s.opts.Logger.Error("cannot send a snapshot to a follower", "shard", g.shard, "err", err)
			if pebble.IsCorruptionError(err) {
				s.spawn(func() { s.Quarantine(g, err) })
			}
		},
		Logger: s.opts.Logger,
	})
}

// admitSnapshot decides on a peer's offer of a snapshot (rules L4, G1).
func (s *Store) admitSnapshot(o transport.SnapshotOffer) (transport.SnapshotReceiver, error) {
	if !s.lateReads.TryRLock() {
		return nil, errStoreStopped
	}
	defer s.lateReads.RUnlock()
	g, ok := s.Group(shardmap.ShardID(o.Group))
	if !ok {
		return nil, kverr.New(kverr.Conflict, "shard %d: no replica is running on this node", o.Group)
	}
	if term := g.raft.CurrentTerm(); o.View != "" && o.Term < term { // it must not replace what a later leader has staged
		return nil, kverr.New(kverr.Conflict, "shard %d: the snapshot is offered in term %d: %w", o.Group, o.Term, &transport.LaterTermError{Term: term})
	}
	offer := snapshot.Offer{
		Group: o.Group, Replica: o.To, Index: o.Index, Term: o.IndexTerm, Arc: o.Arc,
		Bytes: o.Bytes, TableFormat: o.TableFormat, Source: o.Source, View: o.View,
	}
	if err := s.checkOffer(g, o); err != nil {
		if kverr.KindOf(err) != kverr.Overloaded && !g.isClosing() { // or the leader would offer this view forever
			s.staging.Discard(offer)
		}
		return nil, err
	}
	in, err := s.staging.Begin(offer)
	if err != nil {
		return nil, err
	}
	return snapshotReceiver{in, g}, nil
}

// checkOffer is asked again whenever a transfer is resumed, since the replica may have changed.
func (s *Store) checkOffer(g *Group, o transport.SnapshotOffer) error {
	if err := g.admits(o.To, o.Index, o.IndexTerm); err != nil {
		return err
	}
	// The sender may not have applied yet that this replica is a member.
	if !slices.ContainsFunc(o.Configuration.Servers, func(srv raft.Server) bool { return srv.ID == g.self }) {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot predates the addition of replica %d", o.Group, o.To)
	}
	if err := s.makeRoom(g, o); err != nil {
		return err
	}
	if g.conflictsAt(o.Index, o.IndexTerm) && !g.membersApplied(g.Record()) {
		s.spawn(func() { s.dropConflict(g, o.Index, o.IndexTerm) })
		return kverr.New(kverr.Overloaded, "shard %d: the log of replica %d ends with a conflicting membership change and is being truncated", o.Group, o.To)
	}
	return nil
}

// conflictsAt reports whether the log has another entry at an index than the one that is
// known to be committed there. Then whatever it has from there on was never committed.
func (g *Group) conflictsAt(index, term uint64) bool {
	var entry raft.Log
	return g.log.GetLog(index, &entry) == nil && entry.Term != term
}

// dropConflict cuts the end of the log off, from an index on, if it still conflicts: until
// the replica has stopped another leader may have replaced it by entries that count. Above an installed snapshot
// raft would keep it, and believe a change of members in it at the next start
// (TestRaftKeepsMembersThatNeverWere). Raft remembers where its log ends, so the replica is
// restarted.
func (s *Store) dropConflict(g *Group, from, term uint64) {
	err := s.restartAfter(g, "its log ends in entries that were never committed", func() error {
		last, err := g.log.LastIndex()
		if err != nil || !g.conflictsAt(from, term) {
			return err
		}
		return g.log.DeleteRange(from, last)
	})
	if err != nil && !errors.Is(err, errRestartedLately) { // the next offer asks again
		s.opts.Logger.Error("could not truncate the uncommitted end of the Raft log", "shard", g.shard, "err", err)
	}
}

// snapshotReceiver is a staging for a replica that runs.
type snapshotReceiver struct {
	*snapshot.Incoming
	group *Group
}

// Prepare implements transport.SnapshotReceiver: what Restore would do otherwise, while
// raft waits, for its votes and heartbeats too.
func (r snapshotReceiver) Prepare(ctx context.Context) error {
	if err := r.Verify(ctx); err != nil {
		return err
	}
	if err := r.group.flushOwn(ctx); err != nil {
		return err
	}
	return r.group.withdrawIndex(ctx)
}

// Check implements transport.SnapshotReceiver: it asks once more before raft hears of it.
func (r snapshotReceiver) Check() error {
	o := r.Offer()
	return r.group.admits(o.Replica, o.Index, o.Term)
}

// Restore implements raft.FSM: it replaces the replica's state by a snapshot that
// lies complete in the staging directory. What raft hands over is only its
// descriptor. Raft calls it on the apply loop while its main loop waits, so
// nothing is applied and nothing is appended meanwhile.
//
// An error says that the replica is as it was; raft then tells the leader, which
// tries again. What cannot be undone does not return.
func (f *fsm) Restore(r io.ReadCloser) error {
	g := (*Group)(f)
	d, err := snapshot.ReadDescriptor(r)
	if err = errors.Join(err, r.Close()); err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	err = g.ingest(d)
	g.store.haltIfDead()
	return err
}

// ingestFlush is how long an ingest waits for its flush.
const ingestFlush = 15 * time.Second

// flushOwn flushes the state unless all of the replica's is durable: what an ingest
// replaces must not be in a memtable, which would be flushed above the new tables, or
// make every shard's applies wait for its flush, or cost a snapshot that is opened
// meanwhile its data (see excise). A flush that a full disk holds up is given up: the
// leader sends another snapshot.
func (g *Group) flushOwn(ctx context.Context) error {
	durable, found, err := g.store.durableApplied(g.shard, g.Record().Arc.From)
	if err != nil || found && durable.Index == g.applied.Load().index {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ingestFlush)
	defer cancel()
	if err := g.store.flushWithin(ctx); err != nil {
		return fmt.Errorf("shard %d: before an ingest: %w", g.shard, err)
	}
	return nil
}

// ingest is rule L2's order: marker in the log database → flush → ingest and
// excise, atomic → the log is cut up to the snapshot and the marker cleared, in
// one batch. A crash between two of them is settled at the next boot by comparing
// the marker with the applied index.
func (g *Group) ingest(d snapshot.Descriptor) error {
	s := g.store
	if err := g.admits(d.Replica, d.Index, d.Term); err != nil { // L4, again: time has passed since the offer
		return err
	}
	paths, err := s.staging.Take(d)
	if err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	// Taken and not given back, it would keep every later snapshot of the shard out. If a step
	// before the ingest fails, the next attempt can still use the files.
	defer s.staging.Return(d)
	group := uint64(g.shard)
	if err := s.log.MarkIngest(group, d.Index, d.Term); err != nil {
		return fmt.Errorf("shard %d: mark the ingest: %w", g.shard, err)
	}
	s.opts.Failpoints.Hit(failpoint.IngestMarked)
	// Prepare has flushed; since then entries may have been applied that raft had before.
	if err := g.flushOwn(context.Background()); err != nil {
		return errors.Join(err, s.log.DropIngest(group))
	}
	s.opts.Failpoints.Hit(failpoint.IngestFlushed)
	arc := g.Record().Arc
	if d.Arc.To > arc.To { // it is from after a merge
		giveBack, err := s.keepFree(g, d.Arc)
		if err != nil {
			return errors.Join(err, s.log.DropIngest(group))
		}
		defer giveBack()
		arc = d.Arc
	}
	if err := g.replaceState(arc, paths); err != nil {
		g.unstage(d) // the files may be the cause
		return errors.Join(fmt.Errorf("shard %d: ingest: %w", g.shard, err), s.log.DropIngest(group))
	}
	s.opts.Failpoints.Hit(failpoint.IngestDone)
	// From here on the replica is the snapshot's, whatever its log says.
	if err := s.log.FinishIngest(group); err != nil {
		s.fatal(fmt.Errorf("raftstore: shard %d: finish the ingest at %d: %w", g.shard, d.Index, err))
		return err
	}
	s.opts.Failpoints.Hit(failpoint.IngestLogged)
	if err := g.reload(d); err != nil {
		s.fatal(fmt.Errorf("raftstore: shard %d: after an ingest: %w", g.shard, err))
		return err
	}
	g.unstage(d)
	s.opts.Failpoints.Hit(failpoint.IngestCleaned)
	s.opts.Logger.Info("installed a snapshot", "shard", g.shard, "index", d.Index, "bytes", d.Bytes)
	return nil
}

// replaceState replaces everything in an arc by the contents of some tables.
func (g *Group) replaceState(arc shardmap.Arc, tables []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), ingestFlush)
	defer cancel()
	return g.store.index.Replace(ctx, arc, func() error {
		g.unpublished.Store(true)
		g.excisions.Add(1)
		defer g.excisions.Add(1)
		from, to := state.Span(arc)
		return g.store.state.IngestAndExcise(context.Background(), tables, from, to)
	})
}

// unstage removes what was staged. What it cannot remove the next start does.
func (g *Group) unstage(d snapshot.Descriptor) {
	if err := g.store.staging.Done(d); err != nil {
		g.store.opts.Logger.Warn("could not remove a staged snapshot", "shard", g.shard, "err", err)
	}
}

// reload makes the ingested state the one that applies go on from.
func (g *Group) reload(d snapshot.Descriptor) error {
	machine, found, err := state.Load(statedb.Read(g.store.state), d.Arc.From)
	if err != nil || !found {
		return fmt.Errorf("load state (found %t): %w", found, err)
	}
	if index, term := machine.Applied(); index != d.Index || term != d.Term {
		return kverr.New(kverr.Internal, "the snapshot of index %d, term %d holds state of index %d, term %d",
			d.Index, d.Term, index, term)
	}
	g.machine = machine
	if arc := machine.Record().Arc; g.changes.Load().Slots == arc {
		g.changes.Load().Reset(machine.LastVersion())
	} else { // a watch of the old ones would take them for all that there are
		fresh := changes.New(&g.store.watchShare, machine.LastVersion())
		fresh.Slots = arc
		g.changes.Swap(fresh).End(kverr.New(kverr.WrongShard, "the slot range of shard %d has changed to %s", g.shard, arc))
	}
	g.rows.Reset(g.appliedIndex())
	g.locks.Replace(machine, g.publish)
	g.loadEphemeral()
	g.cleanup.Replaced()
	// L6: entries of ours may be among what the snapshot jumped over.
	g.proposals.abandon()
	g.run(g.reached())
	if g.store.opts.Events.Applied != nil && g.shard == shardmap.SystemShard {
		g.store.opts.Events.Applied(g.shard)
	}
	return nil
}

// admits is rule L4: a snapshot that does not bring the replica forward never
// reaches raft, which would go back to it.
// So does one whose last entry is in the log: raft would forget a change of members above it.
func (g *Group) admits(replica shardmap.ReplicaID, index, term uint64) error {
	if replica != g.replica || g.isClosing() {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot is for replica %d, but this node has replica %d", g.shard, replica, g.replica)
	}
	has := g.applied.Load().index
	if index > has {
		var entry raft.Log
		if err := g.log.GetLog(index, &entry); err != nil || entry.Term != term {
			return nil
		}
		has = index
	}
	return &transport.UpToDateError{Group: uint64(g.shard), Index: index, Has: has, Term: g.raft.CurrentTerm()}
}
