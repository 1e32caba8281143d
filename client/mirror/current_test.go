package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// slowClient returns a client that receives so many bytes per second.
func (f fixture) slowClient(rate time.Duration) *client.Client {
	f.Cleanup(func() { time.Sleep(time.Minute) }) // for the last read
	return f.server.Client(client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := f.server.Dial(ctx, address)
		return breakingConn{conn, func(n int) bool { time.Sleep(time.Duration(n) * time.Second / rate); return false }}, err
	}))
}

// overwrite puts 16 KiB into one key so many times, with a pause after each.
func (f fixture) overwrite(times int, pause time.Duration) {
	for range times {
		f.put("p/busy", strings.Repeat("x", 16<<10))
		time.Sleep(pause)
	}
}

func TestWH8_SyncShowsEveryAcknowledgedWriteAtOnce(t *testing.T) {
	inBubble(t, func(f fixture) {
		m := New(f.slowClient(100<<10), client.Prefix("p/"))
		defer m.Close()
		began := time.Now()
		var callers sync.WaitGroup
		for i := range 20 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * 3 * time.Millisecond) // some calls arrive during a round
				key := fmt.Sprint("p/", i)
				_, wrote := f.client.Put(f.Context(), key, make([]byte, 200))
				_, other := f.client.Put(f.Context(), fmt.Sprint("other/", i), nil)
				err := errors.Join(wrote, other, m.Sync(f.Context()))
				if _, ok := m.Get(key); err != nil || !ok {
					f.Errorf("%s: found %v, error %v", key, ok, err)
				}
			})
		}
		if callers.Wait(); time.Since(began) > time.Second/2 {
			f.Errorf("the calls took %v, as if they had waited for a heartbeat", time.Since(began))
		}
	})
}

func TestWH8_SyncFailsDuringAnOutageAndOutlastsANewListing(t *testing.T) {
	inBubble(t, func(f fixture) {
		outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
		m := f.start()
		if err := m.Sync(f.Context()); !errors.Is(err, client.ErrTimeout) || !errors.Is(err, client.ErrUnavailable) {
			f.Errorf("during the outage, Sync = %v", err)
		}
		f.put("p/a", "1")
		f.put("p/b", "1")
		outage.Lift()
		if f.must(nil, m.Sync(f.Context())); m.Snapshot().Len() != 2 {
			f.Errorf("the mirror has %v", contents(m.Snapshot()))
		}
		m.Close()
		if err := m.Sync(f.Context()); !errors.Is(err, ErrStopped) {
			f.Errorf("after Close, Sync = %v", err)
		}
	}, kvtest.WithShards(1), kvtest.WithWatchHistory(1))
}

func TestWH8_ABarrierWaitsForTheReplayAndTheLoop(t *testing.T) {
	inBubble(t, func(f fixture) {
		ctx, b, from := f.timeout(), f.client.NewBarrier(), f.position()
		f.put("p/a", "1")
		f.server.Delay(kvtest.Match{Kind: kvtest.Watch}, time.Second)
		var processed atomic.Int32
		go func() {
			for ch := range f.client.Watch(ctx, client.Prefix("p/"), client.From(from), client.WithBarrier(b)) {
				time.Sleep(time.Duration(len(ch.Events)) * 2 * time.Second)
				processed.Add(int32(len(ch.Events)))
			}
		}()
		synctest.Wait()
		wait := func(want int32) {
			if err := b.Wait(ctx); err != nil || processed.Load() < want {
				f.Errorf("Wait = %v after %d of %d events", err, processed.Load(), want)
			}
		}
		go wait(1)
		time.Sleep(2 * time.Second)
		f.put("p/b", "1") // while the first round waits for the loop
		wait(2)
	})
}

func TestWH8_UntilNowEndsAtThePresent(t *testing.T) {
	inBubble(t, func(f fixture) {
		c, from := f.slowClient(10<<20), f.position()
		f.overwrite(100, 0)
		for range 2 { // the second replay has what was written during the first
			events := 0
			for ch, err := range c.Watch(f.timeout(), client.Prefix("p/"), client.From(from), client.UntilNow()) {
				f.must(nil, err)
				for range ch.Events {
					events++
					f.put(fmt.Sprint("p/", events), "later")
				}
				from = ch.Token
			}
			if events != 100 {
				f.Fatalf("the replay has %d events, want 100", events)
			}
		}
	})
}

func TestWH9_AMirrorIsStaleUntilItHasCaughtUp(t *testing.T) {
	for name, c := range map[string]struct {
		outage bool
		puts   int
		pause  time.Duration
		rate   time.Duration
		lists  bool
	}{
		"a small backlog is replayed": {true, 20, time.Second, 1 << 20, false},
		"a slow one is skipped":       {true, 100, time.Second / 5, 100 << 10, true},
		"a lag without an outage":     {false, 40, time.Second / 4, 16 << 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(f fixture) {
				f.put("p/deleted", "1")
				outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
				if !c.outage {
					outage.Lift()
				}
				m := New(f.slowClient(c.rate), client.Prefix("p/"))
				defer m.Close()
				f.must(nil, m.Wait(f.timeout()))
				scans := f.server.Delay(kvtest.Match{Kind: kvtest.Scan, Times: kvtest.Forever}, time.Millisecond)
				f.overwrite(c.puts, c.pause)
				f.must(f.client.Delete(f.Context(), "p/deleted"))
				outage.Lift()
				f.must(nil, m.Wait(f.timeout()))
				if _, stale := m.Get("p/deleted"); stale || (scans.Hits() > 0) != c.lists {
					f.Errorf("after %d scans, the mirror says that it is current; it has the deleted key: %v", scans.Hits(), stale)
				}
			}, kvtest.WithShards(1))
		})
	}
}

func TestWH9_AWrongClockMakesNoMirrorStale(t *testing.T) {
	inBubble(t, func(f fixture) {
		m := New(f.server.Client(client.WithClock(fastClock{f.server.Clock()})), client.Prefix("p/"))
		defer m.Close()
		f.must(nil, m.Wait(f.timeout()))
		for range 100 {
			f.overwrite(1, 0)
			f.wantCurrent(m)
			time.Sleep(time.Second)
		}
	})
}

// fastClock makes every change look late after a while.
type fastClock struct{ client.Clock }

func (c fastClock) Mono() time.Duration { return 2 * c.Clock.Mono() }
