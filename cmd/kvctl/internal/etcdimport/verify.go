package etcdimport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// ErrDiffers means that the verification has failed.
var ErrDiffers = errors.New("the copy differs from the source")

// verify compares all keys at the copied revision, and then copies and compares the leases.
func (c *copier) verify(ctx context.Context) error {
	c.Progress.Phase(fmt.Sprintf("verifying revision %d", c.revision()))
	next, stop := iter.Pull2(c.target.keys(ctx))
	defer stop()
	used := make(map[int64]bool)
	c.keys = 0
	for want, err := range c.source.keys(ctx, c.revision()) {
		if err != nil {
			return err
		}
		got, err, _ := next()
		if err != nil {
			return err
		}
		if !equal(got, want) {
			return fmt.Errorf("%w at revision %d, at or before the key %.200q", ErrDiffers, c.revision(), want.Key)
		}
		if want.Lease != 0 {
			used[want.Lease] = true
		}
		c.keys++
		c.Progress.Add(1)
	}
	extra, err, more := next()
	if err != nil {
		return err
	}
	if more {
		return fmt.Errorf("%w at revision %d: only the copy has the key %.200q", ErrDiffers, c.revision(), extra.Key)
	}
	return c.copyLeases(ctx, used)
}

func equal(a, b mvcc.KeyValue) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) &&
		a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision && a.Version == b.Version && a.Lease == b.Lease
}

// endedTTL is given to a lease that has ended since the copied revision, so that its keys expire.
const endedTTL = 1

// sourceLeases returns the TTLs of the source's leases, and of those that the copied keys use.
func (c *copier) sourceLeases(ctx context.Context, used map[int64]bool) (map[int64]int64, error) {
	ids, err := c.source.leaseIDs(ctx)
	if err != nil {
		return nil, err
	}
	ids = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(ids, maps.Keys(used)))))
	ttls, err := c.source.grantedTTLs(ctx, ids)
	leases := make(map[int64]int64)
	for i, id := range ids {
		if ttls[i] > 0 || used[id] {
			leases[id] = max(ttls[i], endedTTL)
		}
	}
	return leases, err
}

func (c *copier) copyLeases(ctx context.Context, used map[int64]bool) error {
	want, err := c.sourceLeases(ctx, used)
	if err != nil {
		return err
	}
	var revocations, grants []mvcc.Request
	for id, ttl := range c.leases {
		switch {
		case want[id] == ttl:
		case !used[id]:
			revocations = append(revocations, &mvcc.Revoke{ID: id})
		case want[id] == endedTTL:
			want[id] = ttl
		default: // a revocation would delete its keys
			return errLeaseReplaced
		}
	}
	for id, ttl := range want {
		if c.leases[id] != ttl {
			grants = append(grants, &mvcc.Grant{ID: id, TTL: ttl})
		}
	}
	if err := c.target.doAll(ctx, revocations); err != nil {
		return err
	}
	if err := c.target.doAll(ctx, grants); err != nil {
		return err
	}
	if c.leases, err = c.target.leases(ctx); err != nil {
		return err
	}
	if !maps.Equal(c.leases, want) {
		return fmt.Errorf("%w in its leases", ErrDiffers)
	}
	return nil
}

// behind reports whether the source has a revision or a lease that the copy lacks.
func (c *copier) behind(ctx context.Context) (bool, error) {
	ids, err := c.source.leaseIDs(ctx)
	if err != nil {
		return false, err
	}
	head, err := c.source.revision(ctx)
	return head != c.revision() || slices.ContainsFunc(ids, func(id int64) bool { return c.leases[id] == 0 }), err
}
