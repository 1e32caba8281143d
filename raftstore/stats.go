package raftstore

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskhealth"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Status is a group as its local replica sees it.
type Status struct {
	Shard     shardmap.ShardID
	Replica   shardmap.ReplicaID
	State     string // "leader", "follower", "candidate", "shutdown"
	Term      uint64
	LastIndex uint64
	Commit    uint64
	Applied   uint64
	Version   uint64          // the shard's last version, as applied here
	Leader    shardmap.NodeID // empty when unknown
	Ready     bool            // leads, and its own term's first entry is applied
	// CaughtUp: it serves as the leader, or is at most a few seconds behind the leader.
	CaughtUp bool
	// Receiving: a snapshot is being received or installed.
	Receiving bool
	// Indexed: the key index covers all of the replica's slots. Never true of the system shard.
	Indexed bool
	// Restarts is how often the replica was restarted in place since the process
	// started, LastRestart why it was the last time.
	Restarts    uint64
	LastRestart string
	// FirstIndex is the oldest index whose term the log still knows.
	FirstIndex uint64
	// LogBytes is the size of the log, negative while it is not known.
	LogBytes int64
	// QueuedWrites and QueuedBytes wait for the proposer or are in flight.
	QueuedWrites, QueuedBytes int
	// QueuedReads is the keys of reads that wait.
	QueuedReads int
	// WatchBytes is what is remembered for those who watch, of the changes after
	// WatchFloor.
	WatchBytes int64
	WatchFloor uint64
	// Requests is the size of the request table as of Applied.
	Requests state.RequestStats
	// NoQuorumFor is how long the group has had no leader with a quorum, as far
	// as this replica can tell; 0 while it has one.
	NoQuorumFor time.Duration
	// Problem is what is wrong with the replica, in words; empty when nothing is.
	Problem string
	// Served is the keys written here as the leader, and those read, since the replica started.
	Served uint64
}

// Counters are running totals of one store.
type Counters struct {
	EntriesProposed uint64 // by leaders here
	WritesProposed  uint64 // operations inside them
	LogSyncs        uint64
	LogEntries      uint64 // entries those syncs made durable, all roles
	LogBytes        uint64
	ReadRounds      uint64 // ReadIndex rounds
	ReadsConfirmed  uint64 // reads they released
	ReadsLeased     uint64 // keys read under a leader lease
	LeaseWaits      uint64 // leaderships that began by waiting for a leader lease
	// ReadsBy* are the keys read, by how it was known that they are new enough.
	ReadsByLeader, ReadsByFollower, ReadsByReplica uint64
	Views                                          int // open now
	// IndexRequests are the messages by which leaders on other nodes were asked for
	// indexes, IndexFailures those without an answer.
	IndexRequests, IndexFailures uint64
	ElectionsWon                 uint64
	TermChanges                  uint64 // seen by replicas here, of any role
	GroupRestarts                uint64 // replicas restarted in place, whatever for
	// What the watchdogs acted on (see watchdog).
	StuckTransfers  uint64
	CommitStalls    uint64
	StuckFollowers  uint64
	LaggingReplicas uint64
	// SyncTimes are those of the log's syncs, probes of an idle disk included.
	SyncTimes histogram.Snapshot
	// OldestPendingSync is how long the oldest write has waited for the log's disk.
	OldestPendingSync time.Duration
	Overloaded        uint64 // writes and reads refused for a full queue
	// PinnedBytes is the log that is retained beyond the size limits for members that are down, lag
	// or receive a snapshot. PinsBroken is how often a lack of disk space truncated it.
	PinnedBytes int64
	PinsBroken  uint64
	// IndexRebuilds is how often the key index was found damaged.
	IndexRebuilds uint64
}

// Counters returns running totals since Open.
func (s *Store) Counters() Counters {
	log := s.log.Stats()
	return Counters{
		EntriesProposed: s.counters.entriesProposed.Load(),
		WritesProposed:  s.counters.writesProposed.Load(),
		LogSyncs:        log.Syncs,
		LogEntries:      log.Entries,
		LogBytes:        log.Bytes,
		ReadRounds:      s.rounds.Begun(),
		ReadsConfirmed:  s.counters.readsConfirmed.Load(),
		ReadsLeased:     s.counters.readsLeased.Load(),
		LeaseWaits:      s.counters.leaseWaits.Load(),
		ReadsByLeader:   s.counters.reads[replica.ByLeader].Load(),
		ReadsByFollower: s.counters.reads[replica.ByFollower].Load(),
		ReadsByReplica:  s.counters.reads[replica.ByReplica].Load(),
		Views:           s.views.count(),
		IndexRequests:   s.counters.indexRequests.Load(),
		IndexFailures:   s.counters.indexFailures.Load(),
		ElectionsWon:    s.counters.electionsWon.Load(),
		Overloaded:      s.counters.overloaded.Load(),
		TermChanges:     s.counters.termChanges.Load(),
		GroupRestarts:   s.counters.groupRestarts.Load(),
		StuckTransfers:  s.counters.stuckTransfers.Load(),
		CommitStalls:    s.counters.commitStalls.Load(),
		StuckFollowers:  s.counters.stuckFollowers.Load(),
		LaggingReplicas: s.counters.laggingReplicas.Load(),
		SyncTimes:       log.SyncTimes,
		PinnedBytes:     s.pins.held(),
		PinsBroken:      s.pins.broken.Load(),
		IndexRebuilds:   s.index.Rebuilds(),

		OldestPendingSync: s.log.OldestPendingSync(),
	}
}

