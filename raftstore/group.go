package raftstore

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/diskhealth"
	"github.com/ringfort/ringfort/raftstore/electiontimer"
	"github.com/ringfort/ringfort/raftstore/ephemeral"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/locks"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Group is the local replica of one shard. Safe for concurrent use.
type Group struct {
	shard   shardmap.ShardID
	replica shardmap.ReplicaID
	self    raft.ServerID
	store   *Store
	raft    *raft.Raft
	trans   *transport.Group
	log     *logstore.Group

	machine   *state.Machine               // the apply loop's alone
	applied   atomic.Pointer[appliedState] // as the apply loop has published it
	timeFloor atomic.Pointer[timeFloor]
	batches   *applybatch.Collector

	changes   atomic.Pointer[changes.Buffer] // the newest, for those who watch; another one after a split
	discarded atomic.Uint64                  // the time of the last state.Discard that this process has applied

	discardTerm atomic.Uint64             // the term of that entry
	openedTerm  uint64                    // of the last log entry at the start; only with Options.MaybeRolledBack
	leaderTime  atomic.Pointer[timeFloor] // as a leader has last reported it; see historyTime
	purgedUpTo  atomic.Uint64             // the durable state is known to have reached this version

	queue     *writeQueue
	proposals *proposalTable
	reads     *readBacklog
	readIndex atomic.Pointer[readIndex] // the newest found

	observations chan raft.Observation
	unsettled    chan struct{} // capacity 1: see settle
	toldMembers  atomic.Uint64 // index of the configuration that the transport knows
	elected      chan struct{} // capacity 1: a leadership began
	holds        chan *hold
	releasing    chan struct{} // capacity 1: held from the release of leases until a split or freeze is proposed
	leadership   atomic.Pointer[leadership]
	leader       atomic.Pointer[shardmap.LeaderHint] // last reported
	followed     atomic.Pointer[shardmap.NodeID]     // who led last
	leaderless   atomic.Int64                        // clock.Mono at which the leader was lost, +1; 0 while there is one
	transferring atomic.Bool
	changing     atomic.Bool // a change of members is under way, or waits for a learner
	changeAsked  atomic.Bool // raft has been asked for it
	applying     atomic.Bool // entries are being applied
	// excisions counts what takes keys out of the state database at once, and is odd
	// while that is under way. An iterator is good if it was even before it was opened and
	// the same after that; a snapshot loses the keys even later.
	excisions atomic.Uint64
	// unpublished is set before the shard changes in the state database, and cleared once applied
	// shows the change.
	unpublished atomic.Bool
	served      servedKeys
	rows        *rowcache.Shard
	locks       *locks.Table
	ephemeral   *ephemeral.Table
	cleanup     *cleanup.Replica
	admission   *admission.Replica
	health      *diskhealth.Replica

	lateVotes lateVotes
	timers    electiontimer.Timers // as last applied

	lastFault atomic.Int64 // see reportFaults; in ns since 1970

	begun *state.AppliedState // what it began with, if that was not durable; see splitOff

	closing chan struct{}
	workers sync.WaitGroup
}

// appliedState is what can be known of the applied state without asking Pebble.
type appliedState struct {
	index     uint64 // of the last entry applied
	version   uint64 // the shard's last version
	shardTime uint64
	record    shardmap.Record
	lineage   state.Lineage
	requests  state.RequestStats
	// configuration is the index of the latest one, as raft wants it for the next change.
	configuration uint64
	leasePrefixes []string
	leaderLeases  bool
}

// open starts the group on what is on disk. Its record, boundary and stable
// store must have passed the boot checks.
func (s *Store) open(rec shardmap.Record, replica shardmap.ReplicaID) (*Group, error) {
	return s.openWith(rec, replica, nil, nil)
}

