package readthrough

import (
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/clienterr"
)

// maxSharedBytes limits the values of two shapes in one key, to stay within the limit of a value.
const maxSharedBytes = 1<<20 - 1<<10

// endClaim stores the result of a flight or else releases its claim. It reports whether the key is known
// not to have been invalidated.
func (c *CacheOf[K, V]) endClaim(ctx context.Context, f *flight, r result) (current bool) {
	defer f.claim.stopRenewing()
	if !f.reloads {
		f.claim.stopRenewing() // On a busy cluster, renewals would only queue behind the next write.
	}
	originFailed := r.err != nil && ctx.Err() == nil && isOriginFailure(r.err)
	switch {
	case r.err == nil:
		current, err := c.storeResult(ctx, f, r)
		if err == nil {
			if !current {
				c.counters.discarded.Add(1)
			}
			return current
		}
		c.warn("a loaded value could not be stored", f.key, err)
		if c.isExpired(f.seen.entry) && !clienterr.IsOutage(err) { // The origin works, so the old value must go (RT9).
			if _, err := c.store(ctx, f, client.OpDelete(c.cfg.Prefix+f.key)); err != nil {
				c.warn("an expired value could not be deleted", f.key, err)
			}
		}
	case errors.Is(r.err, ErrNotFound) && f.seen.outlivesTTL(): // A later outage must not bring it back.
		current, err := c.storeUnchecked(ctx, f, client.OpDelete(c.cfg.Prefix+f.key))
		if err == nil {
			return current
		}
		c.warn("the old value of a missing key could not be deleted", f.key, err)
	case originFailed && f.seen.kind == kindValue && f.seen.outlivesTTL():
		c.warn("a value could not be loaded again, so the old one is retained", f.key, r.err)
		failed := f.seen.entry
		failed.failedAt = c.client.ShardTime().UnixMicro()
		current, err := c.store(ctx, f, client.OpPut(c.cfg.Prefix+f.key, failed.bytes(), client.KeepTTL()))
		if err == nil {
			return current
		}
		c.warn("the failure of a load could not be recorded", f.key, err)
	}
	if f.reloads && c.mayServe(f.seen.entry) {
		pause(ctx, c.cfg.retryPause()) // No caller waits for a refresh, and its claim holds off all processes.
	}
	held, err := f.claim.release(ctx)
	if err != nil {
		c.warn("other processes have to wait until the claim of a failed load expires", f.key, err)
	}
	return held && !f.reloads && (r.err != nil || c.timeLeftInDoubt(f) > 0)
}

// jitterOf returns the share by which TTLs are shortened, given the time and the first key of a write. It
// is the same for all keys of a batch, so that they are loaded together again.
func (c *CacheOf[K, V]) jitterOf(version uint64, key string) float64 {
	return c.cfg.Jitter * rand.New(rand.NewPCG(version, uint64(crc32.ChecksumIEEE([]byte(c.cfg.Prefix+key))))).Float64()
}

// storeResult stores the result of a load as far as the key's mark allows: in full without one, not at all
// while it is live, and otherwise only briefly, since a commit may still arrive (RT11).
func (c *CacheOf[K, V]) storeResult(ctx context.Context, f *flight, r result) (current bool, err error) {
	key := c.cfg.Prefix + f.key
	switch {
	case r.kind == kindNotFound && r.ttl == 0 && f.claim.version != 0:
		expires := f.claim.shardTime().Add(min(time.Since(f.claim.began)+minClaimTTL, c.cfg.InDoubtTTL))
		return c.storeUnchecked(ctx, f, client.OpPut(key, []byte(nothingStart+claimData(f.claim.id, nil)), expiringAt(expires)))
	case r.ttl <= 0:
		return c.storeUnchecked(ctx, f, client.OpDelete(key))
	}
	if other := f.seen.other; other != nil && !c.isExpired(*other) && len(r.data)+len(other.data) <= maxSharedBytes {
		r.other = other
	}
	mark, guard := markKey(c.cfg.Prefix, f.key), c.guardOf(f)
	unmarked := c.client.Txn().If(guard...).If(client.KeyAbsent(mark)).Then(c.putAnswer(key, r)).Else(client.OpGet(mark))
	outcome, err := c.commit(ctx, unmarked)
	if err != nil || outcome.FailedCompare <= len(guard) {
		return outcome.Succeeded, err
	}
	if !outcome.ResultsLost {
		if until := parseWriters(outcome.Results[0].Value).liveUntil(); until.After(c.client.ShardTime()) {
			return c.storeUnchecked(ctx, f, client.OpPut(key, []byte(changingStart), expiringAt(until)))
		}
	}
	if f.claim.version == 0 { // Without a claim, nothing says when the load began.
		return c.storeUnchecked(ctx, f, client.OpDelete(key))
	}
	expires := f.claim.shardTime().Add(min(r.ttl, c.cfg.InDoubtTTL))
	if r.other != nil && r.other.expires.Before(expires) { // Its bound must not depend on a reader's clock.
		expires = r.other.expires
	}
	r.shape = c.codec.Shape()
	return c.storeUnchecked(ctx, f, client.OpPut(key, r.bytes(), expiringAt(expires)))
}

// timeLeftInDoubt is how much longer the result of a flight's load is good if its key is marked.
func (c *CacheOf[K, V]) timeLeftInDoubt(f *flight) time.Duration {
	return c.cfg.InDoubtTTL - time.Since(f.claim.began)
}

// storeUnchecked is store for a key that may be marked. A commit can then have outdated a slow load
// without an invalidation, so the callers that came during it must load again (RT11).
func (c *CacheOf[K, V]) storeUnchecked(ctx context.Context, f *flight, write client.Op) (current bool, err error) {
	inTime := c.timeLeftInDoubt(f) > 0
	current, err = c.store(ctx, f, write)
	return current && inTime, err
}

// putAnswer returns the operation that stores a value or an absence for its whole TTL.
func (c *CacheOf[K, V]) putAnswer(key string, r result) client.Op {
	if r.ttl <= 0 {
		return client.OpDelete(key)
	}
	r.shape = c.codec.Shape()
	if r.kind == kindValue {
		r.retention = min(c.cfg.StaleIfError, maxTTL-r.ttl)
	}
	// Jitter, or a TTLOf that returns a remaining time, can leave less than the client accepts.
	return client.OpPut(key, r.bytes(), client.WithTTL(max(r.ttl+r.retention, minTTL)))
}

// guardOf holds if a flight's key has not been invalidated since its load began (RT2). A reload claim is
// left to expire, since it belongs to a version that is gone either way.
func (c *CacheOf[K, V]) guardOf(f *flight) []client.Compare {
	if f.reloads {
		return []client.Compare{client.VersionIs(c.cfg.Prefix+f.key, f.seen.version)}
	}
	return f.claim.isHeld()
}

// store writes a flight's key, and reports whether the guard has allowed that.
func (c *CacheOf[K, V]) store(ctx context.Context, f *flight, write client.Op) (current bool, err error) {
	r, err := c.commit(ctx, c.client.Txn().If(c.guardOf(f)...).Then(write))
	return r.Succeeded, err
}

func (c *CacheOf[K, V]) commit(ctx context.Context, txn *client.Txn) (client.TxnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	began := time.Now()
	r, err := txn.Commit(ctx, client.CrossSlot())
	if err == nil {
		c.storeTime.Store(int64(time.Since(began)))
	}
	return r, err
}
