package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	lockTTL = 5 * time.Second
	// fencedClients would queue for longer than lockTTL if they had to take turns.
	fencedClients = 128
	fencedPause   = 2 * time.Second
	// dispatchers check a key so often that one of them has it locked at any time.
	dispatchers = 16
)

// hotKey is dealt to each shard in turn, because the order of the shards decides how long it is locked.
func (l *liveness) hotKey() string {
	keys := l.keyPerShard("hot/")
	return keys[l.plan.Variant%uint64(len(keys))]
}

// putIf writes a client's own key under a condition on the hot key.
func (l *liveness) putIf(ctx context.Context, condition client.Compare, writer int) (client.TxnResult, error) {
	return l.kv.Txn().If(condition).Then(client.OpPut(fmt.Sprint("writer/", writer), nil)).Commit(ctx, client.CrossSlot())
}

// fenceWriters guards the writes of many clients with one lock, which its holder must be able to renew.
func (l *liveness) fenceWriters() {
	var held *lock.Lease
	acquired := l.demand("the acquisition of a lock", requestBound, func(ctx context.Context) (err error) {
		held, err = lock.TryLock(ctx, l.kv, l.hotKey(), lock.WithTTL(lockTTL))
		return err
	})
	if !acquired {
		return
	}
	stop := l.start(fencedClients, func(running context.Context, i int) {
		l.rest(time.Duration(i) * fencedPause / fencedClients) // so that the key is never unlocked
		l.repeat(running, "a fenced write", fencedPause, func(ctx context.Context) error {
			result, err := l.putIf(ctx, held.Guard(), i)
			if err == nil && !result.Succeeded {
				err = lock.ErrLost
			}
			return errors.Join(err, held.Err())
		})
	})
	l.rest(pressureTime)
	stop()
	l.demand("the release of a lock", requestBound, held.Unlock)
}

// checkDeadOwner keeps asking whether a dead client's ephemeral key exists, which must not keep it alive.
func (l *liveness) checkDeadOwner() {
	key := l.hotKey()
	defer l.start(dispatchers, func(running context.Context, i int) {
		l.repeat(running, "a check of an ephemeral key", time.Duration(1+i)*time.Millisecond, func(ctx context.Context) error {
			_, err := l.putIf(ctx, client.KeyPresent(key), i)
			return err
		})
	})()
	l.demandExpiry("the expiry of a checked ephemeral key", key, l.putAbandoned)
}

// updateBusyKey runs Updates that read a key, which changes several times during each of their runs.
func (l *liveness) updateBusyKey() {
	key := l.hotKey()
	defer l.start(1, func(running context.Context, _ int) {
		l.repeat(running, "an add to a busy key", l.plan.SyncTime, func(ctx context.Context) error {
			_, err := l.kv.Add(ctx, key, 1)
			return err
		})
	})()
	defer l.start(1+l.rng.IntN(3), func(running context.Context, i int) {
		l.repeat(running, "an Update of a busy key", time.Second, func(ctx context.Context) error {
			return l.kv.Update(ctx, func(tx *client.Tx) error {
				item, err := tx.Get(key)
				if err != nil && !errors.Is(err, client.ErrNotFound) {
					return err
				}
				tx.Put(fmt.Sprint("copy/", i), item.Value)
				return clock.Sleep(ctx, 8*l.plan.SyncTime)
			})
		})
	})()
	l.rest(pressureTime)
}
