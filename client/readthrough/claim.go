package readthrough

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/clienterr"
)

const (
	// minClaimTTL is how long a dead process usually delays the others. A key with so short a TTL gets no
	// cache lease, so storing a result waits for no holder.
	minClaimTTL = 2 * time.Second
	// writesPerClaimTTL stretches claims on a slow cluster, where none would last until its store.
	writesPerClaimTTL = 4
	renewalsPerTTL    = 4
	// slowClaim is the least time for which a claim keeps its permit while it waits for its shard.
	slowClaim = 100 * time.Millisecond
	// pollEvery matters for reload claims, and if the watch of a key is refused or stalls.
	pollEvery = 250 * time.Millisecond
	// maxWatchedKeys is the limit of one watch.
	maxWatchedKeys = 256
)

// claim is the right to store the result of one load.
type claim struct {
	client       *client.Client
	key          string      // with the prefix
	id           string      // shared by the claims of a batch
	version      uint64      // of its first write
	renewed      atomic.Bool // or may have been, so its version says nothing
	began        time.Time
	ttl          time.Duration
	stopRenewing func()
}

// claim fails with client.ErrConditionFailed if the key is no longer as the flight has seen it.
func (c *CacheOf[K, V]) claim(ctx context.Context, f *flight, id string) (*claim, error) {
	own := &claim{
		client: c.client, key: f.claimKey, id: id, began: time.Now(),
		ttl: max(minClaimTTL, writesPerClaimTTL*time.Duration(c.storeTime.Load())),
	}
	if f.reloads { // Another process may have finished during the wait for a permit.
		if r := c.read(ctx, c.cfg.Prefix+f.key)[0]; r.version != f.seen.version {
			return nil, cmp.Or(r.err, client.ErrConditionFailed)
		}
	}
	unchanged := client.IfAbsent()
	if f.holder.kind != kindAbsent {
		unchanged = client.IfVersion(f.holder.version)
	}
	limited, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	began := time.Now()
	r, err := c.client.Put(limited, own.key, own.value(nil), unchanged, client.WithTTL(own.ttl))
	if f.reloads && clienterr.ClassOf(err) == clienterr.Full {
		// The old value must still be replaced or removed, and its version guards that without a claim (RT2).
		c.warn(noRoom, f.key, err)
		own.stopRenewing = func() {}
		return own, nil
	}
	if err != nil {
		return nil, err
	}
	c.claimTime.Store(int64(time.Since(began)))
	own.version = r.Version
	own.stopRenewing = own.keepAlive(ctx)
	return own, nil
}

// shardTime precedes the load, so no delay of this process or its requests extends a TTL that counts from it.
func (c *claim) shardTime() time.Time { return time.UnixMicro(int64(c.version)) }

func (c *claim) value(awaited []string) []byte { return []byte(claimStart + claimData(c.id, awaited)) }

// isHeld compares only the ID of a claim that was renewed, since renewals change the list after it.
func (c *claim) isHeld() []client.Compare {
	if !c.renewed.Load() {
		return []client.Compare{client.VersionIs(c.key, c.version)}
	}
	start := claimStart + c.id
	return []client.Compare{client.ValueAbove(c.key, []byte(start)), client.ValueBelow(c.key, []byte(start+"!"))}
}

// keepAlive renews the claim until it is lost or stop is called.
func (c *claim) keepAlive(ctx context.Context) (stop func()) {
	return spawn(ctx, func(ctx context.Context) {
		stored := c.value(nil) // nil while it is unknown
		for pause(ctx, c.ttl/renewalsPerTTL) {
			c.renewed.Store(true)
			// After an error, the next renewal may still be in time. The store reports one that lasts.
			value := c.value(waits.claimsAwaitedBy(c.id))
			if bytes.Equal(value, stored) { // Only this form passes a user's rate limit (UL3).
				r, err := c.client.Txn().If(client.ValueIs(c.key, value)).Then(client.OpExpire(c.key, c.ttl)).Commit(ctx)
				if err != nil || r.Succeeded {
					continue
				}
			}
			r, err := c.client.Txn().If(c.isHeld()...).Then(client.OpPut(c.key, value, client.WithTTL(c.ttl))).Commit(ctx)
			if stored = value; err != nil {
				stored = nil
			} else if !r.Succeeded {
				return
			}
		}
	})
}

// release lets another process load at once, even if the cache is closing.
func (c *claim) release(ctx context.Context) (held bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.ttl/2)
	defer cancel()
	r, err := c.client.Txn().If(c.isHeld()...).Then(client.OpDelete(c.key)).Commit(ctx)
	return r.Succeeded, err
}

// watch signals once the watch of some keys is established, and after every change or error.
func watch(ctx context.Context, c *client.Client, keys []string) (changed <-chan struct{}, stop func()) {
	watched := make([]client.Keys, min(len(keys), maxWatchedKeys))
	for i := range watched {
		watched[i] = client.Key(keys[i])
	}
	signal := make(chan struct{}, 1)
	return signal, spawn(ctx, func(ctx context.Context) {
		for range c.WatchMany(ctx, watched, client.KeysOnly()) {
			select {
			case signal <- struct{}{}:
			default:
			}
		}
	})
}

// spawn runs work in a goroutine. The result cancels it and waits for it.
func spawn(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
