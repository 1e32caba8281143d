package raftstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/watchdog"
	"github.com/ringfort/ringfort/raftstore/history/keeper"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/snapshot/sources"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/storage/truncation"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/raftstore/views/scans"
	"github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

// Store is the set of replicas on one node. It is safe for concurrent use.
type Store struct {
	opts Options

	// What the replicas run on.
	engine     *storage.Engine
	events     struct{ log, state dbevents.Counter }
	health     *diskhealth.Detector
	admission  *admission.Controller
	views      *applied.Views
	env        *group.Env
	watchShare atomic.Int64  // what the change buffer of each may hold
	waitBegun  chan struct{} // capacity 1: a write, read or view came when there was none

	// The services above them.
	flusher     *truncation.Flusher
	watchdog    *watchdog.Watchdog
	cuts        *cut.Set
	verifier    *verify.Verifier
	inspector   *verify.Inspector
	scans       *scans.Service
	sources     *sources.Host
	keeper      *keeper.Keeper
	sampler     *storage.Sampler
	compactions compactions

	lifecycle   chan struct{}                 // capacity 1, full while a Create, restart or removal runs
	splitOffs   map[shardmap.ShardID]splitOff // belongs to who has the turn of lifecycle
	quarantined quarantine
	restarted   restartHistory
	counters    struct{ groupRestarts, declined atomic.Uint64 }

	loops    sync.WaitGroup // what must end before the groups stop
	restarts sync.WaitGroup // what may last until the groups have stopped

	mu struct {
		sync.RWMutex
		groups  map[shardmap.ShardID]*group.Group
		sorted  []*group.Group // the same, by shard; replaced and never changed
		stopped bool
	}
}

// Options returns the options that the store was opened with, including the defaults.
func (s *Store) Options() Options { return s.opts }

// Engine returns the node's storage.
func (s *Store) Engine() *storage.Engine { return s.engine }

// Flusher returns the service that truncates the Raft logs.
func (s *Store) Flusher() *truncation.Flusher { return s.flusher }

// Watchdog returns the service that recovers stuck and leaderless shards.
func (s *Store) Watchdog() *watchdog.Watchdog { return s.watchdog }

// Cuts returns the snapshots for backups and consistent exports.
func (s *Store) Cuts() *cut.Set { return s.cuts }

// Verifier returns the service that hashes replicas.
func (s *Store) Verifier() *verify.Verifier { return s.verifier }

// Scans returns the service that opens views across shards.
func (s *Store) Scans() *scans.Service { return s.scans }

// Keeper returns the service that manages the change history.
func (s *Store) Keeper() *keeper.Keeper { return s.keeper }

// Group returns the local replica of a shard.
func (s *Store) Group(id shardmap.ShardID) (*group.Group, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g, ok := s.mu.groups[id]
	return g, ok
}

// Groups returns all local replicas by shard, shared and read-only.
func (s *Store) Groups() []*group.Group {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.sorted
}

// HandOver transfers the leadership of every group led here to another voter,
// all at once, until ctx ends. Shards that could not be handed over elect another leader
// when this node is gone. It begins a stop, so the store no longer waits out a disk stall.
func (s *Store) HandOver(ctx context.Context) {
	s.health.Leave()
	var wg sync.WaitGroup
	for _, g := range s.Groups() {
		t := g.Role().Leadership()
		if t == nil {
			continue
		}
		wg.Go(func() {
			if err := g.HandOver(ctx, t, role.Successor{}); err != nil {
				s.opts.Logger.Warn("could not transfer leadership", "shard", g.Shard(), "err", err)
			}
		})
	}
	wg.Wait()
}

// Stop stops every group, flushes the state so that a restart replays nothing,
// saves the watch history and closes the databases. Call HandOver first for a graceful
// stop. The error joins all that went wrong; after a Fatal nothing is flushed.
func (s *Store) Stop(ctx context.Context) error {
	s.mu.Lock()
	if s.mu.stopped {
		s.mu.Unlock()
		return nil
	}
	s.mu.stopped = true
	groups := s.mu.groups
	s.mu.groups, s.mu.sorted = make(map[shardmap.ShardID]*group.Group), nil
	s.mu.Unlock()

	defer s.engine.Budget().Hurry()()
	s.health.Leave()
	s.engine.BeginStop()
	groupsStopped := make(chan struct{})
	var logCloser sync.WaitGroup
	logCloser.Go(func() { s.engine.CloseLogOnFatal(groupsStopped) })
	s.loops.Wait()
	s.lifecycle <- struct{}{} // nothing is created or restarted from here on
	var wg sync.WaitGroup
	errs := make(chan error, len(groups))
	for _, g := range groups {
		g.Changes().Preserve()
		wg.Go(func() { errs <- g.Stop() })
	}
	wg.Wait()
	s.restarts.Wait()
	s.watchdog.Wait()
	close(groupsStopped)
	logCloser.Wait()
	close(errs)
	var err error
	for e := range errs {
		err = errors.Join(err, e)
	}
	s.env.Reads.Close()
	s.views.Close()
	s.verifier.Close()
	s.cuts.Close()
	s.engine.Sending().Close()
	if !s.engine.Failed() {
		if err = errors.Join(err, s.engine.LastFlush(ctx)); err == nil {
			s.keeper.Save(ctx, groups)
		}
	}
	s.engine.Drain()
	s.sampler.Close() // it may have waited for what was released
	s.compactions.job.Wait()
	err = errors.Join(err, s.engine.Close())
	s.health.Close()
	return err
}

func (s *Store) register(g *group.Group) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		return kverr.New(kverr.Closed, "raftstore: the store is stopped")
	}
	s.mu.groups[g.Shard()] = g
	s.groupsChangedLocked()
	return nil
}

// reportStarted tells the store's owner about a replica that it did not ask to be started.
func (s *Store) reportStarted(g *group.Group) {
	if s.opts.Events.Started != nil {
		s.opts.Events.Started(g.Shard())
	}
}

// unregister takes a group out of service and reports whether it was in it.
func (s *Store) unregister(g *group.Group) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.groups[g.Shard()] != g {
		return false
	}
	delete(s.mu.groups, g.Shard())
	s.groupsChangedLocked()
	return true
}

func (s *Store) groupsChangedLocked() {
	s.mu.sorted = slices.SortedFunc(maps.Values(s.mu.groups), func(a, b *group.Group) int { return cmp.Compare(a.Shard(), b.Shard()) })
	s.shareWatchesLocked()
}

// Ephemeral returns the registry that takes the node's keep-alives.
func (s *Store) Ephemeral() *ephemeral.Registry { return s.env.Ephemeral }

// ForgetNodes drops what the store keeps about the nodes that have left the cluster.
func (s *Store) ForgetNodes(gone func(shardmap.NodeID) bool) { s.env.Reads.ForgetNodes(gone) }
