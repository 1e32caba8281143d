package readthrough

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	// minClaimTTL is how long a dead process usually delays the others. A key with so short a TTL gets no
	// cache lease, so storing a result waits for no holder.
	minClaimTTL = 2 * time.Second
	// writesPerClaimTTL stretches claims on a slow cluster, where none would last until its store.
	writesPerClaimTTL = 4
	renewEvery        = minClaimTTL / 4
	// slowClaim is how long a claim keeps its permit while it waits for its shard. Otherwise the keys of
	// a failing shard would take all permits.
	slowClaim = 100 * time.Millisecond
	// pollEvery matters only if the watch of a claim is refused or stalls.
	pollEvery = 250 * time.Millisecond
)

// claim is the right to store the result of one load.
type claim struct {
	client *client.Client
	key    string // with the prefix
	id     []byte
	ttl    time.Duration
	guard  client.Compare
	permit *permit
}

// claim fails with client.ErrConditionFailed if the key is no longer as it was seen. It waits for a permit
// first, so that a busy process leaves the key to others.
func (c *Cache[V]) claim(ctx context.Context, key string, seen entry) (*claim, error) {
	own := &claim{
		client: c.client, key: c.cfg.Prefix + key, id: []byte(rand.Text()), permit: c.newPermit(),
		ttl: max(minClaimTTL, writesPerClaimTTL*time.Duration(c.storeTime.Load())),
	}
	if err := own.permit.acquire(ctx); err != nil {
		return nil, err
	}
	stop := spawn(ctx, func(ctx context.Context) {
		if pause(ctx, slowClaim) {
			own.permit.release()
		}
	})
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	mark, unchanged := entry{kind: kindClaim, data: own.id}.bytes(), client.IfAbsent()
	if seen.kind != kindAbsent {
		unchanged = client.IfVersion(seen.version)
	}
	if _, err := c.client.Put(ctx, own.key, mark, unchanged, client.WithTTL(own.ttl)); err != nil {
		own.permit.release()
		return nil, err
	}
	own.guard = client.ValueIs(own.key, mark)
	return own, nil
}

// keepAlive renews the claim until it is lost or stop is called.
func (c *claim) keepAlive(ctx context.Context) (stop func()) {
	return spawn(ctx, func(ctx context.Context) {
		for pause(ctx, renewEvery) {
			// After an error, the next renewal may still be in time. The store reports one that lasts.
			r, err := c.client.Txn().If(c.guard).Then(client.OpExpire(c.key, c.ttl)).Commit(ctx)
			if err == nil && !r.Succeeded {
				return
			}
		}
	})
}

// release lets another process load at once, even if the cache is closing.
func (c *claim) release(ctx context.Context) (held bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.ttl/2)
	defer cancel()
	r, err := c.client.Txn().If(c.guard).Then(client.OpDelete(c.key)).Commit(ctx)
	return r.Succeeded, err
}

// watch signals once the watch of a key is established, and after every change or error.
func watch(ctx context.Context, c *client.Client, key string) (changed <-chan struct{}, stop func()) {
	signal := make(chan struct{}, 1)
	return signal, spawn(ctx, func(ctx context.Context) {
		for range c.Watch(ctx, client.Key(key), client.KeysOnly()) {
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