// openWith is open for a replica that a split has made: its newest changes, unless nil, and
// the shard time that was reached are known.
func (s *Store) openWith(rec shardmap.Record, replica shardmap.ReplicaID, known *changes.Buffer, reached *timeFloor) (_ *Group, err error) {
	machine, found, err := state.Load(statedb.Read(s.state), rec.Arc.From)
	if err != nil || !found {
		return nil, fmt.Errorf("shard %d: load state (found %t): %w", rec.Shard, found, err)
	}
	g := &Group{
		shard:        rec.Shard,
		replica:      replica,
		self:         transport.ServerID(s.opts.Self, replica),
		store:        s,
		log:          s.log.Group(uint64(rec.Shard)),
		machine:      machine,
		observations: make(chan raft.Observation, 8),
		unsettled:    make(chan struct{}, 1),
		elected:      make(chan struct{}, 1),
		holds:        make(chan *hold),
		releasing:    make(chan struct{}, 1),
		closing:      make(chan struct{}),
	}
	if known == nil {
		known = changes.New(&s.watchShare, machine.LastVersion())
		known.Slots = machine.Record().Arc
	}
	g.changes.Store(known)
	g.timeFloor.Store(reached)
	g.admission = s.admission.NewReplica(g.shard, g.log)
	g.queue, g.reads = newWriteQueue(&g.admission.Writes), newReadBacklog(&g.admission.Reads)
	g.proposals = newProposalTable(g.releaseProposal)
	g.health = s.health.NewReplica(diskhealth.ReplicaEnv{
		Shard: g.shard, Progress: g.progress, StepDown: g.resign,
		SetSendMode: func(mode transport.SendMode) { g.trans.SetSendMode(mode) },
	})
	g.leaderless.Store(int64(s.opts.Clock.Mono()) + 1)
	g.rows = s.rows.NewShard()
	g.rows.Reset(g.appliedIndex())
	g.locks = s.opts.Locks.NewTable(g.serves)
	g.locks.Replace(machine, g.publish)
	g.ephemeral = s.Ephemeral().NewTable(ephemeralShard{g})
	g.loadEphemeral()
	g.cleanup = g.newCleanup()
	defer func() {
		if err != nil {
			g.locks.Close()
			g.ephemeral.Close()
		}
	}()
	if err := g.noteBegun(rec.Arc.From); err != nil {
		return nil, err
	}
	if err := g.applySplits(); err != nil {
		return nil, fmt.Errorf("shard %d: replay splits: %w", rec.Shard, err)
	}
	g.noteOpenedTerm()
	guard := &logGuard{group: g}
	if g.trans, err = s.opts.Network.GuardedGroup(uint64(rec.Shard), replica, guard); err != nil {
		return nil, fmt.Errorf("shard %d: register with the transport: %w", rec.Shard, err)
	}
	g.trans.SetLog(g.log)
	g.trans.SetRetainFrom(s.log.Info(uint64(rec.Shard)).Boundary + 1) // until a leader says what is needed
	log := &raftLog{Group: g.log, trans: g.trans, guard: guard, nonce: s.opts.Nonce, proposals: g.proposals, synced: g.proposals.noteSynced}
	g.batches = applybatch.New(applybatch.Env{
		Log: g.log, Released: log.released, Now: s.opts.Clock.Mono, Closing: g.closing, PauseAgain: s.opts.BatchDespiteReaders,
	})
	log.batches = g.batches
	g.raft, err = s.startRaft(func() (*raft.Raft, error) {
		return raft.NewRaft(s.raftConfig(g), (*fsm)(g), log, g.log, s.snapshots(g, rec.Arc.From), g.trans)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("shard %d: start raft: %w", rec.Shard, err), g.trans.Close())
	}
	log.raft.Store(g.raft)
	g.trans.SetCommitIndex(g.raft.CommitIndex)
	g.trans.SetConfiguration(g.raft.GetConfiguration)
	g.raft.RegisterObserver(raft.NewObserver(g.observations, false, wantedObservation))
	g.workers.Go(g.watch)
	g.workers.Go(g.runProposer)
	return g, nil
}

// startRaft starts raft, or returns once the log database has failed: that gives raft, which
// reads its log, no answer until it is closed, which ends the goroutines here.
func (s *Store) startRaft(start func() (*raft.Raft, error)) (*raft.Raft, error) {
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
	case <-s.log.Failed():
		go func() {
			if o := <-started; o.raft != nil {
				o.raft.Shutdown()
			}
		}()
		return nil, kverr.New(kverr.Internal, "the log database has failed")
	}
}

func (s *Store) raftConfig(g *Group) *raft.Config {
	c := raft.DefaultConfig()
	c.ProtocolVersion = raft.ProtocolVersionMax
	c.LocalID = g.self
	timeout := s.election.Timeout()
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = max(timeout, s.electionTime()) // see adjustElectionTimeout
	c.LeaderLeaseTimeout = timeout                     // S1: see doc.go
	c.CommitTimeout = min(100*time.Millisecond, timeout/4)
	c.MaxAppendEntries = 64
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart = true
	c.SnapshotThreshold = 1<<63 - 1 // raft itself never takes one
	c.SnapshotInterval = 365 * 24 * time.Hour
	c.TrailingLogs = 64 // L5
	c.NoLegacyTelemetry = true
	c.Logger = raftLogger(s.opts.Logger, g.shard, g.closing, &s.raftLines)
	return c
}

