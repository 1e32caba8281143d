package kvserver

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/workers"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Format is the wire format of kv.v1 that this build speaks.
const Format = 1

// Server serves kv.v1.KV. Safe for concurrent use.
type Server struct {
	kvv1.UnimplementedKVServer
	opts             Options
	limits           Limits // as at the start; sizes has those that change
	sizes            atomic.Pointer[sizeLimits]
	leaders          *leadersearch.Tracker
	audience         *audience
	counters         counters
	load             nodeLoad
	measures         measures
	activity         bulk.Activity
	budget           *bulk.Budget
	observer         Observer // may be nil
	memory           *clientmem.Pool
	relays           atomic.Int32
	refusedForMemory atomic.Uint64
	refusedScan      atomic.Pointer[limitRefusal]
	fullQuotas       atomic.Pointer[prefixquota.Full]
	credits          *eviction.Credits
	heldWrites       sync.Map // the requests of each *writeBatch that waits for a hold
	refusedWatch     atomic.Pointer[limitRefusal]
	hub              *watchhub.Hub
	holders          *lease.Registry
	leaseCounters    leaseCounters
	lockMonitor      *locks.Monitor
	coordinator      *txn.Coordinator
	checker          *rangecheck.Checker
	snapshots        readsnapshots.Table
	pacedTurns       chan struct{} // a semaphore
	transactions     workers.Group
	valueDropped     *kvv1.Error // shared by all answers whose value was dropped

	draining chan struct{}   // closed when Close begins
	life     context.Context // ends when Close waits no longer
	cut      context.CancelFunc
	idle     chan struct{} // closed when Close has begun and nothing is open

	mu struct {
		sync.Mutex
		streams       map[*stream]struct{}
		unary         int
		parked        int // writes that wait for cache leases or locks, and transactions being coordinated
		serverStreams [numStreamKinds]int
		leaving       bool // new streams are refused, open ones were told
		closing       bool // unary calls are refused too, streams drain
	}
}

var _ kvv1.KVServer = (*Server)(nil)

// New returns a server, or all problems of its options.
func New(opts Options) (*Server, error) {
	opts = opts.withDefaults()
	if err := opts.validate(); err != nil {
		return nil, err
	}
	s := &Server{
		opts:     opts,
		limits:   opts.Limits,
		audience: newAudience(),
		credits:  eviction.NewCredits(),
		holders:  lease.NewRegistry(opts.Limits.MaxLeaseBytes),
		draining: make(chan struct{}),
		idle:     make(chan struct{}),
	}
	s.leaders = s.newTracker()
	s.sizes.Store(&sizeLimits{
		Limits: kvop.Limits{MaxKeyBytes: s.limits.MaxKeyBytes, MaxValueBytes: s.limits.MaxValueBytes},
		frame:  s.limits.MaxFrameBytes, storedValue: s.limits.MaxValueBytes,
	})
	s.lockMonitor = locks.NewMonitor(opts.Clock.Mono, func(slot shardmap.Slot) shardmap.ShardID {
		rec, _ := opts.Shards.Map().Lookup(slot)
		return rec.Shard
	})
	var err error
	s.coordinator, err = txn.New(txn.Options{
		Shards: stepRouter{s}, Locks: s.lockMonitor, Random: opts.Random, Failpoints: opts.Failpoints,
	})
	if err != nil {
		return nil, err
	}
	s.life, s.cut = context.WithCancel(context.Background())
	s.valueDropped = s.failure(0, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: overflowRetry,
		Message: "the values exceed this stream's limit for unread responses; read fewer keys at a time"})
	s.memory = clientmem.NewPool(s.limits.MaxClientMemory, s.refuseForMemory)
	s.budget = bulk.NewBudget(&s.activity, runtime.GOMAXPROCS(0))
	s.hub, s.checker = s.newHub(), s.newChecker()
	s.pacedTurns = make(chan struct{}, s.limits.MaxScans)
	s.mu.streams = make(map[*stream]struct{})
	return s, nil
}

// ErrNotInitialized is the answer of a node that has no shard map.
var ErrNotInitialized = kverr.New(kverr.NotInitialized,
	"this node does not belong to a cluster yet: wait until it has joined one, or form a new cluster with kvctl cluster init")

// GoingAway refuses new streams and tells the clients of open ones to send
// nothing more. What is sent nevertheless is served until Close.
func (s *Server) GoingAway() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.leaving {
		return
	}
	s.mu.leaving = true
	for st := range s.mu.streams {
		st.outbox.goAway()
	}
}

// Close refuses what is new as UNAVAILABLE, waits until all that is in progress
// was answered and every stream and call has ended, and returns nil. When ctx
// ends first it cuts them, waits for their goroutines and returns ctx's error;
// clients then see UNAVAILABLE without knowing the outcome of what was open.
// It may be called again.
func (s *Server) Close(ctx context.Context) error {
	defer s.leaders.Close()
	defer s.hub.Close()
	defer s.transactions.Close()
	s.GoingAway()
	s.mu.Lock()
	if !s.mu.closing {
		s.mu.closing = true
		close(s.draining)
		s.closeIdleLocked()
	}
	s.mu.Unlock()
	select {
	case <-s.idle:
		return nil
	case <-ctx.Done():
	}
	s.cut()
	<-s.idle
	return ctx.Err()
}

func (s *Server) closeIdleLocked() {
	if s.mu.closing && len(s.mu.streams) == 0 && s.mu.unary == 0 && s.mu.parked == 0 && s.mu.serverStreams == [numStreamKinds]int{} {
		close(s.idle)
	}
}

// enterStream admits a stream; its last goroutine calls leaveStream.
func (s *Server) enterStream(st *stream) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.leaving:
		return s.stopping()
	case len(s.mu.streams) >= s.limits.MaxStreams:
		return s.overloaded("this node has reached its limit of %d open streams; connect to another node", len(s.mu.streams))
	}
	s.mu.streams[st] = struct{}{}
	return nil
}

func (s *Server) leaveStream(st *stream) {
	s.audience.leave(st)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.streams, st)
	s.closeIdleLocked()
}

func (s *Server) enterUnary() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.closing:
		return s.stopping()
	case s.mu.unary >= s.limits.MaxUnary:
		return s.overloaded("this node has reached its limit of %d concurrent calls", s.mu.unary)
	}
	s.mu.unary++
	return nil
}

func (s *Server) leaveUnary() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.unary--
	s.closeIdleLocked()
}

// untilCut bounds the context of a call by the server's own end.
func (s *Server) untilCut(cancel context.CancelFunc) (stop func()) {
	unhook := context.AfterFunc(s.life, cancel)
	return func() { unhook(); cancel() }
}

// stopped reports whether Close has begun.
func (s *Server) stopped() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}
