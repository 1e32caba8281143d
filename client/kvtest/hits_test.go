package kvtest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestHitsAreTracedAndFailLikeOtherReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := new(lastCall)
		c := openHolder(t, kvtest.NewServer(t, kvtest.WithShards(1)), client.WithTracer(last))
		writeLeasedKey(t, c, "v")
		readLeasedKey(t, c, "v", client.ServedByLeader, client.LeaseGranted)
		expect := func(ctx context.Context, key string, want error, cached, leased int, opts ...client.ReadOption) {
			t.Helper()
			*last = lastCall{}
			_, err := c.Get(ctx, key, opts...)
			if !errors.Is(err, want) || last.Err != err || last.Op != "get" || last.Keys != 1 || last.Cached != cached || last.Leased != leased {
				t.Errorf("Get returns %v, want %v, and is traced as %+v", err, want, last.CallInfo)
			}
			*last = lastCall{}
			results, _ := c.GetMany(ctx, []string{key}, opts...)
			if !errors.Is(results[0].Err, want) || last.Keys != 1 || want == nil && (last.Cached != cached || last.Leased != leased) {
				t.Errorf("GetMany returns %v, want %v, and is traced as %+v", results[0].Err, want, last.CallInfo)
			}
		}
		ctx, stale := t.Context(), client.BoundedStale(time.Minute)
		expect(ctx, leasedKey, nil, 1, 1)
		expect(ctx, leasedKey, nil, 1, 0, stale)
		expect(ctx, "config/absent", client.ErrNotFound, 0, 0)
		expect(ctx, "config/absent", client.ErrNotFound, 1, 1)
		expect(ctx, "config/absent", client.ErrNotFound, 1, 0, stale)
		expect(ctx, leasedKey, nil, 0, 0, client.WithoutCache())
		expect(ctx, leasedKey, client.ErrInvalid, 0, 0, client.ReadTimeout(0))
		expect(ctx, leasedKey, nil, 1, 1) // the options of earlier calls are gone

		foreign := client.NewSession()
		writeLeasedKey(t, kvtest.NewServer(t).Client(), "v", client.WithSession(foreign))
		expect(ctx, leasedKey, client.ErrBadToken, 0, 0, client.WithSession(foreign))

		canceled, cancel := context.WithCancel(ctx)
		cancel()
		expect(canceled, leasedKey, client.ErrCanceled, 0, 0)
		expect(canceled, leasedKey, client.ErrCanceled, 0, 0, stale)
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		expect(ctx, leasedKey, client.ErrClosed, 0, 0)
		expect(ctx, leasedKey, client.ErrClosed, 0, 0, stale)
	})
}

// pausingClock runs a function during its next reading, as if the reader had been paused there.
type pausingClock struct {
	client.Clock
	during atomic.Pointer[func()]
}

func (c *pausingClock) Boot() time.Duration {
	if during := c.during.Swap(nil); during != nil {
		(*during)()
	}
	return c.Clock.Boot()
}

func TestHitsOfOneGetManyShowOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		clock := &pausingClock{Clock: s.Clock()}
		reader, writer := openHolder(t, s, client.WithClock(clock)), s.Client()
		keys := []string{"config/a", "config/b"}
		writeAndLease := func(value string) {
			for _, key := range keys {
				if _, err := writer.Put(t.Context(), key, []byte(value)); err != nil {
					t.Fatal(err)
				}
				if item, err := reader.Get(t.Context(), key, client.LeaseIfPresent()); err != nil || item.Served.Lease != client.LeaseGranted {
					t.Fatal(item, err)
				}
			}
			synctest.Wait()
		}
		writeAndLease("old")
		clock.during.Store(new(func() { writeAndLease("new") }))
		results, err := reader.GetMany(t.Context(), keys)
		if a, b := string(results[0].Item.Value), string(results[1].Item.Value); err != nil || a != "new" || b != "new" {
			t.Errorf("got %q and %q, %v", a, b, err)
		}
	})
}

func TestBusyKeysDoNotCostAQuietOneItsHitsWithLeaseIfPresent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		reader, writer := openHolder(t, s), s.Client()
		read := func(key string) client.Served {
			item, err := reader.Get(t.Context(), key, client.LeaseIfPresent())
			if err != nil {
				t.Fatal(err)
			}
			return item.Served
		}
		if _, err := writer.Put(t.Context(), "config/quiet", nil); err != nil {
			t.Fatal(err)
		}
		writeLeasedKey(t, writer, "busy")
		read("config/quiet")
		for round := range 20 {
			for range 30 {
				read(leasedKey)
				writeLeasedKey(t, writer, "busy")
				time.Sleep(10 * time.Millisecond)
			}
			if served := read("config/quiet"); served.By != client.ServedByLease {
				t.Fatalf("in round %d, the quiet key was served by %v with lease %v", round, served.By, served.Lease)
			}
		}
	})
}
