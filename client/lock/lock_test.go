package lock

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

const key = "{job}lock"

// bubble runs a test in virtual time.
func bubble(t *testing.T, f func(t *testing.T, s *kvtest.Server)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, kvtest.NewServer(t, kvtest.WithShards(1))) })
}

func acquire(t *testing.T, c *client.Client, opts ...Option) *Lease {
	t.Helper()
	l, err := Lock(t.Context(), c, key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func release(t *testing.T, l *Lease) {
	t.Helper()
	if err := l.Unlock(t.Context()); err != nil {
		t.Errorf("release: %v", err)
	}
}

// absent fails unless the lock's key is gone.
func absent(t *testing.T, c *client.Client) {
	t.Helper()
	if item, err := c.Get(t.Context(), key); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("left behind: %q %v", item.Value, err)
	}
}

// lostFor fails unless err is ErrLost, for this reason.
func lostFor(t *testing.T, err, reason error) {
	t.Helper()
	if !errors.Is(err, ErrLost) || !errors.Is(err, reason) {
		t.Errorf("got %v; want %v: %v", err, ErrLost, reason)
	}
}

func TestAReleasedLockIsTakenAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		a, b := s.Client(), s.Client()
		first := acquire(t, a, WithValue("anna"))
		if _, err := TryLock(t.Context(), b, key); !errors.Is(err, ErrHeld) || !strings.Contains(err.Error(), "anna") {
			t.Errorf("a lock that is held: %v", err)
		}
		next := make(chan *Lease)
		go func() { next <- acquire(t, b, WithValue("berta")) }()
		time.Sleep(time.Hour) // it is renewed
		synctest.Wait()
		if first.Err() != nil || first.Context().Err() != nil {
			t.Errorf("lost after an hour: %v", first.Err())
		}
		released := time.Now()
		release(t, first)
		second := <-next
		if waited := time.Since(released); waited > time.Millisecond {
			t.Errorf("it took %v of virtual time", waited)
		}
		if !errors.Is(context.Cause(first.Context()), ErrUnlocked) {
			t.Errorf("cause %v", context.Cause(first.Context()))
		}
		if second.Token() <= first.Token() {
			t.Errorf("token %d after %d", second.Token(), first.Token())
		}
		if h, err := Current(t.Context(), a, key); err != nil || h.Value != "berta" {
			t.Errorf("held by %v, %v", h, err)
		}
		release(t, second)
		release(t, second) // again does nothing
		absent(t, a)
	})
}

// One holder closes its client, which for others is as good as its death.
func TestADeadHolderIsReplacedAfterItsTTL(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		a := s.Client()
		first := acquire(t, a, WithTTL(10*time.Second))
		ended := make(chan time.Time, 1)
		context.AfterFunc(first.Context(), func() { ended <- time.Now() })
		died := time.Now()
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		second := acquire(t, s.Client())
		if waited := time.Since(died); waited < 10*time.Second || waited > 11*time.Second {
			t.Errorf("replaced after %v", waited)
		}
		select {
		case at := <-ended:
			lostFor(t, first.Err(), client.ErrClosed)
			if at.Sub(died) > 10*time.Second {
				t.Errorf("certain for %v", at.Sub(died))
			}
		default:
			t.Error("the dead one is certain still")
		}
		if err := first.Unlock(t.Context()); !errors.Is(err, client.ErrClosed) {
			t.Errorf("release without a client: %v", err)
		}
		release(t, second)
	})
}

// A renewal is applied at once, and answered late. The key's deadline counts from when it
// was applied, so what is certain must not count from the answer.
func TestCertaintyCountsFromTheRequest(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		const ttl = 15 * time.Second
		c, network := behind(t, s)
		first := acquire(t, c, WithTTL(ttl))
		next := make(chan *Lease)
		go func() { next <- acquire(t, s.Client()) }()
		time.Sleep(ttl/renewals - time.Millisecond)
		network.hold()
		time.Sleep(ttl/renewals - time.Millisecond)
		synctest.Wait()
		network.pass()
		synctest.Wait()
		network.stop()
		<-first.Context().Done()
		synctest.Wait()
		lostFor(t, context.Cause(first.Context()), errNotRenewed)
		select {
		case <-next:
			t.Error("another had it before the context ended")
		default:
			release(t, <-next)
		}
		network.pass()
		if err := first.Unlock(t.Context()); !errors.Is(err, ErrLost) {
			t.Errorf("release of a lost lock: %v", err)
		}
	})
}

