package applied

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Options identify a replica and give it its parts. All are required.
type Options struct {
	Shard  shardmap.ShardID
	ID     shardmap.ReplicaID
	Engine *storage.Engine
	Clock  clock.Clock
	Rows   *rowcache.Shard
	Locks  *locks.Table
	// Closing is closed when the replica begins to stop.
	Closing <-chan struct{}
}

// Replica is the applied state of one replica. It is safe for concurrent use after the first Publish.
type Replica struct {
	shard   shardmap.ShardID
	id      shardmap.ReplicaID
	engine  *storage.Engine
	clock   clock.Clock
	rows    *rowcache.Shard
	locks   *locks.Table
	closing <-chan struct{}

	current   atomic.Pointer[State]
	timeFloor atomic.Pointer[TimeFloor]
	// unpublished is set before the shard changes in the state database, and cleared once current
	// shows the change.
	unpublished atomic.Bool
	excisions   atomic.Uint64 // odd while one is in progress; see Mark
	flushedUpTo atomic.Uint64 // the durable state is known to have reached this version
}

// New returns a replica that has published nothing yet. reached is the shard time that it inherits
// in a split, or nil.
func New(o Options, reached *TimeFloor) *Replica {
	a := &Replica{shard: o.Shard, id: o.ID, engine: o.Engine, clock: o.Clock, rows: o.Rows, locks: o.Locks, closing: o.Closing}
	a.timeFloor.Store(reached)
	return a
}

// Shard returns the ID of the shard.
func (a *Replica) Shard() shardmap.ShardID { return a.shard }

// ID returns the ID of the replica.
func (a *Replica) ID() shardmap.ReplicaID { return a.id }

// Rows returns the replica's part of the row cache.
func (a *Replica) Rows() *rowcache.Shard { return a.rows }

// Locks returns the table of transaction locks.
func (a *Replica) Locks() *locks.Table { return a.locks }

// Closing returns a channel that is closed when the replica begins to stop.
func (a *Replica) Closing() <-chan struct{} { return a.closing }
