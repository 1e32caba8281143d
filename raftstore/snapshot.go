package raftstore

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// snapshotStore is what raft reads the group's snapshots from and installs them to.
func (s *Store) snapshotStore(g *group.Group) *snapshot.Store {
	from := g.Record().Arc.From
	return snapshot.NewStore(snapshot.StoreOptions{
		Group:   uint64(g.Shard()),
		Durable: func() (state.AppliedState, bool, error) { return g.SnapshotPosition(from) },
		Open:    s.sources.OpenView,
		Pin: func(index uint64, follower raft.ServerID) func(bool) {
			return s.flusher.PinForSnapshot(g, index, follower)
		},
		HasEntry: func(index, term uint64) bool {
			var entry raft.Log
			return g.Log().GetLog(index, &entry) == nil && entry.Term == term
		},
		OpenFailed: func(err error) {
			s.opts.Logger.Error("cannot send a snapshot to a follower", "shard", g.Shard(), "err", err)
			if pebble.IsCorruptionError(err) {
				s.spawn(func() { s.Quarantine(g, err) })
			}
		},
		Logger: s.opts.Logger,
	})
}

// admitSnapshot decides on a peer's offer of a snapshot (rules L4, G1).
func (s *Store) admitSnapshot(o transport.SnapshotOffer) (transport.SnapshotReceiver, error) {
	if !s.engine.Acquire() {
		return nil, storage.ErrStopped
	}
	defer s.engine.Release()
	g, ok := s.Group(shardmap.ShardID(o.Group))
	if !ok {
		return nil, kverr.New(kverr.Conflict, "shard %d: no replica is running on this node", o.Group)
	}
	if term := g.Role().Raft().CurrentTerm(); o.View != "" && o.Term < term { // it must not replace what a later leader has staged
		return nil, kverr.New(kverr.Conflict, "shard %d: the snapshot is offered in term %d: %w", o.Group, o.Term, &transport.LaterTermError{Term: term})
	}
	offer := snapshot.Offer{
		Group: o.Group, Replica: o.To, Index: o.Index, Term: o.IndexTerm, Arc: o.Arc,
		Bytes: o.Bytes, TableFormat: o.TableFormat, Source: o.Source, View: o.View,
	}
	if err := s.checkOffer(g, o); err != nil {
		if kverr.KindOf(err) != kverr.Overloaded && !g.Applied().IsClosing() { // or the leader would offer this view forever
			s.engine.Staging().Discard(offer)
		}
		return nil, err
	}
	in, err := s.engine.Staging().Begin(offer)
	if err != nil {
		return nil, err
	}
	return g.Receiver(in), nil
}

// checkOffer is asked again whenever a transfer is resumed, since the replica may have changed.
func (s *Store) checkOffer(g *group.Group, o transport.SnapshotOffer) error {
	if err := g.AdmitsSnapshot(o.To, o.Index, o.IndexTerm); err != nil {
		return err
	}
	// The sender may not have applied yet that this replica is a member.
	if !slices.ContainsFunc(o.Configuration.Servers, func(srv raft.Server) bool { return srv.ID == g.Role().ServerID() }) {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot predates the addition of replica %d", o.Group, o.To)
	}
	if err := s.makeRoom(g, o); err != nil {
		return err
	}
	if g.ConflictsAt(o.Index, o.IndexTerm) && !g.Role().MembersApplied(g.Record()) {
		s.spawn(func() { s.dropConflict(g, o.Index, o.IndexTerm) })
		return kverr.New(kverr.Overloaded, "shard %d: the log of replica %d ends with a conflicting membership change and is being truncated", o.Group, o.To)
	}
	return nil
}

// dropConflict cuts the end of the log off, from an index on, if it still conflicts: until
// the replica has stopped another leader may have replaced it by entries that count. Above an installed snapshot
// raft would keep it, and believe a change of members in it at the next start
// (TestRaftKeepsMembersThatNeverWere). Raft remembers where its log ends, so the replica is
// restarted.
func (s *Store) dropConflict(g *group.Group, from, term uint64) {
	err := s.restartAfter(g, "its log ends in entries that were never committed", func() error {
		last, err := g.Log().LastIndex()
		if err != nil || !g.ConflictsAt(from, term) {
			return err
		}
		return g.Log().DeleteRange(from, last)
	})
	if err != nil && !errors.Is(err, errRestartedLately) { // the next offer asks again
		s.opts.Logger.Error("could not truncate the uncommitted end of the Raft log", "shard", g.Shard(), "err", err)
	}
}
