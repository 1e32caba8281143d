package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/internal/lockqueue"
)

// enqueue returns when the client waits for the lock. The channel gets nil if the wait fails.
func enqueue(ctx context.Context, c *client.Client) <-chan *Lease {
	got := make(chan *Lease, 1)
	go func() {
		l, _ := Lock(ctx, c, key)
		got <- l
	}()
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
	return got
}

func wantKeys(t *testing.T, c *client.Client, keys client.Keys, want uint64) {
	t.Helper()
	if n, err := c.Count(t.Context(), keys); n != want || err != nil {
		t.Errorf("%d keys, %v; want %d", n, err, want)
	}
}

func TestWaitersAreServedInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c := s.Client()
		first := acquire(t, c)
		impatient, cancel := context.WithCancel(t.Context())
		order := make(chan int, 8)
		var all sync.WaitGroup
		for i := range cap(order) {
			enqueue(impatient, s.Client())
			got := enqueue(t.Context(), s.Client())
			all.Go(func() { l := <-got; order <- i; release(t, l) })
		}
		cancel()
		time.Sleep(time.Second)
		wantKeys(t, c, client.Prefix("{job}"), 1)
		requests := s.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, time.Millisecond)
		release(t, first)
		all.Wait()
		for want := range cap(order) {
			if got := <-order; got != want {
				t.Errorf("turn %d went to waiter %d", want, got)
			}
		}
		if got, want := requests.Hits(), 1+2*cap(order); got != want {
			t.Errorf("%d transactions, want %d", got, want)
		}
		wantKeys(t, c, client.All(), 0)
	})
}

func TestNobodyOvertakesASlowWaiter(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		near := s.Client()
		far, network := behind(t, s)
		leader := acquire(t, near)
		next := enqueue(t.Context(), far)
		time.Sleep(2 * flagTTL)
		network.hold()
		release(t, leader)
		if l, err := TryLock(t.Context(), near, key); !errors.Is(err, ErrHeld) {
			t.Errorf("TryLock: %v", err)
			release(t, l)
		}
		again := enqueue(t.Context(), near)
		network.pass()
		if len(again) > 0 {
			t.Error("the leader has resigned and won again")
			next, again = again, next
		}
		release(t, <-next)
		release(t, <-again)
	})
}

func TestABusyClientGetsLimitedTurns(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		busy := s.Client()
		var turns atomic.Int64
		var all sync.WaitGroup
		for range 4 * maxTurns {
			all.Go(func() {
				l := acquire(t, busy)
				turns.Add(1)
				time.Sleep(10 * time.Millisecond)
				release(t, l)
			})
		}
		time.Sleep(55 * time.Millisecond)
		before := turns.Load()
		l := acquire(t, s.Client())
		if passed := turns.Load() - before; passed > maxTurns {
			t.Errorf("passed over %d times", passed)
		}
		release(t, l)
		all.Wait()
	})
}

func TestDeadWaitersDelayOthersBriefly(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		ctx, cancel := context.WithCancel(t.Context())
		c := s.Client()
		var calls []<-chan *Lease
		die := func() {
			l := acquire(t, c)
			for range 5 {
				dead := s.Client()
				// A longer TTL of another key must not keep the entry.
				if _, err := dead.Register(ctx, fmt.Sprint("service", len(calls)), nil, time.Hour); err != nil {
					t.Fatal(err)
				}
				calls = append(calls, enqueue(ctx, dead))
				t.Cleanup(s.Disconnect(dead))
			}
			release(t, l)
		}
		die()
		died := time.Now()
		release(t, acquire(t, c))
		if waited := time.Since(died); waited > 3*time.Second {
			t.Errorf("waited for %v", waited)
		}

		die()
		time.Sleep(3 * time.Second)
		if l, err := TryLock(ctx, c, key); err != nil {
			t.Errorf("only the flag is left: %v", err)
		} else {
			release(t, l)
		}
		wantKeys(t, c, client.Prefix(lockqueue.Root), 0)
		cancel()
		for _, call := range calls {
			<-call
		}
	})
}

func TestACopyOfAQueueBlocksNobody(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c := s.Client()
		q := newQueue(c, key)
		if _, err := c.PutMany(ctx, []client.KV{{Key: q.prefix + "0"}, {Key: q.flag()}}); err != nil {
			t.Fatal(err)
		}
		l, err := TryLock(ctx, c, key)
		if err != nil {
			t.Fatal(err)
		}
		next := enqueue(ctx, s.Client())
		release(t, l)
		if l = <-next; l == nil {
			t.Fatal("the waiter has not got the free lock")
		}
		release(t, l)
	})
}

