package raftstore

import (
	"context"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/transport"
)

const RestartEvery = restartEvery

var ErrRestartedLately = errRestartedLately

func (s *Store) AdmitSnapshot(o transport.SnapshotOffer) (transport.SnapshotReceiver, error) {
	return s.admitSnapshot(o)
}

func (s *Store) LifecycleTurn(ctx context.Context) (release func(), err error) {
	return s.lifecycleTurn(ctx)
}

func (s *Store) QuarantineReplica(m Quarantined) error { return s.quarantineReplica(m) }

func (s *Store) Reopen(g *group.Group) error { return s.reopen(g) }

func (s *Store) RestartAfter(g *group.Group, why string, meanwhile func() error) error {
	return s.restartAfter(g, why, meanwhile)
}

func (s *Store) SnapshotStore(g *group.Group) *snapshot.Store { return s.snapshotStore(g) }

func (s *Store) Spawn(f func()) { s.spawn(f) }

func (s *Store) StopUnregistered(g *group.Group) error { return s.stopUnregistered(g) }

func (s *Store) TakesEntries(group uint64, bytes int) (taken bool) {
	return s.takesEntries(group, bytes)
}

func (s *Store) Unregister(g *group.Group) bool { return s.unregister(g) }

func (s *Store) Lifecycle() chan struct{} { return s.lifecycle }

func (s *Store) Host() group.Host { return host{s} }

func (s *Store) LogEvents() *dbevents.Counter { return &s.events.log }

func (s *Store) StateEvents() *dbevents.Counter { return &s.events.state }

func (s *Store) LimitPinnedMemTables(bytes uint64) { s.limitPinnedMemTables(bytes) }
