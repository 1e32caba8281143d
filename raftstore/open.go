package raftstore

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/group/logging"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/watchdog"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/history/keeper"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/snapshot/sources"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/raftstore/views/scans"
	"github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

// Open opens the databases in the given Dir and starts every group found there. Errors
// name what is wrong with which group; nothing is started then.
func Open(given Options) (*Store, error) {
	o := given.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	s, opened := newStore(o), o.Clock.Mono()
	histories := s.keeper.TakeSaved()
	if err := s.openDatabases(&given); err != nil {
		return nil, err
	}
	s.env = s.newEnv(opened)
	s.buildServices()
	for _, loop := range []func(){s.sweep, s.flusher.Run, s.inspector.Run, s.watchdog.RunSuccession} {
		s.loops.Go(loop)
	}
	s.loops.Go(func() { s.engine.Index().Run(s.engine.Context()) })
	s.loops.Go(func() { s.keeper.Backfill().Run(s.engine.Context()) })
	s.loops.Go(func() { s.Ephemeral().Run(s.engine.Stopping()) })
	s.loops.Go(s.every(cmp.Or(o.Hooks.CleanupEvery, cleanup.Interval), s.cleanUp))
	if !o.Hooks.NoWatchdog {
		s.loops.Go(s.watchdog.Run)
	}
	s.loops.Go(s.every(sources.ExpireEvery, s.sources.Expire))
	s.loops.Go(func() { s.sources.PaceRepairs(s.engine.Context()) })
	s.loops.Go(s.runTicks)
	// A transfer may end only when its group stops, so this is not one of the loops.
	var yielded time.Time
	s.spawn(s.every(admission.YieldEvery, func(now time.Time) {
		s.admission.YieldWhenLow(s.leaderships)
		s.yieldIfUnreachable(now, &yielded)
	}))
	s.health.Start(s.engine.Died())
	s.engine.Space().Start()
	o.Network.OnConfirm(s.env.Reads.AnswerTerms)
	o.Network.OnReadIndex(s.env.Reads.ServeReadIndex)
	o.Network.OnPoll(s.env.Reads.AnswerPoll)
	o.Network.OnEntries(s.takesEntries)
	o.Network.OnAppend(s.admitAppend)
	o.Network.OnSnapshot(s.admitSnapshot)
	o.Network.OnSnapshotViews(s.sources)
	if err := s.boot(histories); err != nil {
		return nil, errors.Join(err, s.Stop(context.Background()))
	}
	s.loops.Go(s.every(keeper.Interval, s.keeper.Expire))
	s.loops.Go(s.every(keeper.Interval, s.keeper.ApplyPurge))
	return s, nil
}

// newStore builds the engine, and the services that its databases call while they open.
func newStore(o Options) *Store {
	s := &Store{
		opts: o, waitBegun: make(chan struct{}, 1), lifecycle: make(chan struct{}, 1), splitOffs: make(map[shardmap.ShardID]splitOff),
	}
	s.mu.groups = make(map[shardmap.ShardID]*group.Group)
	s.watchShare.Store(min(o.WatchBytesPerShard, o.MaxWatchBytes))
	s.engine = storage.New(storage.Options{
		Dir: o.Dir, FS: o.FS, Self: o.Self, Nonce: o.Nonce, Logger: o.Logger, Fatal: o.Fatal,
		LogEvents: &s.events.log, StateEvents: &s.events.state, Budget: o.Budget,
		CacheBytes: o.CacheBytes, MemTableBytes: o.MemTableBytes, MaxOpenTables: o.MaxOpenTables, SyncPacing: o.SyncPacing,
		LowSpaceBytes: o.LowSpaceBytes, BallastBytes: o.BallastBytes, FullDiskTimeout: o.FullDiskTimeout,
		SnapshotBytesPerSecond: o.SnapshotBytesPerSecond, SnapshotFileBytes: o.SnapshotFileBytes,
		AfterSnapshotRead: o.Hooks.AfterSnapshotRead, SnapshotPieceBytes: o.Hooks.SnapshotPieceBytes,
		BeforeSync: o.Hooks.BeforeSync, UnlimitedMemTables: o.Hooks.UnlimitedMemTables, Failpoints: o.Hooks.Failpoints,
		NoKeyIndex: o.Hooks.NoKeyIndex,
	})
	s.health = s.newDetector()
	s.views = applied.NewViews(s.engine, o.Logger, o.MaxViews, s.waitBegun)
	s.inspector = verify.NewInspector(s.engine, verify.InspectorOptions{Groups: s.Groups, Quarantine: s.Quarantine, Logger: o.Logger})
	s.cuts = cut.NewSet(s.engine, cut.Options{Name: o.Name, Groups: s.Groups, AfterRead: o.Hooks.AfterCutRead})
	s.keeper = keeper.New(s.engine, keeper.Options{
		Self: o.Self, Dir: o.Dir, FS: o.FS, Clock: o.Clock, Logger: o.Logger, Network: o.Network,
		Groups: s.Groups, Group: s.Group, Views: s.views, Cuts: s.cuts,
		Limits: o.HistoryLimits, Purged: o.Purged, MaybeRolledBack: o.MaybeRolledBack,
		WatchShare: &s.watchShare, MaxWatchBytes: o.MaxWatchBytes,
	})
	return s
}

