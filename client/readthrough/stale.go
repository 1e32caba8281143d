package readthrough

import (
	"context"
	"errors"
	"time"
)

// isExpired reports whether an answer has outlived its TTL.
func (c *CacheOf[K, V]) isExpired(e entry) bool {
	return e.outlivesTTL() && !c.client.ShardTime().Before(e.expires)
}

// isUsableIfError applies this cache's StaleIfError, which may be shorter than that of the entry's writer.
func (c *CacheOf[K, V]) isUsableIfError(e entry) bool {
	return e.isAnswer() && !c.isExpired(e) || e.kind == kindValue && c.client.ShardTime().Before(e.expires.Add(c.cfg.StaleIfError))
}

// mayServe reports whether an entry answers a read without a load. A failure counts until the next
// attempt can have ended, so that callers wait only once for an origin that hangs.
func (c *CacheOf[K, V]) mayServe(e entry) bool {
	if !c.isExpired(e) {
		return e.isAnswer()
	}
	return e.failedAt != 0 && c.sinceFailure(e)-2*maxRetryPause < c.cfg.LoadTimeout && c.isUsableIfError(e)
}

func (c *CacheOf[K, V]) sinceFailure(e entry) time.Duration {
	return c.client.ShardTime().Sub(time.UnixMicro(e.failedAt))
}

// isOriginFailure is false for the errors of a load that a stale value must not hide.
func isOriginFailure(err error) bool {
	return !errors.Is(err, ErrCycle) && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrNotFound)
}

// reloadOrServeStale resolves lookups that have found expired values. After a failure it reads them again,
// since they may have been invalidated meanwhile (RT6). It saves a fifth of the caller's time for that.
func (c *CacheOf[K, V]) reloadOrServeStale(ctx context.Context, lookups []*lookup) {
	shorter := ctx
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		shorter, cancel = context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/5))
		defer cancel()
	}
	c.share(shorter, lookups, nil)
	var failed, unfinished []*lookup
	var stored []string
	for _, l := range lookups {
		switch {
		case l.err == nil:
		case l.atOrigin && isOriginFailure(l.err):
			failed, stored = append(failed, l), append(stored, c.cfg.Prefix+l.key)
		case errors.Is(l.err, shorter.Err()):
			unfinished = append(unfinished, l)
		}
	}
	for i, r := range c.read(ctx, stored...) {
		if l := failed[i]; c.isUsableIfError(r.entry) {
			l.entry, l.err = r.entry, nil
		} else if errors.Is(l.err, shorter.Err()) {
			unfinished = append(unfinished, l)
		}
	}
	c.share(ctx, unfinished, nil)
}
