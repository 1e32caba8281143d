package diskhealth

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides whether a stall ends the process (rules D1 and D3).

// HungDiskError is the reason of a Fatal by rule D1: a write or a command did not
// come to its end in time.
type HungDiskError struct {
	// Shard is the shard whose committed entries are not applied, 0 when the log
	// of all shards is not synced.
	Shard shardmap.ShardID
	// Flush says instead that the state database takes no writes because a flush or compaction hangs.
	Flush bool
	For   time.Duration
	Dir   string // where the databases are
}

// Error says what hangs, where, and what to look at.
func (e *HungDiskError) Error() string {
	what := "a sync of the Raft log"
	switch {
	case e.Flush:
		what = "a flush or compaction of the state database"
	case e.Shard != 0:
		what = fmt.Sprintf("applying committed entries of shard %d", e.Shard)
	}
	return fmt.Sprintf("raftstore: %s has stalled for %s: the disk of %s is considered faulty; check it, then restart the node",
		what, e.For.Round(stallPoll), e.Dir)
}

// slownessRatio is how many times longer than a peer a node must wait for its disk to be the slower
// one. Nodes do not notice a freeze at the same moment, because an idle one syncs once a second, and
// a busy node waits for two syncs where an idle one waits for one.
const slownessRatio = 4

// database tells a database that is behind from one whose disk hangs. A write can wait for a flush,
// which takes many syncs, and no restart would make those faster.
type database struct {
	name, dir string
	events    *dbevents.Counter

	oldest hangTimer // of the operations on its files
	quiet  hangTimer // since it was last seen working off a backlog
}

func (db *database) update(disk *Monitor, step time.Duration) {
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
func (d *Detector) checkExit(hang HungDiskError) {
	waits := hang.For >= d.env.StallTimeout && !d.leaving.Load() && d.exitIsUseless(hang.For)
	if waits {
		d.waitedAt = d.runtime
	}
	waited := d.waitsOutStall.Swap(waits)
	if waits && !waited {
		d.env.Logger.Warn("the disk is stalled, but this node does not exit while no other nodes can take over", "dir", d.env.Dir)
	}
	if min(hang.For, d.runtime-d.waitedAt) >= d.env.ExitTimeout {
		d.env.Fatal(&HungDiskError{Shard: hang.Shard, Flush: hang.Flush, For: hang.For, Dir: d.env.Dir})
	}
}

// exitIsUseless reports whether a shard cannot do without this node, or nothing shows that any other
// disk works. Peers whose reports are missing show that only by electing a leader, so they get half of
// the exit timeout for it.
func (d *Detector) exitIsUseless(hang time.Duration) bool {
	slow := min(hang/slownessRatio, d.env.StallTimeout)
	takenOver := d.peers.anyWorks(slow)
	for _, r := range d.env.Replicas() {
		p := r.env.Progress()
		if d.peers.irreplaceable(p.Record, slow) {
			return true
		}
		takenOver = takenOver || p.HearsLeader
	}
	return !takenOver && hang >= d.env.ExitTimeout/2
}

// peerNodes are the nodes that share a shard with this one or, if it has no replicas, all others.
func (d *Detector) peerNodes() []shardmap.NodeID {
	nodes := make(map[shardmap.NodeID]bool)
	for _, r := range d.env.Replicas() {
		for _, member := range r.env.Progress().Record.Replicas {
			nodes[member.Node] = true
		}
	}
	if len(nodes) == 0 {
		for _, l := range d.env.Network.Links() {
			nodes[l.Node] = true
		}
	}
	return slices.Collect(maps.Keys(nodes))
}
