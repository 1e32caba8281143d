package lock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/lock"
)

// These tests run the code of docs/develop/porting.md.

func putText(t *testing.T, c *client.Client, key, value string, opts ...client.WriteOption) {
	t.Helper()
	if _, err := c.Put(t.Context(), key, []byte(value), opts...); err != nil {
		t.Fatal(err)
	}
}

func deleteKey(t *testing.T, c *client.Client, key string) {
	t.Helper()
	if _, err := c.Delete(t.Context(), key); err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, c *client.Client, key, want string) {
	t.Helper()
	item, err := c.Get(t.Context(), key)
	if err != nil || string(item.Value) != want {
		t.Fatalf("%s is %q (%v), want %q", key, item.Value, err, want)
	}
}

func wantAbsent(t *testing.T, c *client.Client, key string) {
	t.Helper()
	if _, err := c.Get(t.Context(), key); !errors.Is(err, client.ErrNotFound) {
		t.Fatalf("%s: got %v, want ErrNotFound", key, err)
	}
}

// inBackground runs f until all goroutines wait. The result cancels f and returns its error.
func inBackground(t *testing.T, f func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- f(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-result
	})
	t.Cleanup(func() { _ = stop() })
	synctest.Wait()
	return stop
}

// letPass advances the time of a bubble.
func letPass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestEtcdPortOfCompareAndSwapLosesNoWrite(t *testing.T) {
	s := kvtest.NewServer(t)
	c, err := connect(t.Context(), []string{s.Target()}, client.WithDialer(s.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			if err := appendText(t.Context(), c, "log", "x"); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	wantText(t, c, "log", "xxxxxxxx")
}

func TestEtcdPortOfAWatchListsResumesAndListsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithWatchHistory(8))
		writer, follower := s.Client(), s.Client()
		jobs := map[string]string{}
		var saved client.Token
		follow := func(ctx context.Context) error {
			return followJobs(ctx, follower, jobs, saved, func(token client.Token) { saved = token })
		}
		check := func(stop func() error, want map[string]string) {
			t.Helper()
			letPass(time.Minute)
			if err := stop(); !errors.Is(err, context.Canceled) {
				t.Fatalf("the watch ended with %v", err)
			}
			if !maps.Equal(jobs, want) {
				t.Fatalf("the copy is %v, want %v", jobs, want)
			}
		}

		putText(t, writer, "job/listed", "1")
		putText(t, writer, "job/deleted", "1")
		stop := inBackground(t, follow)
		putText(t, writer, "job/expired", "1", client.WithTTL(time.Second))
		deleteKey(t, writer, "job/deleted")
		check(stop, map[string]string{"job/listed": "1"})

		// Only a new listing would remove this entry.
		jobs["marker"] = "1"
		putText(t, writer, "job/missed", "1")
		stop = inBackground(t, follow)
		reconnect := s.Disconnect(follower)
		putText(t, writer, "job/listed", "2")
		letPass(90 * time.Second)
		reconnect()
		check(stop, map[string]string{"job/listed": "2", "job/missed": "1", "marker": "1"})

		deleteKey(t, writer, "job/missed")
		for i := range 100 {
			putText(t, writer, "job/listed", fmt.Sprint(i))
		}
		check(inBackground(t, follow), map[string]string{"job/listed": "99"})
	})
}

func TestEtcdPortOfALeaseKeepsItsKeyUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewServer(t).Client()
		run := func(ctx context.Context) error { return announce(ctx, c, "api/1", ":8080") }

		stop := inBackground(t, run)
		letPass(time.Minute)
		wantText(t, c, "api/1", ":8080")
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		wantAbsent(t, c, "api/1")

		stop = inBackground(t, run)
		letPass(time.Second)
		deleteKey(t, c, "api/1")
		letPass(time.Minute)
		if err := stop(); !errors.Is(err, client.ErrKeyLost) {
			t.Fatalf("got %v, want ErrKeyLost", err)
		}
	})
}

func TestEtcdPortOfAMutexWaitsAndIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		c, other := s.Client(), s.Client()
		held, err := lock.Lock(t.Context(), other, "locks/report")
		if err != nil {
			t.Fatal(err)
		}
		stop := inBackground(t, func(ctx context.Context) error { return publish(ctx, c, "first") })
		letPass(time.Minute)
		wantAbsent(t, other, "report")
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		letPass(time.Minute)
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		wantAbsent(t, other, "locks/report")

		// The lock is lost while the write is on its way.
		s.Delay(kvtest.Match{Kind: kvtest.Txn, Key: "report"}, time.Second)
		stop = inBackground(t, func(ctx context.Context) error { return publish(ctx, c, "late") })
		letPass(time.Second / 2)
		deleteKey(t, other, "locks/report")
		letPass(time.Minute)
		if err := stop(); !errors.Is(err, lock.ErrLost) {
			t.Fatalf("got %v, want ErrLost", err)
		}
		wantText(t, other, "report", "first")
	})
}

func TestEtcdPortOfAnElectionPassesTheLeadershipOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		var leaders []string
		observer := s.Client()
		stopObserver := inBackground(t, func(ctx context.Context) error {
			return observeLeader(ctx, observer, func(leader string) { leaders = append(leaders, leader) })
		})
		fences := make(chan uint64, 3)
		join := func(c *client.Client, address string) (resign func() error) {
			defer letPass(time.Second)
			return inBackground(t, func(ctx context.Context) error {
				return campaign(ctx, c, address, func(ctx context.Context, lease *lock.Lease) error {
					fences <- lease.Token()
					<-ctx.Done()
					return context.Cause(ctx)
				})
			})
		}
		cutOff := s.Client()
		resignA := join(s.Client(), "a")
		resignB := join(cutOff, "b")
		join(s.Client(), "c")

		if err := resignA(); !errors.Is(err, context.Canceled) {
			t.Fatalf("a ended with %v", err)
		}
		letPass(time.Second)
		reconnect := s.Disconnect(cutOff)
		letPass(time.Minute)
		reconnect()
		if err := resignB(); !errors.Is(err, lock.ErrLost) {
			t.Fatalf("b ended with %v, want ErrLost", err)
		}
		if err := stopObserver(); !errors.Is(err, context.Canceled) {
			t.Fatalf("the observer ended with %v", err)
		}
		if !slices.Equal(leaders, []string{"a", "b", "c"}) {
			t.Fatalf("the leaders were %q", leaders)
		}
		if order := []uint64{<-fences, <-fences, <-fences}; order[0] >= order[1] || order[1] >= order[2] {
			t.Fatalf("the fencing tokens were %d", order)
		}
	})
}

func TestEtcdPortOfAnSTMNeverOverdraws(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		c := s.Client()
		putText(t, c, "ada", "50")
		var payers sync.WaitGroup
		for range 8 {
			payer := s.Client()
			payers.Go(func() {
				err := transfer(t.Context(), payer, "ada", "bob", 10)
				if _, failed := errors.AsType[*client.Error](err); failed {
					t.Error(err)
				}
			})
		}
		payers.Wait()
		wantText(t, c, "ada", "0")
		wantText(t, c, "bob", "50")
	})
}