// A renewal whose outcome is unknown takes nothing from the lock; the next one does.
func TestARenewalInDoubt(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		const ttl = 30 * time.Second
		c, network := behind(t, s)
		l := acquire(t, c, WithTTL(ttl))
		network.hold()
		time.Sleep(2*ttl/renewals + time.Second) // the first is given up, the second under way
		if c.Stats().InDoubt == 0 || l.Err() != nil {
			t.Errorf("%d renewals in doubt: %v", c.Stats().InDoubt, l.Err())
		}
		network.pass()
		time.Sleep(time.Hour)
		if l.Err() != nil {
			t.Error(l.Err())
		}
		release(t, l)
	})
}

// The lock was taken, and the answer did not come within the client's timeout.
func TestAcquisitionsInDoubtAreSettled(t *testing.T) {
	takes := map[string]func(context.Context, *client.Client, string, ...Option) (*Lease, error){"acquire": Lock, "try": TryLock}
	for name, take := range takes {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *kvtest.Server) {
				c, network := behind(t, s, client.WithTimeout(4*time.Second))
				if _, err := c.Get(t.Context(), key); !errors.Is(err, client.ErrNotFound) {
					t.Fatal(err)
				}
				network.hold()
				time.AfterFunc(5*time.Second, network.pass)
				began := time.Now()
				l, err := take(t.Context(), c, key, WithTTL(time.Minute))
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > 10*time.Second || c.Stats().InDoubt == 0 {
					t.Errorf("it took %v, with %d calls in doubt", took, c.Stats().InDoubt)
				}
				if item, err := c.Get(t.Context(), key); err != nil || l.Token() != item.Version {
					t.Errorf("token %d of a key of version %d, %v", l.Token(), item.Version, err)
				}
				time.Sleep(time.Hour)
				if l.Err() != nil {
					t.Error(l.Err())
				}
				release(t, l)
				absent(t, c)
			})
		})
	}
}

func TestCancelledWaitsLeaveNothing(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c, network := behind(t, s)
		waitFor := func(d time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			if _, err := Lock(ctx, c, key); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a wait that ended: %v", err)
			}
		}
		l := acquire(t, c)
		waitFor(time.Minute)
		if l.Err() != nil {
			t.Error(l.Err())
		}
		release(t, l)
		absent(t, c)

		s.Delay(kvtest.Match{Kind: kvtest.Txn}, 600*time.Millisecond) // the request that takes it
		waitFor(100 * time.Millisecond)
		absent(t, c)

		network.hold() // it takes it, and nobody learns so in time
		time.AfterFunc(1500*time.Millisecond, network.pass)
		waitFor(100 * time.Millisecond)
		absent(t, c)

		over, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := TryLock(over, c, key); !errors.Is(err, context.Canceled) {
			t.Errorf("with a context that is over: %v", err)
		}
		absent(t, c)
	})
}

func TestHandsOnTheKey(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c := s.Client()
		l := acquire(t, c)
		if _, err := c.Put(t.Context(), key, []byte("mine")); err != nil {
			t.Fatal(err)
		}
		<-l.Context().Done()
		lostFor(t, l.Err(), errGone)
		lostFor(t, l.Unlock(t.Context()), errGone)
		if h, err := Current(t.Context(), c, key); err != nil || h.Value != "mine" {
			t.Errorf("release took it from %v, %v", h, err)
		}
		if _, err := TryLock(t.Context(), c, key); !errors.Is(err, ErrHeld) {
			t.Errorf("taken from who put it there by hand: %v", err)
		}
		if _, err := c.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}

		l = acquire(t, c)
		if _, err := c.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		other := acquire(t, s.Client())
		lostFor(t, l.Unlock(t.Context()), errGone) // before the renewal that would tell
		if other.Err() != nil {
			t.Error(other.Err())
		}
		release(t, other)
	})
}

func TestOrdinaryDataIsNamedInTheError(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c := s.Client()
		for permanent, opts := range map[bool][]client.WriteOption{true: nil, false: {client.WithTTL(time.Hour)}} {
			if _, err := c.Put(t.Context(), key, []byte("data"), opts...); err != nil {
				t.Fatal(err)
			}
			if _, err := TryLock(t.Context(), c, key); !errors.Is(err, ErrHeld) || errors.Is(err, ErrNotALock) != permanent {
				t.Errorf("permanent %v: TryLock: %v", permanent, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if _, err := Lock(ctx, c, key); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrNotALock) != permanent {
				t.Errorf("permanent %v: Lock: %v", permanent, err)
			}
			cancel()
		}
	})
}

