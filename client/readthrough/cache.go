package readthrough

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/codec"
)

// warmStep is how many keys Warm holds in memory at a time.
const warmStep = 4096

// CacheOf reads values of type V by keys of type K through a cluster. It is safe for concurrent use.
type CacheOf[K comparable, V any] struct {
	client    *client.Client
	cfg       ConfigOf[K, V]
	codec     *codec.Codec[V]
	memory    *memory[V]
	flights   *flights
	permits   *permits
	suspects  *suspects
	failures  *failures
	marks     *marks
	batcher   batcher
	refreshes refreshes
	outage    outage
	counters  counters

	usualRead, outageRead          []client.ReadOption
	missTime, claimTime, storeTime atomic.Int64 // how long the latest request of each kind took
	lastWarning                    atomic.Int64 // in seconds since 1970
}

// Cache is a cache whose keys are strings.
type Cache[V any] = CacheOf[string, V]

// New is [NewOf] for keys that are strings.
func New[V any](c *client.Client, cfg Config[V]) (*Cache[V], error) { return NewOf(c, cfg) }

// NewOf returns a cache. It sends no request. Close the cache before its client.
func NewOf[K comparable, V any](c *client.Client, cfg ConfigOf[K, V]) (*CacheOf[K, V], error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	readWithin := func(timeout time.Duration) []client.ReadOption {
		opts := []client.ReadOption{client.Piecewise(), client.LeaseIfPresent(), client.ReadTimeout(timeout)}
		if cfg.MaxStale > 0 {
			opts = append(opts, client.BoundedStale(cfg.MaxStale))
		}
		return opts
	}
	cache := &CacheOf[K, V]{
		client: c, cfg: cfg, codec: codec.New(cfg.Encode, cfg.Decode, cfg.Version),
		flights: newFlights(), permits: newPermits(cfg.MaxLoads, cfg.LoadTimeout), marks: newMarks(c, cfg.Prefix),
		suspects: newSuspects(cfg.MaxBatch, cfg.MaxLoads), failures: newFailures(cfg.FailurePause),
		usualRead: readWithin(cfg.ClusterTimeout), outageRead: readWithin(cfg.ClusterTimeout / outageDivisor),
	}
	var err error
	if cache.memory, err = cache.newMemory(); err != nil {
		return nil, err
	}
	return cache, nil
}

// Get returns the value of a key from the client's memory, the cluster or the loader. Each caller gets
// its own copy, unless [ConfigOf.Shared] is set. The error is [ErrNotFound], or wraps that of the loader,
// the client or ctx. A load that has begun continues after ctx has ended, so that the next caller finds
// its result.
func (c *CacheOf[K, V]) Get(ctx context.Context, key K) (value V, err error) {
	text := c.cfg.KeyText(key)
	value, found := c.fromMemory(ctx, text)
	if found != kindAbsent {
		c.traceHits(ctx, 1)
	}
	if found == kindValue {
		return value, nil
	}
	if found == kindAbsent {
		l := &lookup{key: text, typedKey: key}
		value = c.lookUpValues(ctx, []*lookup{l})[0]
		found, err = l.kind, c.errorOf(l)
	}
	if found == kindNotFound {
		err = ErrNotFound
	}
	noteNotFound(ctx, err)
	return value, err
}

// GetMany is like Get for several keys, and loads the missing ones together if [ConfigOf.LoadMany] is set.
// The result leaves out the keys that the origin does not have, and is not a snapshot. If some keys fail,
// it returns the others with the error of the first.
func (c *CacheOf[K, V]) GetMany(ctx context.Context, keys []K) (values map[K]V, err error) {
	if c.flights.closed() {
		return nil, fmt.Errorf("readthrough: get from %q: %w", c.cfg.Prefix, ErrClosed)
	}
	values = make(map[K]V, len(keys))
	var lookups []*lookup
	spellings := make(map[string][]K)
	hits := len(keys)
	for _, key := range keys {
		text := c.cfg.KeyText(key)
		if value, found := c.fromMemory(ctx, text); found == kindValue {
			values[key] = value
		} else if found == kindAbsent {
			hits--
			if spellings[text] == nil {
				lookups = append(lookups, &lookup{key: text, typedKey: key})
			}
			spellings[text] = append(spellings[text], key)
		}
	}
	c.traceHits(ctx, hits)
	for i, value := range c.lookUpValues(ctx, lookups) {
		l := lookups[i]
		err = cmp.Or(err, c.errorOf(l))
		if l.err == nil && l.kind == kindValue {
			for _, key := range spellings[l.key] {
				values[key] = value
			}
		}
	}
	noteNotFound(ctx, err)
	return values, err
}

// Warm loads those of some keys that the cluster does not have, as GetMany would, but returns no values.
// It stops at the first error. A key that the origin does not have is no error.
func (c *CacheOf[K, V]) Warm(ctx context.Context, keys []K) error {
	for part := range slices.Chunk(keys, warmStep) {
		lookups := make([]*lookup, len(part))
		for i, key := range part {
			lookups[i] = &lookup{key: c.cfg.KeyText(key), typedKey: key}
		}
		c.lookUp(ctx, lookups)
		for _, l := range lookups {
			if l.err != nil && !errors.Is(l.err, ErrNotFound) {
				return c.errorOf(l)
			}
		}
	}
	return nil
}

// lookUpValues returns the decoded value of each lookup that has one. A stored value that does not
// decode is a miss, since a custom codec may have changed without a new Version.
func (c *CacheOf[K, V]) lookUpValues(ctx context.Context, lookups []*lookup) []V {
	c.lookUp(ctx, lookups)
	values := make([]V, len(lookups))
	var bad []int
	var again []*lookup
	for i, l := range lookups {
		values[i] = c.decode(l)
		if errors.Is(l.err, ErrBadEntry) && l.version != 0 {
			bad, again = append(bad, i), append(again, l)
		}
	}
	inParallel(len(again), func(i int) {
		l := again[i]
		c.counters.mismatches.Add(1)
		c.warn("a stored value does not decode, so it is loaded again; change Version together with the codec", l.key, l.err)
		_, _ = c.client.Delete(ctx, c.cfg.Prefix+l.key, client.IfVersion(l.version)) // if it stays, it fails again
		*l = lookup{key: l.key, typedKey: l.typedKey}
	})
	c.resolve(ctx, again)
	for _, i := range bad {
		values[i] = c.decode(lookups[i])
	}
	return values
}

// decode fails the lookup if its value does not decode.
func (c *CacheOf[K, V]) decode(l *lookup) (value V) {
	if l.err != nil || l.kind != kindValue {
		return value
	}
	value, err := c.codec.Decode(l.data)
	if err != nil {
		l.err = fmt.Errorf("%w: %w", ErrBadEntry, err)
	}
	return value
}

func (c *CacheOf[K, V]) errorOf(l *lookup) error {
	if l.err == nil {
		return nil
	}
	return fmt.Errorf("readthrough: get %q: %w", c.cfg.Prefix+l.key, l.err)
}

// Close cancels the loads in progress and hands their keys to other processes. It does not wait for a
// loader that ignores its context, and it does not close the client.
func (c *CacheOf[K, V]) Close() { c.flights.close() }

func (c *CacheOf[K, V]) warn(message, key string, err error) {
	if errors.Is(err, ErrClosed) || errors.Is(err, client.ErrCanceled) {
		return
	}
	now := time.Now().Unix()
	last := c.lastWarning.Swap(now)
	if last != now {
		c.cfg.Logger.Warn("readthrough: "+message, "key", c.cfg.Prefix+key, "error", err)
	}
}
