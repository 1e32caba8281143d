package keyspace

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/client"
)

// Lifetimes tells the remaining TTLs of items. Their expiration times are in cluster time, which can be far
// from this machine's clock.
type Lifetimes struct {
	Client *client.Client
	known  bool
	ahead  time.Duration // of cluster time
}

// Left returns the TTL that an item had at a time of this machine's clock. It can be negative.
func (l *Lifetimes) Left(ctx context.Context, item client.Item, at time.Time) time.Duration {
	if !l.known {
		// TTL reveals the client's estimate of cluster time. If the key has expired by now, the next one will do.
		r, err := l.Client.TTL(ctx, item.Key, client.Any())
		if err == nil && r.Left > 0 {
			l.known, l.ahead = true, time.Until(r.Expires)-r.Left
		}
	}
	return item.Expires.Sub(at) - l.ahead
}
