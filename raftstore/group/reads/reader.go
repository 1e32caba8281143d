package reads

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/group/load"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// Parts are the parts of a replica that its reads use. All are required.
type Parts struct {
	Applied *applied.Replica
	Role    *role.Role
	Account *admission.Account // bounds the backlog
	Batches *applybatch.Collector
	Cleanup *cleanup.Replica
	Served  *load.Sampler
	// ScanTime returns the time by which a leader lets scans hide expired keys.
	ScanTime func() uint64
}

// Reader serves the reads of one replica. It is safe for concurrent use.
type Reader struct {
	shard   shardmap.ShardID
	shared  *Shared
	engine  *storage.Engine
	applied *applied.Replica
	role    *role.Role
	batches *applybatch.Collector
	cleanup *cleanup.Replica
	served  *load.Sampler

	scanTime func() uint64

	lag       lagRecord
	backlog   *readBacklog
	readIndex atomic.Pointer[readIndex] // the newest found
}

// New returns the reader of a replica.
func New(s *Shared, p Parts) *Reader {
	return &Reader{
		shard: p.Applied.Shard(), shared: s, engine: s.Engine, applied: p.Applied, role: p.Role,
		batches: p.Batches, cleanup: p.Cleanup, served: p.Served, backlog: newReadBacklog(p.Account),
		scanTime: p.ScanTime,
	}
}

// NoteReader makes a follower apply its entries without delay, for a read that bypasses Get (AB2).
func (rd *Reader) NoteReader() { rd.batches.Suspend() }

// Advance runs the reads that were waiting for what has just been published. It does not block.
func (rd *Reader) Advance() { rd.run(rd.reached()) }

// RequestRound asks for a ReadIndex round if any read is waiting for one.
func (rd *Reader) RequestRound() {
	if rd.backlog.hasPending() {
		rd.shared.rounds.Enqueue((*roundGroup)(rd))
	}
}

// Sweep refuses the reads whose deadline has passed, and retries those whose round or request was lost.
func (rd *Reader) Sweep(now time.Time) {
	rd.backlog.expire(now, rd.whyLate)
	rd.refuseLagging(now)
	rd.RequestRound()
	if rd.backlog.hasAsking() {
		rd.askLeaderAgain()
	}
}

// whyLate explains why a read was still waiting at its deadline.
func (rd *Reader) whyLate(c *readCall) error {
	switch {
	case c.expensive:
		return rd.refusalOf(c, kverr.New(kverr.Overloaded,
			"shard %d: the read waited too long behind other large reads of collections; retry it, or read fewer elements at a time", rd.shard))
	case !rd.role.Serves():
		return rd.role.Unavailable()
	case c.progress.confirmed.Get() == 0:
		return kverr.New(kverr.Unavailable, "shard %d: a majority of its replicas did not confirm the leader in time for the read", rd.shard)
	}
	return kverr.New(kverr.Unavailable, "shard %d: the read waited too long for earlier writes or for its turn", rd.shard)
}

// Deposed refuses the waiting reads that the replica accepted as the leader.
func (rd *Reader) Deposed() { rd.backlog.deposed(rd.role.NotServing()) }

// Close refuses all waiting and future reads with an error.
func (rd *Reader) Close(why error) { rd.backlog.close(why) }
