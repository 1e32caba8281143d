package kvtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// These keys are in the three default shards, in this order.
const first, second, third = "b", "c", "a"

// steppedServer returns a server on which the next transaction across shards can be held.
func steppedServer(t *testing.T, opts ...Option) *Server {
	return NewServer(t, append(opts, func(c *config) { c.failpoints = new(failpoint.Set) })...)
}

// holdTxn runs a transaction up to a step. finish lets it go on, and returns its result.
func (s *Server) holdTxn(t *testing.T, step failpoint.Name, txn *client.Txn) (finish func() client.TxnResult) {
	resume, done := make(chan struct{}), make(chan client.TxnResult, 1)
	s.cfg.failpoints.Hook(func(n failpoint.Name) {
		if n == step {
			s.cfg.failpoints.Hook(nil)
			<-resume
		}
	})
	go func() {
		r, err := txn.Commit(context.Background(), client.CrossSlot())
		if err != nil {
			t.Error(err)
		}
		done <- r
	}()
	synctest.Wait()
	finish = sync.OnceValue(func() client.TxnResult {
		close(resume)
		synctest.Wait()
		return <-done
	})
	t.Cleanup(func() { finish() })
	return finish
}

// begun runs a call as far as it gets. Its result arrives on the channel.
func begun(call func() string) <-chan string {
	result := make(chan string, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

func TestTransactionsAcrossShards(t *testing.T) {
	for _, opts := range [][]Option{nil, {WithVirtualTime()}, {WithShards(1)}} {
		everywhere(t, func(t *testing.T) {
			ctx, c := within(t), NewServer(t, opts...).Client()
			commit := func(txn *client.Txn) (client.TxnResult, error) { return txn.Commit(ctx, client.CrossSlot()) }
			old := put(t, c, third, "old")
			r := must[client.TxnResult](t)(commit(c.Txn().If(client.VersionIs(third, old.Version), client.KeyAbsent(first)).
				Then(client.OpPut(third, []byte("new"), client.WithPrevious()), client.OpAdd(second, 5), client.OpGet(third))))
			want(t, "succeeded without a common version", r.Succeeded && r.Version == 0 && !r.VersionsLost, true)
			want(t, "previous", string(r.Results[0].Previous.Value), "old")
			for _, result := range r.Results {
				want(t, "version of "+result.Key, result.Version, must[client.Item](t)(c.Get(ctx, result.Key)).Version)
			}

			r = must[client.TxnResult](t)(commit(c.Txn().If(client.KeyPresent(third), client.KeyAbsent(second)).
				Then(client.OpDelete(third)).Else(client.OpPut(first, []byte("else")))))
			want(t, "failed comparison", r.FailedCompare, 2)
			_, err := commit(c.Txn().Then(client.OpDelete(first), client.OpAdd(second, 1), client.OpAdd(third, 1)))
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != client.ErrNotANumber || e.Key != third {
				t.Errorf("adding to text: %v", err)
			}
			want(t, "keys", text(t, c, first)+" "+text(t, c, second)+" "+text(t, c, third), "else 5 new")
		})
	}
}

func TestFaultsOfATransactionAcrossShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t)
		ctx, c, session := within(t), s.Client(), client.NewSession()
		txn := c.Txn().Then(client.OpAdd(first, 1), client.OpAdd(third, 1))
		inThird := Match{Kind: Txn, Key: third}

		s.FailNext(inThird, client.ErrNoSpace)
		_, err := txn.Commit(ctx, client.CrossSlot())
		want(t, "refused", errors.Is(err, client.ErrNoSpace), true)

		s.Delay(inThird, time.Millisecond)
		s.DropReply(inThird)
		r := must[client.TxnResult](t)(txn.Commit(ctx, client.CrossSlot(), client.WithSession(session)))
		want(t, "repeated", r.Repeated && r.VersionsLost && r.Results[1].Number == 1 && !session.Token().IsZero(), true)

		s.DropReply(inThird)
		_, err = txn.Commit(ctx, client.CrossSlot(), client.WithoutRequestID())
		want(t, "in doubt", errors.Is(err, client.ErrInDoubt), true)
		want(t, "keys", text(t, c, first)+" "+text(t, c, third), "2 2")
	})
}

func TestReadsAndWritesWaitForLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := steppedServer(t)
		ctx, c := within(t), s.Client()
		put(t, c, second, "compared")
		put(t, c, third, "0")
		created := "{" + third + "}new"
		finish := s.holdTxn(t, failpoint.TxnCommitted, c.Txn().If(client.KeyPresent(second)).
			Then(client.OpAdd(first, 1), client.OpAdd(third, 1), client.OpPut(created, []byte("new"))))

		want(t, "the home shard", text(t, c, first), "1")
		want(t, "a key that is only compared", text(t, c, second), "compared")
		want(t, "a stale read", text(t, c, third, client.Any()), "0")
		want(t, "a stale scan", len(keysOf(t, c.Scan(ctx, client.Key(created), client.Any()))), 0)
		waiting := map[string]<-chan string{
			"new":   begun(func() string { return text(t, c, created) }),
			created: begun(func() string { return strings.Join(keysOf(t, c.Scan(ctx, client.Key(created))), " ") }),
			"11":    begun(func() string { return fmt.Sprint(must[client.AddResult](t)(c.Add(ctx, third, 10)).Value) }),
		}
		short, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
		defer cancel()
		if _, err := c.Get(short, third); !errors.Is(err, client.ErrTimeout) || !strings.Contains(err.Error(), "shard 2 decides") {
			t.Errorf("a read that outlasts the wait: %v", err)
		}
		finish()
		for result, got := range waiting {
			want(t, "a call that waited", <-got, result)
		}
	})
}

func TestALockedKeyExpiresLate(t *testing.T) {
	for _, opts := range [][]Option{nil, {WithVirtualTime()}} {
		synctest.Test(t, func(t *testing.T) {
			s := steppedServer(t, opts...)
			ctx, c := within(t), s.Client()
			unread := "{" + third + "}unread"
			put(t, c, third, "1", client.WithTTL(time.Millisecond))
			put(t, c, unread, "1", client.WithTTL(time.Millisecond))
			finish := s.holdTxn(t, failpoint.TxnPrepared,
				c.Txn().If(client.KeyPresent(third), client.KeyPresent(unread)).Then(client.OpPut(first, nil), client.OpPut(second, nil)))
			if s.virtual() {
				s.Advance(10 * time.Millisecond)
			}
			time.Sleep(10 * time.Millisecond)

			want(t, "a scan shows them", slices.Equal(keysOf(t, c.Scan(ctx, client.All(), client.Any())), []string{third, unread}), true)
			read := begun(func() string { return text(t, c, third) })
			want(t, "a linearizable read waits", len(read), 0)
			want(t, "succeeded", finish().Succeeded, true)
			want(t, "the read", <-read, "(none)")
			want(t, "the key that nobody read", text(t, c, unread, client.Any()), "(none)")
		})
	}
}

func TestNoLockOutlivesAnAbortedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := steppedServer(t)
		c := s.Client()
		finish := s.holdTxn(t, failpoint.TxnBegun, c.Txn().Then(client.OpAdd(second, 1), client.OpAdd(third, 1)))
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Txn().Then(client.OpAdd(first, 10), client.OpAdd(second, 10)).Commit(short, client.CrossSlot())
		want(t, "timed out", errors.Is(err, client.ErrTimeout), true)
		want(t, "its first key", text(t, c, first), "(none)")
		finish()
		want(t, "the other transaction", text(t, c, second), "1")
		want(t, "shards with locks", len(s.node.LockMonitor().Busy()), 0)
	})
}
