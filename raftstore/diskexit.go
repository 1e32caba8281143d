package raftstore

import (
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/diskhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides whether a stall ends the process (rules D1 and D3).

// slownessRatio is how many times longer than a peer a node must wait for its disk to be the slower
// one. Nodes do not notice a freeze at the same moment, because an idle one syncs once a second, and
// a busy node waits for two syncs where an idle one waits for one.
const slownessRatio = 4

// database tells a database that is behind from one whose disk hangs. A write can wait for a flush,
// which takes many syncs, and no restart would make those faster.
type database struct {
	dir    string
	events *dbevents.Counter

	oldest hangTimer // of the operations on its files
	quiet  hangTimer // since it was last seen working off a backlog
}

func (db *database) update(disk *diskhealth.Monitor, step time.Duration) {
	before := db.oldest.age
	slowOperationEnded := db.oldest.pending(disk.Oldest(db.dir), step) < before && before >= stallPoll
	db.quiet.still(!slowOperationEnded && !db.events.Stalling(), step)
}

// hang is the part of a wait for the database that its backlog does not explain.
func (db *database) hang(waited time.Duration) time.Duration {
	return min(waited, max(db.oldest.age, db.quiet.age))
}

// checkExit ends the process for a hang that has lasted the exit timeout while other nodes could take
// over. The timeout starts again whenever they cannot, so the disk that thaws last after a shared
// freeze has all of it.
func (d *stallDetector) checkExit(hang HungDiskError) {
	s := d.store
	stops := s.disk.leaving.Load() || s.isStopping() // a stop waits for the disk, and must end all the same
	waits := hang.For >= s.opts.DiskStallTimeout && !stops && d.exitIsUseless(hang.For)
	if waits {
		d.waitedAt = d.runtime
	}
	if s.disk.waitsOutStall.Swap(waits) != waits && waits {
		s.opts.Logger.Warn("the disk is stalled, but this node does not exit while no other nodes can take over", "dir", s.opts.Dir)
	}
	if min(hang.For, d.runtime-d.waitedAt) >= s.opts.DiskExitTimeout {
		s.fatal(&HungDiskError{Shard: hang.Shard, Flush: hang.Flush, For: hang.For, Dir: s.opts.Dir})
	}
}

// exitIsUseless reports whether a shard cannot do without this node, or nothing shows that any other
// disk works. Peers of an earlier release show that only by electing a leader, so they get half of
// the exit timeout for it.
func (d *stallDetector) exitIsUseless(hang time.Duration) bool {
	s := d.store
	slow := min(hang/slownessRatio, s.opts.DiskStallTimeout)
	takenOver := d.peers.AnyWorks(slow)
	for _, g := range s.Groups() {
		if d.peers.Irreplaceable(g.Record(), slow) {
			return true
		}
		takenOver = takenOver || time.Since(g.trans.KnownCommit().At) < 2*s.election.Timeout()
	}
	return !takenOver && hang >= s.opts.DiskExitTimeout/2
}

// peerNodes are the nodes that share a shard with this one or, if it has no replicas, all others.
func (s *Store) peerNodes() []shardmap.NodeID {
	nodes := make(map[shardmap.NodeID]bool)
	for _, g := range s.Groups() {
		for _, r := range g.Record().Replicas {
			nodes[r.Node] = true
		}
	}
	if len(nodes) == 0 {
		for _, l := range s.opts.Network.Links() {
			nodes[l.Node] = true
		}
	}
	return slices.Collect(maps.Keys(nodes))
}
