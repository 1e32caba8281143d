package readthrough

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringfort/ringfort/client"
)

// Config describes a cache. Prefix, TTL and Load are required.
type Config[V any] struct {
	// Prefix precedes every key in the cluster. Nothing else may be stored under it.
	Prefix string
	// TTL is how long the cluster keeps a value. It is at least a millisecond.
	TTL time.Duration
	// Load reads a key, without the prefix, from the origin. It returns [ErrNotFound] if the origin has
	// no such key. Its context has the values of one caller's context, but ends only with LoadTimeout
	// or [Cache.Close], since other callers wait for the result too.
	Load func(ctx context.Context, key string) (V, error)

	// Encode and Decode convert values. The default is encoding/json. Decode may keep its argument.
	Encode func(V) ([]byte, error)
	Decode func([]byte) (V, error)

	// NotFoundTTL is how long the cluster remembers ErrNotFound. By default it does not.
	NotFoundTTL time.Duration
	// RefreshBefore, if set, makes a read of a value that expires within this time start one load in
	// the background. If that fails, the value expires as usual.
	RefreshBefore time.Duration
	// MaxStale, if set, lets Get ignore the invalidations of this long, so that the client's cache can
	// answer without leases.
	MaxStale time.Duration

	// LoadTimeout is how long a load may take before another caller takes over. The default is 10 seconds.
	LoadTimeout time.Duration
	// MaxLoads limits the concurrent calls of Load, including those that ignore their timeout. Further
	// keys wait for up to LoadTimeout. The default is 256.
	MaxLoads int

	// LoadIfUnavailable makes Get call the loader instead of failing while the cluster is unreachable,
	// overloaded or out of disk space. Such results are not cached, so the origin gets every miss.
	LoadIfUnavailable bool
	// ClusterTimeout limits each request that Get sends to the cluster. The default is 10 seconds, or
	// 2 seconds with LoadIfUnavailable. During an outage, reads then wait a tenth of it. A caller whose
	// deadline is shorter than that never falls back.
	ClusterTimeout time.Duration

	// Logger receives the errors that no caller gets, such as a value that could not be stored, but at
	// most one per second. The default is slog.Default.
	Logger *slog.Logger
}

const (
	defaultLoadTimeout = 10 * time.Second
	defaultMaxLoads    = 256
	// defaultFallbackTimeout covers a write that waits for the cache lease of a dead process.
	defaultFallbackTimeout = 2 * time.Second

	// A TTL outside these bounds is a mistake in the unit.
	minTTL, maxTTL = time.Millisecond, 100 * 365 * 24 * time.Hour
)

func (c *Config[V]) validate() error {
	validTTL := func(ttl time.Duration) bool { return minTTL <= ttl && ttl <= maxTTL }
	var problem string
	switch {
	case c.Prefix == "" || c.Load == nil:
		problem = "Prefix and Load are required"
	case !validTTL(c.TTL):
		problem = fmt.Sprintf("TTL must be between 1ms and 100 years, not %v", c.TTL)
	case c.NotFoundTTL != 0 && !validTTL(c.NotFoundTTL):
		problem = fmt.Sprintf("NotFoundTTL must be 0 or between 1ms and 100 years, not %v", c.NotFoundTTL)
	case c.RefreshBefore >= c.TTL:
		problem = "RefreshBefore must be shorter than TTL"
	case (c.Encode == nil) != (c.Decode == nil):
		problem = "set both Encode and Decode, or neither"
	case min(c.RefreshBefore, c.MaxStale, c.LoadTimeout, c.ClusterTimeout) < 0 || c.MaxLoads < 0:
		problem = "durations and MaxLoads must not be negative"
	default:
		return nil
	}
	return fmt.Errorf("readthrough: %w: %s", client.ErrInvalid, problem)
}

func (c *Config[V]) setDefaults() {
	if c.Encode == nil {
		c.Encode = func(value V) ([]byte, error) { return json.Marshal(value) }
		c.Decode = func(data []byte) (value V, err error) {
			err = json.Unmarshal(data, &value)
			return value, err
		}
	}
	if c.LoadIfUnavailable {
		c.ClusterTimeout = cmp.Or(c.ClusterTimeout, defaultFallbackTimeout)
	}
	c.ClusterTimeout = cmp.Or(c.ClusterTimeout, client.DefaultTimeout)
	c.LoadTimeout = cmp.Or(c.LoadTimeout, defaultLoadTimeout)
	c.MaxLoads = cmp.Or(c.MaxLoads, defaultMaxLoads)
	c.Logger = cmp.Or(c.Logger, slog.Default())
}
