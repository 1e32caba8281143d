package client

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client/internal/boottime"
	"github.com/ringfort/ringfort/client/internal/leasing"
	"github.com/ringfort/ringfort/client/internal/readcache"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/client/internal/turns"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/endpoints"
)

// Client is a connection to a cluster. It is safe for concurrent use. Open one Client and
// share it, because it batches concurrent calls.
type Client struct {
	cfg       config
	log       *slog.Logger
	started   time.Time // what instants count from
	random    *random
	numbers   *requestNumbers
	shardTime *shardTime
	limits    limits
	topology  topology
	counters  counters
	cache     *readcache.Cache // nil: none
	leases    *leaseState      // nil: none
	keeper    keeper
	turns     turns.Table   // of Update
	together  atomic.Uint64 // numbers the rounds of gets that should show one moment
	firstPage scanpool.FirstPage
	drivers   sync.Pool // of *driver, for calls with one key; channels and timers stay within one synctest bubble

	watchMemory *clientmem.Pool // bounds what watches buffer

	closed      atomic.Bool
	closing     chan struct{} // closed by Close
	firstHello  chan struct{} // closed when the first node was reached
	reachedOnce sync.Once

	life struct {
		sync.Mutex
		ended bool
		wg    sync.WaitGroup // the connections' goroutines
	}
}

// Open returns a client for the cluster at target. The target lists the endpoints of one or
// more nodes as "kv://host:port,host:port". The scheme is optional, and the default port is
// 7401. One reachable node is enough; the client discovers the others from it. If the
// endpoints belong to different clusters, calls fail with [ErrWrongCluster]; see
// [WithClusterID].
//
// By default the client connects on the first call, so Open fails only if the target or an
// option is invalid. With [WithBlock], Open waits until one node has responded. If none
// responds in time, it returns [ErrTimeout] or [ErrUnavailable] with the cause.
func Open(ctx context.Context, target string, opts ...Option) (*Client, error) {
	endpoints, err := parseTarget(target)
	if err != nil {
		return nil, err
	}
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	random, err := newRandom(cfg.random)
	if err != nil {
		return nil, err
	}
	c := &Client{
		cfg: cfg, log: cfg.logger, started: time.Now(), random: random,
		numbers: newNumbers(random), shardTime: newShardTime(cfg.clock),
		closing: make(chan struct{}), firstHello: make(chan struct{}), watchMemory: newWatchMemory(),
	}
	if cfg.cacheBytes > 0 {
		c.cache = readcache.New(cfg.cacheBytes, c.shardTime.now, boottime.UpperBound(cfg.clock))
	}
	if cfg.leases {
		c.leases = &leaseState{policy: leasing.NewPolicy(cfg.leasePrefixes)}
	}
	c.limits.init()
	c.keeper.init(c)
	c.drivers.New = func() any { return newDriver(c, nil) }
	c.topology.init(c, endpoints)
	if cfg.block {
		if err := c.connect(ctx); err != nil {
			_ = c.Close()
			return nil, err
		}
	}
	return c, nil
}

// parseTarget splits "kv://host:port,host:port" or the same without the scheme into its
// endpoints, in order and without repetitions.
func parseTarget(target string) ([]string, error) {
	all, err := endpoints.Parse(target)
	if err != nil {
		return nil, invalid("open", "", "target %q: %w", target, err)
	}
	return all, nil
}

// Close closes all connections and waits for the client's goroutines to exit. Calls in
// progress and all later calls fail with [ErrClosed]. An interrupted write that may have
// been applied also matches [ErrInDoubt]. Calling Close again has no effect.
//
// A client with [WithLeases] first returns its leases, and waits up to 100 ms for that.
//
// A client with ephemeral keys (see [Client.Register]) first deletes them, and waits up to
// 3 seconds for that. If it fails, Close returns the error and the keys expire after their TTL.
func (c *Client) Close() error {
	err := c.keeper.close()
	c.sendLastUses()
	c.life.Lock()
	first := !c.life.ended
	if first {
		c.life.ended = true
		c.closed.Store(true)
		close(c.closing)
	}
	c.life.Unlock()
	if first && c.leases != nil { // hits have stopped
		c.releaseLeases()
	}
	c.topology.closeAll(ErrClosed)
	c.life.wg.Wait()
	return err
}

func (c *Client) isClosed() bool { return c.closed.Load() }

// spawn runs f in a goroutine that Close waits for. It returns false when the
// client is closed.
func (c *Client) spawn(f func()) bool {
	c.life.Lock()
	defer c.life.Unlock()
	if c.life.ended {
		return false
	}
	c.life.wg.Go(f)
	return true
}

func (c *Client) now() instant { return time.Since(c.started) }

// reached notes that a node has said hello.
func (c *Client) reached() {
	c.reachedOnce.Do(func() {
		close(c.firstHello)
		c.spawn(c.topology.tendConnections)
	})
}