// skippingClock is that of a machine which is suspended at times.
type skippingClock struct {
	client.Clock
	slept atomic.Int64
}

func (c *skippingClock) Boot() time.Duration { return c.Clock.Boot() + time.Duration(c.slept.Load()) }

func TestASuspendedMachineLosesItsLocks(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		clock := &skippingClock{Clock: s.Clock()}
		c := s.Client(client.WithClock(clock))
		seen, unseen := acquire(t, c), acquireOther(t, c)
		clock.slept.Add(int64(time.Minute))
		if err := seen.Err(); !errors.Is(err, ErrLost) || seen.Context().Err() == nil {
			t.Errorf("Err after a minute of sleep: %v", err)
		}
		time.Sleep(clockCheckEvery)
		synctest.Wait()
		lostFor(t, context.Cause(unseen.Context()), errNotRenewed)
		for _, l := range []*Lease{seen, unseen} {
			release(t, l) // the store has not slept: they are still there
		}
	})
}

func acquireOther(t *testing.T, c *client.Client) *Lease {
	t.Helper()
	l, err := Lock(t.Context(), c, "other")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// While the shard answers nothing, those who wait go on to; then one of them has it.
func TestWaitersSurviveOutages(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		l := acquire(t, s.Client())
		next := make(chan *Lease)
		go func() { next <- acquire(t, s.Client()) }()
		synctest.Wait()
		down := s.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Unlock(ctx); err == nil || errors.Is(err, ErrLost) {
			t.Errorf("release without an answer: %v", err)
		}
		if _, err := Lock(t.Context(), s.Client(), key); !errors.Is(err, client.ErrTimeout) {
			t.Errorf("a first request without an answer: %v", err)
		}
		time.Sleep(5 * time.Minute)
		down.Lift()
		release(t, <-next)
	})
}

func TestAClosedClientEndsWaits(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		l, c := acquire(t, s.Client()), s.Client()
		time.AfterFunc(time.Minute, func() { _ = c.Close() })
		if _, err := Lock(t.Context(), c, key); !errors.Is(err, client.ErrClosed) {
			t.Errorf("a wait without a client: %v", err)
		}
		release(t, l)
	})
}

func TestGuardedWrites(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c := s.Client()
		write := func(l *Lease, value string) bool {
			t.Helper()
			r, err := c.Txn().If(l.Guard()).Then(client.OpPut("{job}state", []byte(value))).Commit(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return r.Succeeded
		}
		first := acquire(t, c)
		time.Sleep(time.Minute) // renewals change nothing
		if !write(first, "1") {
			t.Error("the holder's write was refused")
		}
		release(t, first)
		if write(first, "2") {
			t.Error("a write without the lock")
		}
		second := acquire(t, c)
		if write(first, "3") || !write(second, "4") {
			t.Error("the wrong holder's write was taken")
		}
		release(t, second)
	})
}

func TestDo(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		c := s.Client()
		failure := errors.New("failure")
		err := Do(t.Context(), c, key, func(ctx context.Context, l *Lease) error {
			if ctx.Err() != nil || l.Err() != nil {
				t.Error(ctx.Err(), l.Err())
			}
			return failure
		})
		if !errors.Is(err, failure) || errors.Is(err, ErrLost) {
			t.Error(err)
		}
		absent(t, c)

		ctx, cancel := context.WithCancel(t.Context())
		err = Do(ctx, c, key, func(ctx context.Context, _ *Lease) error {
			time.AfterFunc(time.Minute, cancel)
			<-ctx.Done()
			return nil
		})
		if err != nil {
			t.Errorf("released under a context that is over: %v", err)
		}
		absent(t, c)

		err = Do(t.Context(), c, key, func(ctx context.Context, _ *Lease) error {
			if _, err := c.Delete(ctx, key); err != nil {
				return err
			}
			<-ctx.Done()
			return context.Cause(ctx)
		})
		lostFor(t, err, errGone)
	})
}

func TestOptionsThatMakeNoSense(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		for _, opt := range []Option{WithTTL(time.Millisecond), WithTTL(-1), WithValue(strings.Repeat("x", maxValue+1))} {
			if _, err := Lock(t.Context(), s.Client(), key, opt); !errors.Is(err, client.ErrInvalid) {
				t.Error(err)
			}
		}
		if _, err := TryLock(t.Context(), s.Client(), ""); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("no key: %v", err)
		}
	})
}
