package lock

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestAGuardedUpdateRetriesConflictsButNotALostLock(t *testing.T) {
	for _, data := range []string{"{job}data", "a", "b", "c"} { // in the lock's slot, and in other shards
		for _, c := range []struct {
			lose, conflict, write bool
			runs                  int
			want                  error
		}{
			{write: true, runs: 1},
			{runs: 1},
			{conflict: true, write: true, runs: 2},
			{lose: true, write: true, runs: 1, want: client.ErrConditionFailed},
			{lose: true, conflict: true, write: true, runs: 1, want: client.ErrConditionFailed},
			{lose: true, runs: 1, want: client.ErrConditionFailed},
		} {
			synctest.Test(t, func(t *testing.T) {
				ctx, kv := t.Context(), kvtest.NewServer(t).Client()
				l, runs := acquire(t, kv, WithTTL(3*time.Second)), 0
				defer l.Unlock(ctx)
				err := kv.Update(ctx, func(tx *client.Tx) error {
					runs++
					_, err := tx.GetMany(data)
					time.Sleep(2 * time.Second) // renewals are not conflicts
					if c.lose && err == nil {
						_, err = kv.Delete(ctx, key)
					}
					if c.conflict && runs == 1 && err == nil {
						_, err = kv.Put(ctx, data, []byte("theirs"))
					}
					if c.write {
						tx.Put(data, []byte("ours"))
					}
					return err
				}, client.WithGuard(l.Guard()))
				item, _ := kv.Get(ctx, data)
				written := string(item.Value) == "ours"
				if !errors.Is(err, c.want) || runs != c.runs || written != (c.write && !c.lose) {
					t.Errorf("%s, %+v: %v after %d runs, and the value is %q", data, c, err, runs, item.Value)
				}
			})
		}
	}
}

func TestOtherCallsDoNotIgnoreAGuard(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c, guard := s.Client(), client.WithGuard(client.KeyPresent(key))
		_, put := c.Put(t.Context(), "a", nil, guard)
		_, txn := c.Txn().Then(client.OpDelete("a")).Commit(t.Context(), guard)
		_, op := c.Batch(t.Context(), client.OpPut("a", nil, guard))
		inUpdate := c.Update(t.Context(), func(tx *client.Tx) error { tx.Put("a", nil, guard); return nil })
		for i, err := range []error{put, txn, op, inUpdate} {
			if !errors.Is(err, client.ErrInvalid) {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

func TestTX15_RenewalsDoNotDefeatATransactionThatReadsTheLock(t *testing.T) {
	refusal := errors.New("refused")
	for _, c := range []struct {
		lose, write bool
		result      error
		runs        int
		want        error
	}{
		{write: true, runs: 1},
		{runs: 1},
		{result: refusal, runs: 1, want: refusal},
		{lose: true, write: true, runs: 2, want: client.ErrConditionFailed}, // the first run has seen a lock that is gone
		{lose: true, result: refusal, runs: 2, want: refusal},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, kv := t.Context(), kvtest.NewServer(t).Client()
			l, runs := acquire(t, kv, WithTTL(3*time.Second)), 0
			defer l.Unlock(ctx)
			err := kv.Update(ctx, func(tx *client.Tx) error {
				runs++
				_, countErr := tx.Count(client.Prefix(key))
				_, getErr := tx.GetMany(key)
				time.Sleep(2 * time.Second)
				if c.lose && runs == 1 {
					_, _ = kv.Delete(ctx, key) // the expected result shows any failure
				}
				_, _ = kv.Put(ctx, "last", nil) // so that its get has the earlier reads validated
				_, lastErr := tx.GetMany(key+"/renewed-since", "last")
				if c.write {
					tx.Put("data", nil)
				}
				return errors.Join(countErr, getErr, lastErr, c.result)
			}, client.WithGuard(l.Guard()))
			if !errors.Is(err, c.want) || runs != c.runs {
				t.Errorf("%+v: %v after %d runs", c, err, runs)
			}
		})
	}
}

func TestTX15_TheKeysAroundALockStillConflict(t *testing.T) {
	for _, neighbor := range []string{key[:len(key)-1], key + "\x00"} {
		bubble(t, func(t *testing.T, s *kvtest.Server) {
			kv := s.Client()
			l := acquire(t, kv)
			defer l.Unlock(t.Context())
			tx, err := kv.Begin(t.Context(), client.WithGuard(l.Guard()))
			if err != nil {
				t.Fatal(err)
			}
			_, countErr := tx.Count(client.All())
			_, putErr := kv.Put(t.Context(), neighbor, nil)
			tx.Put("data", nil)
			if err := tx.Commit(); !errors.Is(err, client.ErrConflict) || countErr != nil || putErr != nil {
				t.Errorf("after a put of %q: %v, %v, %v", neighbor, err, countErr, putErr)
			}
		})
	}
}

func TestTX15_TheLockOfTheNextHolderIsNoRenewal(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		ctx, kv := t.Context(), s.Client()
		l := acquire(t, kv)
		tx, err := kv.Begin(ctx, client.WithGuard(l.Guard()))
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback()
		_, getErr := tx.Get(key)
		unlockErr := l.Unlock(ctx)
		defer acquire(t, kv).Unlock(ctx)
		_, putErr := kv.Put(ctx, "data", nil)
		if err := errors.Join(getErr, unlockErr, putErr); err != nil {
			t.Fatal(err)
		}
		if _, err := tx.Get("data"); !errors.Is(err, client.ErrConflict) {
			t.Errorf("a get of the next holder's write has returned %v", err)
		}
	})
}
