package readthrough

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	// claimTTL is how long a dead process delays the others. A key with so short a TTL gets no cache
	// lease, so storing a result waits for no holder. A claim that is lost early costs only a second load.
	claimTTL   = 2 * time.Second
	renewEvery = claimTTL / 4
	// pollEvery matters only if the watch of a claim is refused or stalls.
	pollEvery = 250 * time.Millisecond
)

// claim is the right to store the result of one load.
type claim struct {
	client *client.Client
	key    string // with the prefix
	guard  client.Compare
}

// claim fails with client.ErrConditionFailed if the key exists.
func (c *Cache[V]) claim(ctx context.Context, key string) (claim, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	key = c.cfg.Prefix + key
	mark := entry{kindClaim, []byte(rand.Text())}.bytes()
	_, err := c.client.Put(ctx, key, mark, client.IfAbsent(), client.WithTTL(claimTTL))
	return claim{c.client, key, client.ValueIs(key, mark)}, err
}

// keepAlive renews the claim until it is lost or stop is called.
func (c claim) keepAlive(ctx context.Context) (stop func()) {
	return spawn(ctx, func(ctx context.Context) {
		for pause(ctx, renewEvery) {
			// After an error, the next renewal may still be in time. The store reports one that lasts.
			r, err := c.client.Txn().If(c.guard).Then(client.OpExpire(c.key, claimTTL)).Commit(ctx)
			if err == nil && !r.Succeeded {
				return
			}
		}
	})
}

// release lets another process load at once, even if the cache is closing.
func (c claim) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewEvery)
	defer cancel()
	_, err := c.client.Txn().If(c.guard).Then(client.OpDelete(c.key)).Commit(ctx)
	return err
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
