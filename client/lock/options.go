package lock

import (
	"fmt"
	"os"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	defaultTTL = 15 * time.Second
	minTTL     = time.Second
	// maxValue keeps the key's value far below what a shard repeats of a lost answer.
	maxValue = 1024
)

// Option configures Lock, TryLock and Do.
type Option func(*config)

type config struct {
	value string
	ttl   time.Duration
}

// WithTTL sets how long the lock remains held after its holder crashes. The minimum is one
// second and the default is 15 seconds. The lock is renewed three times per TTL. A shorter
// TTL gives faster failover, and a longer TTL survives longer outages. Use at least five
// seconds to keep the lock when a node fails.
func WithTTL(d time.Duration) Option { return func(c *config) { c.ttl = d } }

// WithValue sets the description of the holder that [Current] and [Observe] report. In an
// election this is typically the leader's address. The limit is 1 KiB. The default is the
// host name and process ID.
func WithValue(value string) Option { return func(c *config) { c.value = value } }

func newConfig(key string, opts []Option) (config, error) {
	cfg := config{ttl: defaultTTL}
	for _, opt := range opts {
		opt(&cfg)
	}
	if cfg.value == "" {
		host, err := os.Hostname()
		if err != nil {
			host = "unknown"
		}
		cfg.value = fmt.Sprintf("%s/%d", host, os.Getpid())
	}
	refuse := func(format string, args ...any) (config, error) {
		return cfg, &client.Error{Op: "lock", Key: key, Kind: client.ErrInvalid, Err: fmt.Errorf(format, args...)}
	}
	if cfg.ttl < minTTL {
		return refuse("the TTL must be at least %v, not %v", minTTL, cfg.ttl)
	}
	if len(cfg.value) > maxValue {
		return refuse("the holder's value has %d bytes, the limit is %d", len(cfg.value), maxValue)
	}
	return cfg, nil
}

// safetyMargin is how much earlier than its TTL a lock stops to be certain. The TTL counts by
// shard time, which is stepped up to the voters' wall clocks when another leader takes
// over. So a key may be gone earlier than by the holder's clock: by as far as those
// clocks are apart, and 100 ms that a leader's own may drift before it asks the others
// again. Beyond that, clocks differ in pace, by far less than a twentieth.
func safetyMargin(ttl time.Duration) time.Duration { return 250*time.Millisecond + ttl/20 }