func (s *Store) openDatabases(given *Options) error {
	if err := s.engine.OpenDisk(s.health.FS(s.opts.FS), s.spaceChanged); err != nil {
		return err
	}
	s.flusher = s.newFlusher(given)
	s.admission = s.newAdmission()
	return s.engine.OpenDatabases(storage.Callbacks{
		BeforeFlush: s.flusher.BeforeFlush, Flushed: s.flusher.FlushEnded, Damaged: s.inspector.Suspect,
		SlotsWithData: s.slotsWithData, NearStall: s.admission.NearStall,
		HistoryLimits: s.keeper.Limits, HistoryTime: s.keeper.TimeOf, Purged: s.opts.Purged,
	})
}

// newEnv builds what the replicas share, and starts the read workers.
func (s *Store) newEnv(opened time.Duration) *group.Env {
	o := &s.opts
	env := &group.Env{
		Self: o.Self, Nonce: o.Nonce, Clock: o.Clock, Logger: o.Logger, Lines: new(logging.Limiter), Host: host{s},
		Engine: s.engine, Network: o.Network, Views: s.views, Admission: s.admission, Health: s.health,
		Rows: rowcache.New(o.CacheBytes / rowCacheShare), Locks: o.Locks, Ephemeral: ephemeral.NewRegistry(o.Clock.Boot),
		WatchShare: &s.watchShare, WatchReserve: new(atomic.Int64), MaybeRolledBack: o.MaybeRolledBack, Opened: opened,
		OnReady: o.Events.Ready, OnApplied: o.Events.Applied, OnLostWrites: o.Events.LostWrites,
		BeforeApply: o.Hooks.BeforeApply, BatchDespiteReaders: o.Hooks.BatchDespiteReaders, Failpoints: o.Hooks.Failpoints,
	}
	env.WatchReserve.Store(watchReserveBytes)
	env.Roles = &role.Shared{
		Self: o.Self, Engine: s.engine, Clock: o.Clock, Logger: o.Logger, Election: electiontimer.New(o.ElectionTimeout),
		DiskStallTimeout: o.DiskStallTimeout, Cordoned: o.Cordoned, OnLeader: o.Events.Leader, Failpoints: o.Hooks.Failpoints,
	}
	env.Roles.SetLeaderLeases(o.LeaderLeases)
	env.Reads = &reads.Shared{
		Self: o.Self, Engine: s.engine, Clock: o.Clock, Logger: o.Logger, Lines: env.Lines, Network: o.Network,
		Find: func(shard shardmap.ShardID) (*reads.Reader, bool) {
			if g, runs := s.Group(shard); runs {
				return g.Reads(), true
			}
			return nil, false
		},
	}
	env.Reads.Start(o.ReadWorkers)
	env.Writes = &writes.Shared{
		Engine: s.engine, Roles: env.Roles, Clock: o.Clock, Nonce: o.Nonce,
		EntriesInFlight: o.EntriesInFlight, MaxEntryBytes: o.MaxEntryBytes, PreviousValues: o.PreviousValues, Rules4: o.Hooks.Rules4,
	}
	return env
}

// buildServices builds the services that need open databases.
func (s *Store) buildServices() {
	o := &s.opts
	s.sampler = storage.NewSampler(s.sample)
	s.verifier = verify.NewVerifier(s.engine, func(shard shardmap.ShardID) bool {
		_, runs := s.Group(shard)
		return runs
	})
	s.keeper.Connect(o.HistoryPeers)
	s.watchdog = watchdog.New(s.engine, watchdog.Options{
		Groups: s.Groups, Restart: s.restartAfter, Network: o.Network, Election: s.env.Roles.Election, Logger: o.Logger,
	})
	s.scans = scans.New(s.engine, scans.Options{
		Self: o.Self, Clock: o.Clock, Polls: s.env.Reads.Polls(), Views: s.views, Groups: s.Groups, Group: s.Group,
	})
	s.sources = sources.New(s.engine, sources.Options{
		Group: s.Group, MayRun: s.refuseRetiredOrQuarantined, Logger: o.Logger,
		Self: o.Self, Network: o.Network, Groups: s.Groups, ReplicationFactor: o.ReplicationFactor,
		Strained: func() bool { return s.admission.Flow.Budget() != 0 || s.admission.NearStall() },
	})
	s.SetElasticSnapshotRate(o.ElasticSnapshotRate)
}

// slotsWithData returns the slots of the running replicas, except those that await their first
// snapshot.
func (s *Store) slotsWithData() (slots keyindex.Slots) {
	for _, g := range s.Groups() {
		if !g.Blank() {
			slots.Add(g.Record().Arc)
		}
	}
	return slots
}
