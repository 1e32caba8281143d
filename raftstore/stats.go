package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/transport"
)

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
	log := s.engine.Log().Stats()
	wrote, read, roles, remedies := s.env.Writes.Stats(), s.env.Reads.Stats(), s.env.Roles.Stats(), s.watchdog.Stats()
	pins := s.flusher.Stats()
	return Counters{
		EntriesProposed: wrote.Entries,
		WritesProposed:  wrote.Operations,
		LogSyncs:        log.Syncs,
		LogEntries:      log.Entries,
		LogBytes:        log.Bytes,
		ReadRounds:      read.Rounds,
		ReadsConfirmed:  read.Confirmed,
		ReadsLeased:     read.Leased,
		LeaseWaits:      roles.LeaseWaits,
		ReadsByLeader:   read.ByLeader,
		ReadsByFollower: read.ByFollower,
		ReadsByReplica:  read.ByReplica,
		Views:           s.views.Count(),
		IndexRequests:   read.IndexRequests,
		IndexFailures:   read.IndexFailures,
		ElectionsWon:    roles.ElectionsWon,
		Overloaded:      wrote.Overloaded + read.Overloaded + s.views.Refused(),
		TermChanges:     roles.TermChanges,
		GroupRestarts:   s.counters.groupRestarts.Load(),
		StuckTransfers:  remedies.StuckTransfers,
		CommitStalls:    remedies.CommitStalls,
		StuckFollowers:  remedies.StuckFollowers,
		LaggingReplicas: remedies.LaggingReplicas,
		SyncTimes:       log.SyncTimes,
		PinnedBytes:     pins.PinnedBytes,
		PinsBroken:      pins.PinsBroken,
		IndexRebuilds:   s.engine.Index().Rebuilds(),

		OldestPendingSync: s.engine.Log().OldestPendingSync(),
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

// Disk returns what is known now.
func (s *Store) Disk() Disk {
	return Disk{Status: s.health.Status(), SyncTime: s.engine.Log().SyncTime(), DeclinedAppends: s.counters.declined.Load(), Space: s.engine.Space().Status()}
}

// DatabaseEvents are what the two databases have reported since Open. Unlike
// Databases they never wait for the disk.
func (s *Store) DatabaseEvents() (log, state dbevents.Events) {
	return s.events.log.Events(), s.events.state.Events()
}

// Snapshots are the transfers of whole replicas, of this node's network.
func (s *Store) Snapshots() transport.Stats { return s.opts.Network.Stats() }

// Databases returns a sample that is at most a second old, or, if the disk does not let
// Pebble answer within limit, the last one that could be had.
func (s *Store) Databases(limit time.Duration) storage.Databases { return s.sampler.Get(limit) }

func (s *Store) sample(last storage.Databases) storage.Databases {
	d := s.engine.Metrics()
	d.IndexBytes, _ = s.engine.State().EstimateDiskUsage(keyindex.Bounds())
	s.admission.Observe(d.State)
	s.engine.UpdateBudget(d, s.admission.Flow.Budget() != 0)
	compacted := s.compactions.ended.Swap(false)
	if compacted {
		last.Sizes = nil
	}
	d.Sizes = s.measureSizes(last.Sizes)
	s.engine.State().SeparateShards(d.Sizes.Largest())
	s.limitPinnedMemTables(d.State.MemTable.ZombieSize)
	return d
}

// measureSizes estimates the sizes that are missing or outdated in last.
func (s *Store) measureSizes(last storage.Sizes) storage.Sizes {
	sizes := make(storage.Sizes, len(last))
	for _, g := range s.Groups() {
		s.engine.MeasureSize(sizes, last, g.Record(), g.Blank())
	}
	return sizes
}

// SnapshotViews is how many views the node keeps for transfers, whether they run or not.
func (s *Store) SnapshotViews() int { return s.engine.Sending().Len() }

// StagedBytes is how much the node has received of snapshots that are not installed yet.
func (s *Store) StagedBytes() uint64 { return s.engine.Staging().Stats().Bytes }
