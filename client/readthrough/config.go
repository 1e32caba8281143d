package readthrough

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/codec"
)

// Config describes a cache whose keys are strings.
type Config[V any] = ConfigOf[string, V]

// ConfigOf describes a cache. Prefix, TTL and at least one of Load and LoadMany are required.
type ConfigOf[K comparable, V any] struct {
	// Prefix precedes the text of every key in the cluster. Nothing else may be stored under it.
	Prefix string
	// KeyText returns the text of a key. Keys must have the same text exactly if the origin takes them for
	// the same row. The default is the string itself, an integer in decimal, or the result of MarshalText,
	// as for a UUID. Other types need this function, and so do strings whose case the origin ignores.
	KeyText func(K) string
	// TTL is how long the cluster keeps a value. It is at least a millisecond.
	TTL time.Duration
	// TTLOf, if set, chooses the TTL of each loaded value. Zero means TTL, and a value with a negative
	// result is not cached. The result may be a remaining time, so it is raised to at least a millisecond.
	TTLOf func(key K, value V) time.Duration
	// Jitter shortens each TTL by a random share of up to this, such as 0.1, so that separate loads do not
	// expire together. The keys of one call of LoadMany get the same share.
	Jitter float64

	// Load reads a key from the origin. It returns [ErrNotFound] if the origin has no such key. Many
	// callers may wait for its result, so its context belongs to none of them: it has the first one's
	// OpenTelemetry span but no other values, and ends only with LoadTimeout or [CacheOf.Close]. Load may
	// read this cache or others, and must pass its context to them.
	Load func(ctx context.Context, key K) (V, error)
	// LoadMany is like Load for several keys. It leaves out those that the origin does not have, and fails
	// single keys with [KeyErrorsOf]. After ErrNotFound, each key is loaded alone to find the missing ones.
	// Any other error fails a caller who has asked for all these keys, and the keys of other callers are
	// loaded again. If both loaders are set, Load gets the single keys. Otherwise LoadMany gets those of
	// concurrent callers together, so a slow key delays the others.
	LoadMany func(ctx context.Context, keys []K) (map[K]V, error)
	// MaxBatch limits the keys in one call of LoadMany. The default is 100.
	MaxBatch int
	// LoadContext, if set, returns the context of a load with some values from that of the caller who has
	// started it, such as a logger. They must not affect the result, which all callers get. The misses of
	// different callers are then not loaded together.
	LoadContext func(load, caller context.Context) context.Context

	// Encode and Decode convert values. The default is encoding/json. Decode may keep its argument. A value
	// that they would not bring back unchanged fails with [ErrLossy].
	Encode func(V) ([]byte, error)
	Decode func([]byte) (V, error)
	// Version distinguishes values that have the same Go type but must not be mixed. Change it when a custom
	// codec or the meaning of a field changes. A value of another type or Version is a miss.
	Version string
	// Shared lets all callers have the same decoded value from the client's memory, which is faster than a
	// copy. Nobody may then modify a value, or anything that it refers to.
	Shared bool

	// NotFoundTTL is how long the cluster remembers ErrNotFound. By default it does not.
	NotFoundTTL time.Duration
	// RefreshBefore, if set, makes a read of a value that expires within this time start one load in
	// the background. If that fails, a later read tries again.
	RefreshBefore time.Duration
	// StaleIfError, if set, keeps a value for this long after its TTL. Reads return it without an error
	// while its loads fail or are too slow for their deadline. An invalidation removes it.
	StaleIfError time.Duration
	// MaxStale, if set, lets Get ignore the invalidations of this long, so that the client's cache can
	// answer without leases.
	MaxStale time.Duration
	// InDoubtTTL limits how long a value is cached, from the start of its load, after a [CacheOf.Change] of
	// its key has failed or lost its process. A late commit stays unseen for at most this long. The default
	// is 10 seconds. It should exceed the time of a load.
	InDoubtTTL time.Duration

	// LoadTimeout is how long a load may take before another caller takes over. The default is 10 seconds.
	// LoadMany then has a quarter of that, and at most 250 ms, to return its values with [KeyErrorsOf].
	LoadTimeout time.Duration
	// FailurePause limits how long this process repeats the error of a key whose loads keep failing, instead
	// of loading it again. The pause begins with the second failure, and doubles from 50 ms. The default
	// is one second, and a negative value turns it off.
	FailurePause time.Duration
	// MaxLoads limits the concurrent calls of the loader, including those that ignore their timeout. One
	// that waits in a nested read lends its place to nested loads. Further keys wait for up to LoadTimeout,
	// and only while a caller has time left for the load. The default is 256.
	MaxLoads int

	// LoadIfUnavailable makes Get call the loader instead of failing while the cluster is unreachable,
	// overloaded or out of disk space. Such results are not cached, so the origin gets every miss.
	LoadIfUnavailable bool
	// ClusterTimeout limits each request that Get sends to the cluster. The default is 10 seconds, or
	// 2 seconds with LoadIfUnavailable. Once the whole cluster has been silent for that long, reads no
	// longer wait for it. While only some shards are, reads of their keys wait a tenth of it.
	ClusterTimeout time.Duration

	// Logger receives the errors that no caller gets, such as a value that could not be stored, but at
	// most one per second. The default is slog.Default.
	Logger *slog.Logger
}

