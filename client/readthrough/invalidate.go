package readthrough

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
)

// Invalidate removes keys, and keeps the loads in progress from being stored. It is for changes that the
// origin has already committed, such as those of another program. Prefer [CacheOf.Change] for your own,
// because a process can die before it has called Invalidate.
//
// It continues after ctx has ended, for up to ten seconds. If it fails, retry it: the old value may
// otherwise stay until its TTL ends.
func (c *CacheOf[K, V]) Invalidate(ctx context.Context, keys ...K) error {
	texts, err := c.textsOf(keys)
	if err == nil {
		stored := make([]string, len(texts))
		for i, key := range texts {
			stored[i] = c.cfg.Prefix + key
		}
		ctx, cancel := outlive(ctx)
		defer cancel()
		_, err = c.client.DeleteMany(ctx, stored)
		c.failures.forget(texts...)
	}
	if err != nil {
		return fmt.Errorf("readthrough: invalidate: %w", err)
	}
	return nil
}

// InvalidatePrefix is like Invalidate for all keys whose text begins with prefix. It takes time in
// proportion to their number, and continues after ctx has ended for as long as it makes progress.
func (c *CacheOf[K, V]) InvalidatePrefix(ctx context.Context, prefix string) error {
	defer c.failures.forgetAll()
	keys, marks := client.Prefix(c.cfg.Prefix+prefix), c.cfg.Prefix+markFolder
	// The marks stay, because the changes that they stand for may still commit (RT11).
	for _, part := range []client.Keys{keys.Within("", marks), keys.Within(database.PrefixEnd(marks), "")} {
		if _, err := c.client.DeleteRange(context.WithoutCancel(ctx), part, nil); err != nil {
			return fmt.Errorf("readthrough: invalidate the prefix %q: %w", c.cfg.Prefix+prefix, err)
		}
	}
	return nil
}

// InvalidateAll is InvalidatePrefix for every key of the cache.
func (c *CacheOf[K, V]) InvalidateAll(ctx context.Context) error { return c.InvalidatePrefix(ctx, "") }

// textsOf returns the distinct texts of some keys.
func (c *CacheOf[K, V]) textsOf(keys []K) (texts []string, err error) {
	seen := make(map[string]bool, len(keys))
	for _, key := range keys {
		text := c.cfg.KeyText(key)
		if err := checkKey(text); err != nil {
			return nil, err
		}
		if !seen[text] {
			seen[text] = true
			texts = append(texts, text)
		}
	}
	return texts, nil
}

// outlive returns the context of an invalidation, which a caller that hangs up must not cancel. A later
// deadline than the default one still counts.
func outlive(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := client.DefaultTimeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = max(timeout, time.Until(deadline))
	}
	return context.WithTimeout(context.WithoutCancel(ctx), timeout)
}
