// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package raftstore

import (
	"context"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/transport"
)

const RestartEvery = restartEvery

var ErrRestartedLately = errRestartedLately

// TestHooks reaches the private steps of a Store. Each method calls the one of the same name.
type TestHooks struct{ s *Store }

// TestHooks is for tests only.
func (s *Store) TestHooks() TestHooks { return TestHooks{s} }

func (h TestHooks) AdmitSnapshot(o transport.SnapshotOffer) (transport.SnapshotReceiver, error) {
	return h.s.admitSnapshot(o)
}

func (h TestHooks) LifecycleTurn(ctx context.Context) (release func(), err error) {
	return h.s.lifecycleTurn(ctx)
}

func (h TestHooks) QuarantineReplica(m Quarantined) error { return h.s.quarantineReplica(m) }

func (h TestHooks) Reopen(g *group.Group) error { return h.s.reopen(g) }

func (h TestHooks) RestartAfter(g *group.Group, why string, meanwhile func() error) error {
	return h.s.restartAfter(g, why, meanwhile)
}

func (h TestHooks) SnapshotStore(g *group.Group) *snapshot.Store { return h.s.snapshotStore(g) }

func (h TestHooks) Spawn(f func()) { h.s.spawn(f) }

func (h TestHooks) StopUnregistered(g *group.Group) error { return h.s.stopUnregistered(g) }

func (h TestHooks) TakesEntries(group uint64, bytes int) (taken bool) {
	return h.s.takesEntries(group, bytes)
}

func (h TestHooks) Unregister(g *group.Group) bool { return h.s.unregister(g) }

func (h TestHooks) Lifecycle() chan struct{} { return h.s.lifecycle }

func (h TestHooks) Reads() *reads.Shared { return h.s.env.Reads }

func (h TestHooks) Host() group.Host { return host{h.s} }

func (h TestHooks) StateEvents() *dbevents.Counter { return &h.s.events.state }

func (h TestHooks) LimitPinnedMemTables(bytes uint64) { h.s.limitPinnedMemTables(bytes) }