// stop ends the group: no new work, transport first so that nothing is in the
// air, then raft, then everybody who still waits is told.
func (g *Group) stop() error {
	return g.stopWith(kverr.New(kverr.Closed, "shard %d: the node is stopping", g.shard))
}

// stopWith is stop with another answer to those who wait.
func (g *Group) stopWith(why error) error {
	close(g.closing)
	g.changes.Load().End(why)
	g.endLeadership(nil)
	g.queue.close(why)
	err := g.trans.Close()
	if e := g.raft.Shutdown().Error(); e != nil {
		err = errors.Join(err, e)
	}
	g.workers.Wait()
	g.changes.Load().End(why) // a split may have been applied in the meantime
	g.queue.close(why)
	g.proposals.abandon()
	g.reads.close(why)
	g.locks.Close()
	g.ephemeral.Close()
	g.store.views.endOf(g, why)
	return err
}

func (g *Group) isClosing() bool {
	select {
	case <-g.closing:
		return true
	default:
		return false
	}
}

// Shard is the shard this group replicates.
func (g *Group) Shard() shardmap.ShardID { return g.shard }

// Replica is the id of the local replica.
func (g *Group) Replica() shardmap.ReplicaID { return g.replica }

// Record is the shard's record as last applied here.
func (g *Group) Record() shardmap.Record { return g.applied.Load().record }

// Blank reports whether the replica still waits for its first snapshot.
func (g *Group) Blank() bool { return g.applied.Load().index < initialIndex }

// servesNobody is why a replica answers no reads of any level: it waits for its first
// snapshot, or its shard has removed it. Nil for all others.
func (g *Group) servesNobody() error {
	now := g.applied.Load()
	if _, member := now.record.On(g.store.opts.Self); member && now.index >= initialIndex {
		return nil
	}
	return g.unavailable()
}

// Leader is the leader as this replica sees it, or false while it knows none.
func (g *Group) Leader() (shardmap.LeaderHint, bool) {
	h := g.leader.Load()
	if h == nil || h.Node == "" || h.Node == g.store.opts.Self && g.health.Muted() {
		return shardmap.LeaderHint{}, false
	}
	return *h, true
}

// Leads reports whether this replica leads, whether or not it serves yet.
func (g *Group) Leads() bool { return g.raft.State() == raft.Leader }

// Status describes the local replica now.
func (g *Group) Status() Status {
	v := g.applied.Load()
	st := Status{
		Shard: g.shard, Replica: g.replica, State: stateName(g.raft.State()),
		Term: g.raft.CurrentTerm(), LastIndex: g.raft.LastIndex(), Commit: g.raft.CommitIndex(),
		Applied: v.index, Version: v.version, NoQuorumFor: g.noQuorumFor(),
		LogBytes: g.log.Bytes(), Requests: v.requests,
	}
	st.FirstIndex, _ = g.log.FirstIndex() // from memory: it does not fail
	st.QueuedWrites, st.QueuedBytes = g.admission.Writes.Size()
	st.QueuedReads, _ = g.admission.Reads.Size()
	st.WatchBytes, st.WatchFloor, _ = g.changes.Load().Size()
	if h, ok := g.Leader(); ok {
		st.Leader = h.Node
	}
	st.Ready = g.serves()
	st.CaughtUp, st.Receiving = g.caughtUp(), g.trans.Receiving()
	st.Indexed = g.store.index.Covers(g.Record().Arc)
	st.Restarts, st.LastRestart = g.store.history.of(g.shard)
	st.Problem = g.problem()
	st.Served = g.served.count.Load()
	return st
}

// problem says in words what keeps a replica that runs from doing its part.
func (g *Group) problem() string {
	switch stall := g.health.Problem(); {
	case stall != "":
		return stall
	case g.frozen() != nil:
		return "not serving requests: the shard is being merged into its neighbour"
	case g.admission.Quorum().Has(admission.QuorumFull) && g.shard != shardmap.SystemShard:
		return "rejecting writes: a majority of the shard's replicas are out of disk space"
	case time.Since(time.Unix(0, g.lastFault.Load())) < faultShownFor:
		return "a command on a collection has failed internally; see the node's log, and run kvctl cluster verify" // see health.Replica.Impaired
	case g.serves() && g.ephemeral.Full():
		return "rejecting new ephemeral keys: " + state.EphemeralFull.String() // package health recognizes this beginning
	}
	return ""
}

