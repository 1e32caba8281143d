package sim

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
)

// updateInBursts starts many Updates of one key at once (TX14). All must commit if there is time for
// that. An overload must still commit at half of the serial rate, and leave few calls in doubt.
func (l *liveness) updateInBursts() {
	const samples, overloadTime = 8, requestBound / 2
	began := time.Now()
	for i := range samples {
		if !l.demand("an Update before a burst", requestBound, func(ctx context.Context) error { return l.updateHotKey(ctx, i) }) {
			return
		}
	}
	each := time.Since(began) / samples
	l.start(int(requestBound/3/each), func(_ context.Context, i int) {
		l.demand("an Update in a burst", requestBound, func(ctx context.Context) error { return l.updateHotKey(ctx, i) })
	})()

	l.demand("an overload of Updates", requestBound, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, overloadTime)
		defer cancel()
		serial := int64(overloadTime / each)
		calls := 8 * serial
		var committed, inDoubt atomic.Int64
		l.start(int(calls), func(_ context.Context, i int) {
			if err := l.updateHotKey(ctx, i); err == nil {
				committed.Add(1)
			} else if errors.Is(err, client.ErrInDoubt) {
				inDoubt.Add(1)
			}
		})()
		if committed.Load() < serial/2 || inDoubt.Load() > calls/50 {
			return fmt.Errorf("%d of %d calls have committed and %d are in doubt; one caller would commit %d", committed.Load(), calls, inDoubt.Load(), serial)
		}
		return nil
	})
}

func (l *liveness) updateHotKey(ctx context.Context, caller int) error {
	key, clients := l.hotKey(), l.s.loads.clients[:2]
	return clients[caller%len(clients)].Update(ctx, func(tx *client.Tx) error {
		_, _ = tx.Get(key) // any error but ErrNotFound keeps the run from committing
		tx.Put(key, nil)
		tx.Put(fmt.Sprint("burst/", caller), nil)
		return nil
	})
}