// Backpressure returns what is held and refused now.
func (s *Store) Backpressure() admission.Backpressure { return s.admission.Backpressure() }

// Disk is what a store knows of its disk. It is read from memory.
type Disk struct {
	diskhealth.Status
	SyncTime        time.Duration // of the log, at present
	DeclinedAppends uint64        // appends of peers declined for want of space, or near a write stall
	Space           diskspace.Status
}

// Level is the cluster's as the store has it on disk: builds that do not know it refuse
// to open it.
func (s *Store) Level() int { return s.log.Level() }

// RaiseLevel notes durably that the cluster has a level.
func (s *Store) RaiseLevel(level int) error {
	defer s.enableIndex()
	return s.log.RaiseLevel(level)
}

// Disk returns what is known now.
func (s *Store) Disk() Disk {
	return Disk{Status: s.health.Status(), SyncTime: s.log.SyncTime(), DeclinedAppends: s.counters.declined.Load(), Space: s.space.Status()}
}

// DatabaseEvents are what the two databases have reported since Open. Unlike
// Databases they never wait for the disk.
func (s *Store) DatabaseEvents() (log, state dbevents.Events) {
	return s.events.log.Events(), s.events.state.Events()
}

// Snapshots are the transfers of whole replicas, of this node's network.
func (s *Store) Snapshots() transport.Stats { return s.opts.Network.Stats() }

// Databases is what Pebble says about a node's two databases, as of one moment.
// Metrics are shared and read-only.
type Databases struct {
	At    time.Time
	Log   *pebble.Metrics // nil once the log database is closed
	State *pebble.Metrics
	// IndexBytes is the part of StateBytes that the key index takes.
	IndexBytes uint64
	Sizes      Sizes
}

// LogBytes is what the logs of all shards take on disk.
func (d Databases) LogBytes() uint64 { return DiskBytes(d.Log) }

// StateBytes is what the data of all shards takes on disk.
func (d Databases) StateBytes() uint64 { return DiskBytes(d.State) }

// DiskBytes is what all files of a database take; 0 for nil.
func DiskBytes(m *pebble.Metrics) uint64 {
	if m == nil {
		return 0
	}
	return m.DiskSpaceUsage()
}

// sampleAge is how old a sample may be to be taken for the present.
const sampleAge = time.Second

// Databases returns a sample that is at most a second old, or, if the disk does not let
// Pebble answer within limit, the last one that could be had.
func (s *Store) Databases(limit time.Duration) Databases { return s.sampler.get(limit) }

func (s *Store) sample(last Databases) Databases {
	d := Databases{At: time.Now(), State: s.state.Metrics()}
	d.Log, _ = s.log.Metrics()
	d.IndexBytes, _ = s.state.EstimateDiskUsage(keyindex.Bounds())
	s.admission.Observe(d.State, s.log.NearStall(d.Log))
	s.setThrottle(d)
	compacted := s.compactions.ended.Swap(false)
	if compacted {
		last.Sizes = nil
	}
	d.Sizes = s.measureSizes(last.Sizes)
	return d
}

// sampler reads Pebble's metrics on a goroutine of its own. Pebble collects them
// under locks that it holds while it writes its manifest, so with a hung disk the
// reader hangs too; those who look into such a node must not.
type sampler struct {
	read func(last Databases) Databases
	wake chan struct{} // capacity 1: a fresh sample is wanted
	stop chan struct{}
	loop sync.WaitGroup

	polls, polledBytes uint64 // only poll uses them

	mu struct {
		sync.Mutex
		last Databases
		next chan struct{} // closed when last is replaced
	}
}

// newSampler takes the first sample before it returns.
func newSampler(read func(last Databases) Databases) *sampler {
	p := &sampler{read: read, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	p.mu.last, p.mu.next = read(Databases{}), make(chan struct{})
	p.loop.Go(p.run)
	return p
}

func (p *sampler) run() {
	for {
		select {
		case <-p.wake:
			fresh := p.read(p.mu.last) // only this goroutine writes it
			p.mu.Lock()
			p.mu.last = fresh
			close(p.mu.next)
			p.mu.next = make(chan struct{})
			p.mu.Unlock()
		case <-p.stop:
			return
		}
	}
}

func (p *sampler) get(limit time.Duration) Databases {
	p.mu.Lock()
	last, next := p.mu.last, p.mu.next
	p.mu.Unlock()
	if time.Since(last.At) <= sampleAge {
		return last
	}
	signal(p.wake)
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case <-next:
	case <-late.C:
	case <-p.stop:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.last
}

// idlePollEvery is after how many polls a sample is taken although nothing was applied: about each second.
const idlePollEvery = 10

// poll asks for a sample more often the more is applied, so that no write stall comes between two.
func (p *sampler) poll(appliedBytes, memTableBytes uint64, nearStall bool) {
	p.polls++
	if nearStall || appliedBytes-p.polledBytes >= memTableBytes/8 || p.polls%idlePollEvery == 0 {
		p.polledBytes = appliedBytes
		p.refresh()
	}
}

// refresh has a sample taken, and does not wait for it.
func (p *sampler) refresh() { signal(p.wake) }

func (p *sampler) close() {
	close(p.stop)
	p.loop.Wait()
}
