package group

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/group/logging"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Options say which replica to open. Record, Replica and Snapshots are required.
type Options struct {
	Record  shardmap.Record
	Replica shardmap.ReplicaID
	// Snapshots returns the store through which the replica's Raft sends and installs snapshots.
	Snapshots func(*Group) *snapshot.Store

	// Changes and Reached are the recent changes and the shard time, if they are known from a split or
	// from the last stop.
	Changes *changes.Buffer
	Reached *applied.TimeFloor
	// LastSplit is the index of a split that is known to be committed. The log is applied up to it
	// before Raft starts.
	LastSplit uint64

	// Restarts and LastRestart are shown in the Status.
	Restarts    uint64
	LastRestart string
}

// Open starts a replica on what is on disk, which must have passed [storage.Engine.RecoverReplica] or
// have just been created.
func Open(env *Env, o Options) (_ *Group, err error) {
	rec := o.Record
	machine, found, err := state.Load(statedb.Read(env.Engine.State()), rec.Arc.From)
	if err != nil || !found {
		return nil, fmt.Errorf("shard %d: load state (found %t): %w", rec.Shard, found, err)
	}
	g, log := assemble(env, &o, machine)
	g.applied.Rows().Reset(g.appliedIndex())
	g.Locks().Replace(machine, g.publish)
	g.ephemeral = env.Ephemeral.NewTable(ephemeralShard{g})
	g.loadEphemeral()
	defer func() {
		if err != nil {
			g.Locks().Close()
			g.ephemeral.Close()
		}
	}()
	if err := g.noteBegun(rec.Arc.From); err != nil {
		return nil, err
	}
	if err := g.applySplits(o.LastSplit); err != nil {
		return nil, fmt.Errorf("shard %d: replay splits: %w", rec.Shard, err)
	}
	g.noteOpenedTerm()
	if err := g.start(log, o.Snapshots(g)); err != nil {
		return nil, err
	}
	return g, nil
}

// assemble builds the parts of a replica and the log for its Raft. It starts nothing.
func assemble(env *Env, o *Options, machine *state.Machine) (*Group, *raftLog) {
	g := &Group{
		shard: o.Record.Shard, replica: o.Replica, env: env, engine: env.Engine, log: env.Engine.Log().Group(uint64(o.Record.Shard)),
		machine: machine, machineTurn: make(chan struct{}, 1), restarts: o.Restarts, lastRestart: o.LastRestart,
		observations: make(chan raft.Observation, 8),
		unsettled:    make(chan struct{}, 1),
		elected:      make(chan struct{}, 1),
		releasing:    make(chan struct{}, 1),
		closing:      make(chan struct{}),
	}
	known := o.Changes
	if known == nil {
		known = changes.New(env.WatchShare, machine.LastVersion())
		known.Slots = machine.Record().Arc
	}
	g.changes.Store(known)
	g.admission = env.Admission.NewReplica(g.shard, g.log)
	g.health = env.Health.NewReplica(diskhealth.ReplicaEnv{
		Shard: g.shard, Progress: g.progress, StepDown: g.resign,
		SetSendMode: func(mode transport.SendMode) { g.role.Transport().SetSendMode(mode) },
	})
	g.guard = &logGuard{group: g}
	log := &raftLog{Group: g.log, guard: g.guard, nonce: env.Nonce}
	g.batches = applybatch.New(applybatch.Env{
		Log: g.log, Released: log.released, Now: env.Clock.Mono, Closing: g.closing, PauseAgain: env.BatchDespiteReaders,
	})

	g.applied = applied.New(applied.Options{
		Shard: g.shard, ID: g.replica, Engine: g.engine, Clock: env.Clock, Closing: g.closing,
		Rows: env.Rows.NewShard(), Locks: env.Locks.NewTable(func() bool { return g.role.Serves() }),
	}, o.Reached)
	g.role = role.New(env.Roles, g.applied, g.log, g.health)
	g.cleanup = g.newCleanup()
	g.reads = reads.New(env.Reads, reads.Parts{
		Applied: g.applied, Role: g.role, Account: &g.admission.Reads, Batches: g.batches, Cleanup: g.cleanup, Served: &g.served,
		ScanTime: func() uint64 { return g.writes.ScanTime() },
	})
	g.writes = writes.New(env.Writes, writes.Parts{
		Applied: g.applied, Role: g.role, Reads: g.reads, Log: g.log, Admission: g.admission, Served: &g.served, Written: &g.written,
	})
	log.batches, log.proposals, log.synced = g.batches, g.writes.Proposals(), g.writes.Proposals().NoteSynced
	return g, log
}