func stateName(s raft.RaftState) string {
	switch s {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Follower:
		return "follower"
	}
	return "shutdown"
}

// noQuorumFor is how long this replica has known no leader.
func (g *Group) noQuorumFor() time.Duration {
	since := g.leaderless.Load()
	if since == 0 {
		return 0
	}
	return max(g.store.opts.Clock.Mono()-time.Duration(since-1), time.Microsecond)
}

// unavailable is the answer while this replica cannot serve: NotLeader when
// somebody else is known to lead, otherwise how long nobody has.
func (g *Group) unavailable() error {
	if h, ok := g.Leader(); ok && h.Node != g.store.opts.Self {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(g.shard), Node: string(h.Node),
			Message: fmt.Sprintf("shard %d: the leader is node %s", g.shard, h.Node.Short())}
	}
	if g.health.Muted() {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(g.shard),
			Message: fmt.Sprintf("shard %d: the disk of node %s is stalled; another node must become leader", g.shard, g.store.opts.Self.Short())}
	}
	if _, member := g.Record().On(g.store.opts.Self); !member {
		return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(g.shard),
			Message: fmt.Sprintf("shard %d: its replica on node %s has been removed", g.shard, g.store.opts.Self.Short())}
	}
	gone := g.noQuorumFor()
	if gone == 0 && g.transferring.Load() {
		return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(g.shard),
			Message: fmt.Sprintf("shard %d: a leadership transfer is in progress", g.shard)}
	}
	if gone == 0 { // leading, and not ready yet
		return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(g.shard),
			Message: fmt.Sprintf("shard %d: the new leader is not ready yet", g.shard)}
	}
	wall := time.UnixMicro(int64(g.store.opts.Clock.WallMicros())).Add(-gone).UTC()
	return &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(g.shard),
		Message: fmt.Sprintf("shard %d: no quorum since %s (%s ago)",
			g.shard, wall.Format("15:04:05.000Z07:00"), gone.Round(time.Millisecond))}
}

// ScanLocal walks the data of the local replica's applied state in key order,
// from one view. It is for the system shard, whose replicas all may read it.
func (g *Group) ScanLocal(fn func(key, value []byte, version uint64) error) error {
	if !g.store.lateReads.TryRLock() {
		return errStoreStopped
	}
	defer g.store.lateReads.RUnlock()
	from, to := state.SlotDataSpan(g.Record().Arc.From)
	return statedb.Read(g.store.state).Scan(from, to, func(k, v []byte) error {
		_, key, ok := state.ParseDataKey(k)
		if !ok {
			return kverr.New(kverr.Internal, "shard %d: malformed key in its data span", g.shard)
		}
		val, err := state.DecodeValue(v)
		if err != nil {
			return err
		}
		return fn(key, val.Data, val.Version)
	})
}

// Hash is the hash of the replica's state and the index it is at. It is Unavailable while a
// snapshot is installed, which takes the keys away from under the reader.
func (g *Group) Hash() (index, hash uint64, err error) {
	excisions := g.excisions.Load()
	snap := g.store.state.NewSnapshot()
	defer snap.Close()
	r := statedb.Read(snap)
	arc := g.Record().Arc
	applied, ok, err := state.LoadApplied(r, arc.From)
	if err == nil && ok {
		hash, err = state.Hash(r, arc)
	}
	if excisions%2 == 1 || g.excisions.Load() != excisions {
		return 0, 0, kverr.New(kverr.Unavailable, "shard %d: a snapshot was installed during the operation", g.shard)
	}
	if err != nil || !ok {
		return 0, 0, fmt.Errorf("shard %d: hash its state (found %t): %w", g.shard, ok, err)
	}
	return applied.Index, hash, nil
}

// durableApplied reads what a crash would leave of a shard. Another one may have had its first slot
// before.
func (s *Store) durableApplied(shard shardmap.ShardID, from shardmap.Slot) (state.AppliedState, bool, error) {
	if !s.lateReads.TryRLock() {
		return state.AppliedState{}, false, errStoreStopped
	}
	defer s.lateReads.RUnlock()
	rec, found, err := state.ReadRecord(s.state.Durable(), from)
	if err != nil || !found || rec.Shard != shard {
		return state.AppliedState{}, false, err
	}
	return state.LoadApplied(s.state.Durable(), from)
}
