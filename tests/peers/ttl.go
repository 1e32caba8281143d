package main

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/client"
)

// putWithTTL rewrites a key with a TTL that does not end during the run. Leaders remove the previous
// expiration times once a minute, so only long rounds include that work.
func putWithTTL(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	_, err := c.store.(ringfortStore).c.Put(ctx, key(i), c.values.Fill(c.value), client.WithTTL(30*24*time.Hour))
	return err
}