const (
	defaultLoadTimeout = 10 * time.Second
	defaultInDoubtTTL  = 10 * time.Second
	defaultMaxLoads    = 256
	defaultMaxBatch    = 100
	maxRetryPause      = time.Second
	// defaultFallbackTimeout covers a write that waits for the cache lease of a dead process.
	defaultFallbackTimeout = 2 * time.Second

	// A TTL outside these bounds is a mistake in the unit.
	minTTL, maxTTL = time.Millisecond, 100 * 365 * 24 * time.Hour
)

func (c *ConfigOf[K, V]) validate() error {
	validTTL := func(ttl time.Duration) bool { return minTTL <= ttl && ttl <= maxTTL }
	var problem string
	switch {
	case c.Prefix == "" || c.Load == nil && c.LoadMany == nil:
		problem = "Prefix and either Load or LoadMany are required"
	case !validTTL(c.TTL):
		problem = fmt.Sprintf("TTL must be between 1ms and 100 years, not %v", c.TTL)
	case c.NotFoundTTL != 0 && !validTTL(c.NotFoundTTL):
		problem = fmt.Sprintf("NotFoundTTL must be 0 or between 1ms and 100 years, not %v", c.NotFoundTTL)
	case c.StaleIfError != 0 && !validTTL(c.StaleIfError):
		problem = fmt.Sprintf("StaleIfError must be 0 or between 1ms and 100 years, not %v", c.StaleIfError)
	case c.InDoubtTTL != 0 && !validTTL(c.InDoubtTTL):
		problem = fmt.Sprintf("InDoubtTTL must be 0 or between 1ms and 100 years, not %v", c.InDoubtTTL)
	case !(0 <= c.Jitter && c.Jitter < 1):
		problem = fmt.Sprintf("Jitter must be at least 0 and less than 1, not %v", c.Jitter)
	case c.RefreshBefore >= c.TTL:
		problem = "RefreshBefore must be shorter than TTL"
	case (c.Encode == nil) != (c.Decode == nil):
		problem = "set both Encode and Decode, or neither"
	case min(c.RefreshBefore, c.MaxStale, c.LoadTimeout, c.ClusterTimeout) < 0 || min(c.MaxLoads, c.MaxBatch) < 0:
		problem = "durations, MaxLoads and MaxBatch must not be negative"
	default:
		return nil
	}
	return fmt.Errorf("readthrough: %w: %s", client.ErrInvalid, problem)
}

func (c *ConfigOf[K, V]) setDefaults() (err error) {
	if c.KeyText == nil {
		if c.KeyText, err = codec.KeyText[K](); err != nil {
			return fmt.Errorf("readthrough: %w: %w", client.ErrInvalid, err)
		}
	}
	if c.LoadIfUnavailable {
		c.ClusterTimeout = cmp.Or(c.ClusterTimeout, defaultFallbackTimeout)
	}
	c.ClusterTimeout = cmp.Or(c.ClusterTimeout, client.DefaultTimeout)
	c.LoadTimeout = cmp.Or(c.LoadTimeout, defaultLoadTimeout)
	c.InDoubtTTL = cmp.Or(c.InDoubtTTL, defaultInDoubtTTL)
	c.FailurePause = cmp.Or(c.FailurePause, maxRetryPause)
	c.MaxLoads = cmp.Or(c.MaxLoads, defaultMaxLoads)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.MaxBatch = cmp.Or(c.MaxBatch, defaultMaxBatch)
	if c.LoadMany == nil {
		c.MaxBatch = 1
	}
	return nil
}

func (c *ConfigOf[K, V]) ttlOf(key K, value V) time.Duration {
	if c.TTLOf == nil {
		return c.TTL
	}
	return min(cmp.Or(c.TTLOf(key, value), c.TTL), maxTTL)
}

// retryPause separates the attempts to refresh a value, so that several fit before it expires.
func (c *ConfigOf[K, V]) retryPause() time.Duration {
	return min(cmp.Or(c.RefreshBefore/4, maxRetryPause), maxRetryPause)
}
