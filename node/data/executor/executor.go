package executor

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/data/executor/removals"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Local is this node's data server, as *kvserver.Server is.
type Local interface {
	BatchLen(ops []*kvv1.Operation) int
	ServeBatch(ctx context.Context, ops []*kvv1.Operation, deadline time.Time) []*kvv1.Answer
	Flush(context.Context, state.Databases, []shardmap.Arc) error
	Leaders() *leadersearch.Tracker
	Limits() kvserver.Limits
	Memory() *clientmem.Pool
	Unchanged(context.Context, []*kvv1.KeyRange) (bool, error)
	HoldRanges(ctx context.Context, req *kvv1.HoldRequest, granted func() error) error
	NoteRefusedScan(error) error
	NoteRefusedWatch(error) error
}

// Peers reaches the other nodes.
type Peers interface {
	// ForwardBatch calls ServeBatch on a node, and returns the leader that it knows as well. An error
	// of kind Unavailable promises that the batch was not served. Reads that fail as TooLarge need ForwardAlone.
	ForwardBatch(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error)
	// ForwardAlone is ForwardBatch in a call that no other batch shares, and also serves expensive reads.
	ForwardAlone(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error)
	// Dial connects to a node's gRPC address as a node.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Options configure an Executor. All but SyncTime and Removals are required.
type Options struct {
	Self  shardmap.NodeID
	Map   func() *shardmap.Map // nil while the node has none
	Local Local
	Peers Peers
	Guard Guard
	Clock clock.Clock
	// Random seeds the request ids. It is read only by New.
	Random io.Reader
	// SyncTime returns how long a sync of this node's Raft log currently takes.
	SyncTime func() time.Duration
	// Removals lets a worker save what it has removed, although a quota or a low disk refuses additions.
	Removals *removals.Ledger
}

// Executor runs requests. It is safe for concurrent use.
type Executor struct {
	opts    Options
	numbers *numbers
	// Scans have their own connections, so that watches and snapshot calls cannot use up their streams.
	scans, watches, snapshots *rangeClient
}

// New returns an executor, which connects to nothing until it is used.
func New(opts Options) (*Executor, error) {
	var seeds [4][32]byte
	for i := range seeds {
		if _, err := io.ReadFull(opts.Random, seeds[i][:]); err != nil {
			return nil, err
		}
	}
	e := &Executor{opts: opts, numbers: newNumbers(seeds[0])}
	e.scans, e.watches = newRangeClient(&e.opts, seeds[1], maxScans), newRangeClient(&e.opts, seeds[2], maxWatches(e.Memory()))
	e.snapshots = newRangeClient(&e.opts, seeds[3], maxSnapshotCalls)
	return e, nil
}

// Close ends all scans, watches and snapshot calls.
func (e *Executor) Close() error {
	return errors.Join(e.scans.close(), e.watches.close(), e.snapshots.close())
}

// Limits returns the node's limits for keys, values and requests.
func (e *Executor) Limits() kvserver.Limits { return e.opts.Local.Limits() }

// Map returns the node's shard map, or nil if it has none.
func (e *Executor) Map() *shardmap.Map { return e.opts.Map() }

// Leads reports whether this node was the last known leader of a key's shard.
func (e *Executor) Leads(key []byte) bool {
	record, _ := e.Map().Lookup(shardmap.SlotOf(key))
	return e.opts.Local.Leaders().Leader(record.Shard).Node == e.opts.Self
}

// Hosts reports whether the shard map gives this node a replica of a shard.
func (e *Executor) Hosts(shard shardmap.ShardID) bool {
	record, _ := e.Map().Shard(shard)
	_, here := record.On(e.opts.Self)
	return here
}

// Now returns the node's wall clock, which is close to the time by which keys expire.
func (e *Executor) Now() time.Time { return time.UnixMicro(int64(e.opts.Clock.WallMicros())) }

// Memory returns the node's memory for clients, to which a port charges its buffers.
func (e *Executor) Memory() *clientmem.Pool { return e.opts.Local.Memory() }

// ForgetShards drops what is kept for the shards that have left the map.
func (e *Executor) ForgetShards(gone func(shardmap.ShardID) bool) { e.numbers.forget(gone) }