// These are the requests of a client that cannot use the queue.
func TestClientsWithoutAQueueStillExclude(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		old, value := s.Client(), []byte("old 0123456789abcdef.1.0")
		take := func() bool {
			r, err := old.Txn().If(client.KeyAbsent(key)).Then(client.OpPut(key, value, client.WithTTL(time.Hour))).Commit(t.Context())
			return err == nil && r.Succeeded
		}
		took := take()
		next := enqueue(t.Context(), s.Client())
		overlap := len(next) > 0
		if removed, err := remove(t.Context(), old, key, value); !took || overlap || !removed {
			t.Errorf("took %t, overlap %t, removed %t, %v", took, overlap, removed, err)
		}
		l := <-next
		if take() {
			t.Error("two holders")
		}
		release(t, l)
	})
}

func TestLocksWorkWithoutTheirQueue(t *testing.T) {
	for name, c := range map[string]struct {
		key  string
		kind kvtest.Kind
		err  error
	}{
		"a lower key limit": {key, kvtest.AnyKind, client.ErrTooLarge},
		"no ephemeral keys": {key, kvtest.Put, client.ErrOverloaded},
		"no scans":          {key, kvtest.Scan, client.ErrOverloaded},
		"the longest key":   {key: strings.Repeat("k", 4096)},
	} {
		bubble(t, func(t *testing.T, s *kvtest.Server) {
			if c.err != nil {
				s.FailNext(kvtest.Match{Kind: c.kind, Prefix: lockqueue.Root, Times: kvtest.Forever}, c.err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 41*time.Second)
			defer cancel()
			var all sync.WaitGroup
			for _, user := range slices.Repeat([]*client.Client{s.Client(), s.Client()}, 2) {
				all.Go(func() {
					if err := Do(ctx, user, c.key, func(context.Context, *Lease) error { time.Sleep(10 * time.Second); return nil }); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			all.Wait()
		})
	}
}

func TestOverloadKeepsTheLockBusy(t *testing.T) {
	const write, work, turn, deadline = time.Millisecond, 18 * time.Millisecond, 20 * time.Millisecond, time.Second
	for _, load := range []struct {
		calls, clients int
		gap            time.Duration
	}{{25, 4, 0}, {100, 4, 0}, {400, 4, 0}, {600, 1, turn / 4}} {
		bubble(t, func(t *testing.T, s *kvtest.Server) {
			requests := s.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, write)
			clients := []*client.Client{s.Client(), s.Client(), s.Client(), s.Client()}
			var done atomic.Int64
			var all sync.WaitGroup
			began := time.Now()
			for i := range load.calls {
				time.Sleep(load.gap)
				all.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), deadline)
					defer cancel()
					err := Do(ctx, clients[i%load.clients], key, func(ctx context.Context, _ *Lease) error { time.Sleep(work); return ctx.Err() })
					if err == nil {
						done.Add(1)
					} else if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrInDoubt) || errors.Is(err, errPending) {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if possible := int64(time.Since(began) / turn); done.Load() < possible*8/10 {
				t.Errorf("%+v: %d of %d possible calls succeeded", load, done.Load(), possible)
			}
			if load.gap == 0 && requests.Hits() > 3*int(done.Load()) {
				t.Errorf("%+v: %d transactions for %d turns", load, requests.Hits(), done.Load())
			}
			absent(t, clients[0])
		})
	}
}

func TestAWaiterWhoseRequestsFailQueuesAgain(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := s.Client()
		leader := acquire(t, c)
		refused, next := enqueue(ctx, s.Client()), enqueue(ctx, s.Client())
		fault := s.FailNext(kvtest.Match{Kind: kvtest.Txn, Key: key, Times: kvtest.Forever}, client.ErrOverloaded)
		if _, err := c.Delete(ctx, key); err != nil {
			t.Fatal(err)
		}
		time.Sleep(turnTimeout * 3 / 2)
		fault.Lift()
		select {
		case l := <-next:
			release(t, l)
			release(t, <-refused)
		case l := <-refused:
			t.Error("the first waiter has kept its place")
			release(t, l)
			release(t, <-next)
		}
		<-leader.Context().Done()
	})
}
