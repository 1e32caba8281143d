package kvtest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// putEachSecond writes 60 keys, and returns the time of the first.
func putEachSecond(t *testing.T, c *client.Client) time.Time {
	first := time.Now()
	for i := range 60 {
		if _, err := c.Put(t.Context(), fmt.Sprint(i), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
	return first
}

// countWatched returns how many events and items a watch of all keys delivers.
func countWatched(t *testing.T, c *client.Client, opts ...client.WatchOption) (count int, _ error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for ch, err := range c.Watch(ctx, client.All(), opts...) {
		if err != nil && ctx.Err() == nil {
			return count, err
		}
		count += len(ch.Events) + len(ch.Items)
	}
	return count, nil
}

func TestSinceStartsAtItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewServer(t, kvtest.WithShards(64)).Client() // some stay empty
		first := putEachSecond(t, c)
		for since, want := range map[time.Time]int{{}: 60, first: 60, first.Add(time.Microsecond): 59, first.Add(59 * time.Second): 1, first.Add(time.Hour): 0} {
			if got, err := countWatched(t, c, client.Since(since)); got != want || err != nil {
				t.Errorf("since %v: %d events and %v, want %d", since, got, err, want)
			}
		}
		for _, opts := range [][]client.WatchOption{{client.Since(first), client.FromNow()}, {client.WithPreviousValues(), client.KeysOnly()}} {
			if _, err := countWatched(t, c, opts...); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("conflicting options: %v", err)
			}
		}
	})
}

func TestP6_SinceNamesTheEarliestTimeThatAllShardsRetain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewServer(t, kvtest.WithShards(8), kvtest.WithWatchHistory(3)).Client()
		first := putEachSecond(t, c)
		_, err := countWatched(t, c, client.Since(first))
		refusal, ok := errors.AsType[*client.Error](err)
		if !ok || !errors.Is(err, client.ErrCompacted) {
			t.Fatalf("got %v", err)
		}
		earliest := refusal.RetainedSince
		if got, err := countWatched(t, c, client.Since(earliest)); err != nil || got != 59-int(earliest.Sub(first)/time.Second) {
			t.Errorf("since %v: %d events and %v", earliest, got, err)
		}
		if got, err := countWatched(t, c, client.Since(earliest.Add(-time.Microsecond))); got != 0 || !errors.Is(err, client.ErrCompacted) {
			t.Errorf("just before that: %d events and %v", got, err)
		}
		if got, err := countWatched(t, c, client.Since(first), client.WithResync()); got != 60 || err != nil {
			t.Errorf("with a resync: %d keys and %v", got, err)
		}
	})
}