// awaitHello connects, unless a node has said hello already.
func (c *Client) awaitHello(ctx context.Context) *Error {
	select {
	case <-c.firstHello:
		return nil
	default:
	}
	var e *Error
	errors.As(c.connect(ctx), &e)
	return e
}

// withTimeout applies the client's timeout to a context that has no deadline.
func (c *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.cfg.timeout)
}

// connect asks all endpoints at once and waits for the first answer.
func (c *Client) connect(ctx context.Context) error {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	seeds := *c.topology.all.Load()
	for _, n := range seeds {
		n.start()
	}
	began := c.now()
	look := time.NewTicker(unreachableCheckEvery)
	defer look.Stop()
	settled := c.topology.finder.decided
	for ctx.Err() == nil {
		select {
		case <-c.firstHello:
			return nil
		case <-settled:
			if conflict := c.topology.clusterConflict(); conflict != nil {
				return &Error{Op: "open", Kind: ErrWrongCluster, Err: conflict}
			}
			settled = nil
		case <-ctx.Done():
		case <-c.closing:
			return &Error{Op: "open", Kind: ErrClosed}
		case <-look.C:
			if cause, byAll := c.topology.refusal(); byAll && errors.Is(cause, kverr.Unauthenticated) {
				return &Error{Op: "open", Kind: ErrUnauthenticated, Err: cause}
			}
			if c.now()-began < c.cfg.unreachableTimeout {
				continue
			}
			if cause := c.topology.allUnreachable(c.cfg.unreachableTimeout); cause != nil {
				return &Error{Op: "open", Kind: ErrUnavailable, Err: cause}
			}
		}
	}
	var causes []error
	for _, n := range seeds {
		causes = append(causes, n.lastCause())
	}
	return &Error{Op: "open", Kind: endKind(ctx.Err()), Err: errors.Join(causes...)}
}

// Clock returns the client's clock; see [WithClock]. Code that measures the age of
// something obtained through this client, such as a lock, should use the same clock.
func (c *Client) Clock() Clock { return c.cfg.clock }

// Stats holds the cumulative counters and the current state of one client.
type Stats struct {
	Frames      uint64 // frames (batches of operations) sent
	Operations  uint64 // operations sent in those frames, including retries
	Retries     uint64 // attempts after the first attempt of a call
	Redirects   uint64 // "wrong shard" and "not leader" responses
	InDoubt     uint64 // calls that failed with an unknown outcome
	Connects    uint64 // streams opened, including reconnections
	MapEpoch    uint64 // epoch of the client's shard map; 0 if it has none
	Connections int    // streams currently open

	// The remaining fields are zero unless the client was opened with WithCache.
	CacheHits      uint64 // reads served without contacting a node
	CacheValidated uint64 // linearizable reads for which a node confirmed the cached entry
	CacheMisses    uint64 // reads that fetched their result from a node
	CacheRefused   uint64 // misses where the entry was too stale for the consistency level
	CacheEvicted   uint64 // entries evicted to make room
	CacheBytes     int64  // current size
	CacheEntries   int64  // current entries, including "not found" results

	// These fields are zero unless the client was opened with WithLeases.
	LeaseHits        uint64 // linearizable reads served under a lease; CacheHits includes them
	LeaseRevocations uint64 // revocations received, of a key or of a whole lease
	// LeaseResults counts the reads under a lease prefix that went to a node, by LeaseResult.
	LeaseResults [LeaseNotWorthwhile + 1]uint64
}

// Stats returns the client's current statistics.
func (c *Client) Stats() Stats {
	n := &c.counters
	s := Stats{
		Frames:      n.frames.Load(),
		Operations:  n.operations.Load(),
		Retries:     n.retries.Load(),
		Redirects:   n.redirects.Load(),
		InDoubt:     n.inDoubt.Load(),
		Connects:    n.connects.Load(),
		MapEpoch:    c.topology.epoch(),
		Connections: int(n.connections.Load()),
	}
	if c.cache != nil {
		k := c.cache.Stats()
		s.CacheHits, s.CacheValidated, s.CacheMisses = k.Hits.Load(), k.Validated.Load(), k.Misses.Load()
		s.CacheRefused, s.CacheEvicted = k.Refused.Load(), k.Evicted.Load()
		s.CacheBytes, s.CacheEntries = k.Bytes.Load(), k.Entries.Load()
	}
	if c.leases != nil {
		s.LeaseHits, s.LeaseRevocations = c.leaseCounts()
		s.CacheHits += s.LeaseHits
		for i := range s.LeaseResults {
			s.LeaseResults[i] = c.leases.results[i].Load()
		}
	}
	return s
}

type counters struct {
	frames, operations, retries, redirects, inDoubt, connects atomic.Uint64

	connections atomic.Int64
}