// start connects the replica to its peers, and starts Raft and the replica's own goroutines.
func (g *Group) start(log *raftLog, snapshots *snapshot.Store) error {
	trans, err := g.env.Network.GuardedGroup(uint64(g.shard), g.replica, log.guard)
	if err != nil {
		return fmt.Errorf("shard %d: register with the transport: %w", g.shard, err)
	}
	g.role.SetTransport(trans)
	log.trans = trans
	trans.SetLog(g.log)
	trans.SetRetainFrom(g.engine.Log().Info(uint64(g.shard)).Boundary + 1) // until a leader says what is needed
	r, err := g.env.startRaft(func() (*raft.Raft, error) {
		return raft.NewRaft(g.env.raftConfig(g), (*fsm)(g), log, g.log, snapshots, trans)
	})
	if err != nil {
		return errors.Join(fmt.Errorf("shard %d: start raft: %w", g.shard, err), trans.Close())
	}
	g.role.SetRaft(r)
	log.raft.Store(r)
	trans.SetCommitIndex(r.CommitIndex)
	trans.SetConfiguration(r.GetConfiguration)
	trans.SetCandidacy(g.role)
	r.RegisterObserver(raft.NewObserver(g.observations, false, wantedObservation))
	g.workers.Go(g.watch)
	g.workers.Go(g.runProposer)
	return nil
}

// startRaft starts raft, or returns once the log database has failed: that gives raft, which
// reads its log, no answer until it is closed, which ends the goroutines here.
func (env *Env) startRaft(start func() (*raft.Raft, error)) (*raft.Raft, error) {
	type outcome struct {
		raft *raft.Raft
		err  error
	}
	started := make(chan outcome, 1)
	go func() {
		defer close(started)
		r, err := start()
		started <- outcome{r, err}
	}()
	select {
	case o := <-started:
		return o.raft, o.err
	case <-env.Engine.Log().Failed():
		go func() {
			if o := <-started; o.raft != nil {
				o.raft.Shutdown()
			}
		}()
		return nil, kverr.New(kverr.Internal, "the log database has failed")
	}
}

func (env *Env) raftConfig(g *Group) *raft.Config {
	c := raft.DefaultConfig()
	c.ProtocolVersion = raft.ProtocolVersionMax
	c.LocalID = g.role.ServerID()
	timeout := env.Roles.Election.Timeout()
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = max(timeout, env.Roles.ElectionTime()) // see AdjustElectionTimeout
	c.LeaderLeaseTimeout = timeout                             // S1: see doc.go
	c.CommitTimeout = min(100*time.Millisecond, timeout/4)
	c.MaxAppendEntries = 64
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart = true
	c.SnapshotThreshold = 1<<63 - 1 // raft itself never takes one
	c.SnapshotInterval = 365 * 24 * time.Hour
	c.TrailingLogs = 64 // L5
	c.NoLegacyTelemetry = true
	c.Logger = logging.ForRaft(env.Logger, g.shard, g.closing, env.Lines)
	return c
}

func (g *Group) newCleanup() *cleanup.Replica {
	return cleanup.New(cleanup.Env{
		ID: g.shard, DB: g.engine.State(), Locks: g.Locks(), Propose: g.Propose, Stop: g.engine.Stopping(),
		Deadlines: g.engine.State().Background(),
		Shard: func() cleanup.Shard {
			applied := g.applied.Current()
			return cleanup.Shard{
				Serving: g.role.Serves() && !applied.Lineage.Frozen() && !g.engine.IsStopping(),
				Slots:   applied.Record.Arc, Index: applied.Index, Time: g.role.ShardNow(),
				Standby: applied.SiteMode == state.Standby,
				Urgent:  g.admission.ShortOfSpace() || g.engine.Compacting(),
			}
		},
		ReadFailed: func(message string, err error) {
			g.engine.ReadFailed(err)
			g.env.Logger.Warn(message, "shard", g.shard, "err", err)
		},
	})
}

// ephemeralShard is a Group as its table of ephemeral keys sees it.
type ephemeralShard struct{ *Group }

// ServingTerm implements ephemeral.Shard.
func (g ephemeralShard) ServingTerm() uint64 {
	if t := g.role.Leadership(); t != nil && t.Ready() {
		return t.Term
	}
	return 0
}

// SnapshotPosition is what raft takes for the replica's snapshot: what is durable or, of one that was just split off, what
// comes back after a crash.
func (g *Group) SnapshotPosition(from shardmap.Slot) (state.AppliedState, bool, error) {
	applied, found, err := g.engine.DurableApplied(g.shard, from)
	if err == nil && !found && g.begun != nil {
		return *g.begun, true, nil
	}
	return applied, found, err
}

// noteBegun notes the state that a replica begins with, if that is not durable.
func (g *Group) noteBegun(from shardmap.Slot) error {
	_, found, err := g.engine.DurableApplied(g.shard, from)
	if err != nil || found {
		return err
	}
	begun, found, err := state.LoadApplied(statedb.Read(g.engine.State()), from)
	if err == nil && !found {
		err = kverr.New(kverr.Internal, "shard %d: the applied position is missing", g.shard)
	}
	g.begun = &begun
	return err
}
