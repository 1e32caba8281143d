package kvtest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

func wantReused(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, client.ErrReusedID) || !errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrInDoubt) {
		t.Errorf("%s: got %v, want ErrReusedID", what, err)
	}
}

func TestP3_AReusedRequestIDIsRefused(t *testing.T) {
	s := NewServer(t)
	ctx, c := within(t), s.Client()
	id := client.WithRequestID(c.NewRequestID())
	original := put(t, c, "{r}a", "1", id)
	wantReused(t, "another key", errorOf(c.Put(ctx, "{r}b", nil, id)))
	wantReused(t, "an add", errorOf(c.Add(ctx, "{r}c", 5, id)))
	wantReused(t, "a delete of the same key", errorOf(c.Delete(ctx, "{r}a", id)))
	want(t, "keys", len(keysOf(t, c.Scan(ctx, client.All()))), 1)

	retry := put(t, s.Client(), "{r}a", "recomputed after a restart", id, client.WithTTL(time.Hour))
	want(t, "the first result", retry.Repeated && retry.Version == original.Version, true)
	want(t, "the value", text(t, c, "{r}a"), "1")

	s.FailNext(Match{}, client.ErrReusedID)
	wantReused(t, "an injected fault", errorOf(c.Put(ctx, "k", nil)))
}

func increments(c *client.Client, keys ...string) *client.Txn {
	txn := c.Txn()
	for _, key := range keys {
		txn.Then(client.OpAdd(key, 1))
	}
	return txn
}

func TestP3_TheRequestIDOfATransactionCoversTheKeysOfAllShards(t *testing.T) {
	for _, shards := range []int{1, DefaultShards} {
		ctx, c := within(t), NewServer(t, WithShards(shards)).Client()
		id := client.WithRequestID(c.NewRequestID())
		commit := func(keys ...string) error { return errorOf(increments(c, keys...).Commit(ctx, client.CrossSlot(), id)) }
		want(t, "the first attempt", commit(first, second), nil)
		wantReused(t, "another second key", commit(first, third))
		want(t, "a retry in another order", commit(second, first), nil)
		want(t, "the counters", text(t, c, first)+text(t, c, second), "11")
		want(t, "keys", len(keysOf(t, c.Scan(ctx, client.All()))), 2)
	}
}

func TestP3_ATransactionDoesNotCommitIfItsIDWasTakenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := steppedServer(t)
		c := s.Client()
		id := client.WithRequestID(c.NewRequestID())
		s.cfg.failpoints.Hook(func(n failpoint.Name) {
			if n == failpoint.TxnPrepared {
				want(t, "the put", errorOf(c.Put(t.Context(), "{"+first+"}other", nil, id)), nil)
			}
		})
		wantReused(t, "the transaction", errorOf(increments(c, first, second).Commit(t.Context(), client.CrossSlot(), id)))
		want(t, "keys", len(keysOf(t, c.Scan(t.Context(), client.All()))), 1)
	})
}
