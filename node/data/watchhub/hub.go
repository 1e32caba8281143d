package watchhub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// ProgressEvery is how often progress is reported.
	ProgressEvery = time.Second
	// MaxUnconfirmed is how long a replica may fail to confirm that it is current before its watches
	// end, so that clients look for another one.
	MaxUnconfirmed = 3 * time.Second
)

// Replica is the local replica of a shard.
type Replica interface {
	// Record is the shard's descriptor as last applied here.
	Record() shardmap.Record
	// Tail begins after the last change that was applied here. It does not block.
	Tail() (Reader, error)
	// Watch begins after a version, or after all that was acknowledged before the call.
	Watch(ctx context.Context, after uint64, now bool) (Reader, error)
}

// Reader is a position in a replica's change buffer, as *group.Watch is.
type Reader interface {
	Ready() <-chan struct{}
	Take(most int) ([][]state.Change, error)
	UpTo() uint64
	// Record has the slots whose changes the buffer holds.
	Record() shardmap.Record
	// Fork returns another reader of the same buffer, which begins after a version.
	Fork(after uint64) (Reader, error)
	// Retain keeps changes beyond the usual history for this reader, until release is called.
	Retain() (release func())
	// Confirm delivers nil once the replica is known to have all that was acknowledged age ago.
	Confirm(age, limit time.Duration) <-chan error
}

// Options configure a Hub. All but History and Leads are required, and the functions must not block.
type Options struct {
	Self shardmap.NodeID
	// MaxWatches and MaxStreamWatches bound the watches of the node and of one stream.
	MaxWatches, MaxStreamWatches int
	// MaxWatchBytes bounds the part of Memory that the watches themselves take.
	MaxWatchBytes int64
	// QueueBytes is how much a stream may have queued before its watches fall behind.
	QueueBytes int
	// Memory is charged with watches and queues.
	Memory *clientmem.Pool
	// AtLimit returns the error for a watch that one of the limits above refuses.
	AtLimit func(format string, args ...any) error
	// NoMemory returns the error for a watch that Memory refuses.
	NoMemory func() error
	// History has the changes that have left the change buffers.
	History History
	// Leads reports whether this node is thought to lead a shard.
	Leads func(shardmap.ShardID) bool
	// Budget and the number of Cores set the pace at which History is read.
	Budget *bulk.Budget
	Cores  int
}

// Hub has the watches of a node. It is safe for concurrent use.
type Hub struct {
	opts  Options
	index index
	reads *readPool

	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	serial                      atomic.Uint64 // numbers watches and feeds
	watches, pieces, bytes      atomic.Int64
	compacted, cutOff, fellBack atomic.Uint64

	mu    sync.Mutex
	feeds map[shardmap.ShardID]*feed // the newest of each shard
}

// New returns a hub without watches.
func New(opts Options) *Hub {
	h := &Hub{opts: opts, reads: newReadPool(opts), feeds: make(map[shardmap.ShardID]*feed)}
	h.life, h.stop = context.WithCancel(context.Background())
	return h
}

// Close stops the feeds. All streams must have been closed. It may be called again.
func (h *Hub) Close() {
	h.stop()
	h.running.Wait()
}

// Stats are the figures of a hub. A piece is one watch on one shard.
type Stats struct {
	Watches, Pieces int
	// Compacted and CutOff count the pieces that have ended for those reasons.
	Compacted, CutOff uint64
	// FellBehind counts how often a change did not fit the queue of a stream.
	FellBehind uint64
}

// Stats reads the figures one by one, not as of one moment.
func (h *Hub) Stats() Stats {
	return Stats{
		Watches: int(h.watches.Load()), Pieces: int(h.pieces.Load()),
		Compacted: h.compacted.Load(), CutOff: h.cutOff.Load(), FellBehind: h.fellBack.Load(),
	}
}

// lockFeed returns the running feed of a replica, locked, and starts one if necessary.
func (h *Hub) lockFeed(replica Replica) (*feed, error) {
	record := replica.Record()
	for {
		h.mu.Lock()
		f := h.feeds[record.Shard]
		if f == nil || f.slots != record.Arc { // the feed from before a split or merge ends by itself
			defer h.mu.Unlock()
			return h.startFeedLocked(replica)
		}
		h.mu.Unlock()
		if f.mu.Lock(); f.err == nil {
			return f, nil
		}
		f.mu.Unlock()
		h.forget(f)
	}
}

func (h *Hub) startFeedLocked(replica Replica) (*feed, error) {
	reader, err := replica.Tail()
	if err != nil {
		return nil, err
	}
	f := newFeed(h, replica, reader)
	f.mu.Lock()
	h.feeds[f.shard] = f
	h.running.Go(func() {
		defer h.forget(f)
		f.run()
	})
	return f, nil
}

func (h *Hub) forget(f *feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.feeds[f.shard] == f {
		delete(h.feeds, f.shard)
	}
}

// reserve charges the memory of watches, unless it would exceed a limit.
func (h *Hub) reserve(bytes int) error {
	if h.bytes.Add(int64(bytes)) > h.opts.MaxWatchBytes {
		h.bytes.Add(-int64(bytes))
		return h.opts.AtLimit("watches have reached their limit of %d MiB on this node, which is their share of --max-client-memory",
			h.opts.MaxWatchBytes>>20)
	}
	if !h.opts.Memory.Hold(bytes, 0) {
		h.bytes.Add(-int64(bytes))
		return h.opts.NoMemory()
	}
	return nil
}

// adjust charges memory of watches that cannot be refused, or gives it back if bytes is negative.
func (h *Hub) adjust(bytes int) {
	h.bytes.Add(int64(bytes))
	h.opts.Memory.Adjust(bytes)
}
