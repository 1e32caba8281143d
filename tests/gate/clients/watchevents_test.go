package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// eventsSince describes all events under a prefix, sorted.
func (a application) eventsSince(since time.Time, prefix string, opts ...client.WatchOption) (events []string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), 10*time.Second)
	defer cancel()
	for ch, err := range a.Watch(ctx, client.Prefix(prefix), append(opts, client.Since(since), client.WithPreviousValues())...) {
		if err != nil && ctx.Err() == nil {
			a.t.Fatal(err)
		}
		for _, e := range ch.Events {
			was := "unknown"
			if e.Previous != nil {
				was = string(e.Previous.Value)
			} else if e.PreviousKnown {
				was = "absent"
			}
			events = append(events, fmt.Sprintf("%s %s, was %s", e.Type, e.Key, was))
		}
	}
	slices.Sort(events)
	return events
}

func TestEV1_AKeyThatAScanMissedHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncTime atomic.Int64
		c := nodetest.Start(t, nodetest.Options{Nodes: 3, Logger: nodetest.Logger(), Tune: func(_ int, o *raftstore.Options) {
			o.Hooks.BeforeSync = func() { time.Sleep(time.Duration(syncTime.Load())) }
		}})
		app := openApplication(t, c)
		// The second put is proposed after the scan, or is in flight from before the deadline until after it.
		for key, lead := range map[string]time.Duration{"{late}": -2 * time.Millisecond, "{early}": 10 * time.Millisecond} {
			if _, err := app.Put(t.Context(), key, nil, client.WithTTL(time.Second)); err != nil {
				t.Fatal(err)
			}
			syncTime.Store(int64(50 * time.Millisecond))
			var writer sync.WaitGroup
			writer.Go(func() {
				time.Sleep(time.Second - lead)
				app.put(key, "again")
			})
			time.Sleep(time.Second + time.Millisecond)
			count, err := app.Count(t.Context(), client.Prefix(key))
			writer.Wait()
			syncTime.Store(0)
			expirations := app.eventsSince(time.Time{}, key, client.OnlyEvents(client.EventExpire))
			if missed := count == 0; err != nil || missed != (lead < 0) || missed != (len(expirations) == 1) {
				t.Errorf("%s: the scan found %d keys (%v), and the watch %q", key, count, err, expirations)
			}
		}
	})
}

func TestEV2_PreviousValuesComeFromTheFilesOfEveryReplica(t *testing.T) {
	withSmallBuffers(t, 3, func(t *testing.T, c *nodetest.Cluster, app application) {
		set := func(name, value string) {
			if _, err := c.SetSetting(t.Context(), name, value); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
		app.put("k/a0", "first")
		set("previous-values", "k/a")
		since, want := time.Now().Add(-time.Second), []string{"delete k/a0, was first"}
		leaves := []client.Op{client.OpDelete("k/a0"), client.OpPut("k/b", nil)}
		for i := 1; i < 9; i++ {
			key := fmt.Sprint("k/a", i)
			app.put(key, "old")
			leaves = append(leaves, client.OpPut(key, nil))
			want = append(want, "put "+key+", was absent", "put "+key+", was old")
		}
		if _, err := app.Txn().Then(leaves...).Commit(t.Context(), client.CrossSlot()); err != nil {
			t.Fatal(err)
		}
		want = append(want, "put k/b, was unknown")
		set("previous-values", "off") // a replay must not depend on it
		app.putLarge("other/", 20)
		crashAndStart(t, c.Servers...)
		for _, opts := range [][]client.WatchOption{nil, {client.FromFollower()}} {
			if got := app.eventsSince(since, "k/", opts...); !slices.Equal(got, want) {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		}

		set("history-keep", "1m")
		time.Sleep(3 * time.Minute)
		app.putLarge("other/", 20)
		app.put("k/c", "")
		for _, err := range app.Watch(t.Context(), client.Prefix("k/"), client.Since(since)) {
			refusal, ok := errors.AsType[*client.Error](err)
			if !ok || !refusal.RetainedSince.After(since) {
				t.Fatalf("a time before the history: %v", err)
			}
			if got := app.eventsSince(refusal.RetainedSince, "k/"); len(got) != 1 {
				t.Errorf("the retained events are %q", got)
			}
		}
	})
}
