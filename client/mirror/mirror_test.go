package mirror

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/shardmap"
)

// fixture is a server in a bubble, and a client of it.
type fixture struct {
	*testing.T
	server *kvtest.Server
	client *client.Client
}

func inBubble(t *testing.T, test func(f fixture), opts ...kvtest.Option) {
	synctest.Test(t, func(t *testing.T) {
		server := kvtest.NewServer(t, opts...)
		test(fixture{t, server, server.Client()})
	})
}

func (f fixture) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) put(key, value string, opts ...client.WriteOption) {
	f.Helper()
	f.must(f.client.Put(f.Context(), key, []byte(value), opts...))
}

func (f fixture) start(opts ...Option) *Mirror {
	m := New(f.client, client.Prefix("p/"), opts...)
	f.Cleanup(m.Close)
	return m
}

// timeout is reached only by a test that fails.
func (f fixture) timeout() context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), 10*time.Minute)
	f.Cleanup(cancel)
	return ctx
}

// updates returns a function that waits for the next update and fails unless it is as described.
func (f fixture) updates(m *Mirror) (expect func(changes string, stale error)) {
	next, stop := iter.Pull2(m.Updates(f.timeout()))
	f.Cleanup(stop)
	return func(changes string, stale error) {
		f.Helper()
		u, err, _ := next()
		var got []string
		for _, c := range u.Changes {
			got = append(got, fmt.Sprintf("%s:%s>%s", c.Key, valueOf(c.Old), valueOf(c.New)))
		}
		if err != nil || strings.Join(got, " ") != changes || !errors.Is(u.Stale, stale) {
			f.Fatalf("got the changes %q, stale: %v, error: %v; want %q, stale: %v", got, u.Stale, err, changes, stale)
		}
	}
}

func valueOf(item *client.Item) []byte {
	if item == nil {
		return nil
	}
	return item.Value
}

// wantCurrent fails unless the mirror has exactly what a scan returns.
func (f fixture) wantCurrent(m *Mirror) {
	f.Helper()
	synctest.Wait()
	var want []client.Item
	for item, err := range f.client.Scan(f.Context(), client.Prefix("p/")) {
		f.must(nil, err)
		item.Served = client.Served{}
		want = append(want, item)
	}
	if got := slices.Collect(m.Snapshot().All()); !reflect.DeepEqual(got, want) || m.Err() != nil {
		f.Fatalf("the mirror has %+v and the error %v, want %+v", got, m.Err(), want)
	}
}

func (f fixture) failAll(kind kvtest.Kind, err error) *kvtest.Fault {
	return f.server.FailNext(kvtest.Match{Kind: kind, Times: kvtest.Forever}, err)
}

func TestAMirrorFollowsEveryKindOfChange(t *testing.T) {
	inBubble(t, func(f fixture) {
		f.put("p/b", "1")
		f.put("p/a", "1")
		f.put("other", "1")
		m := f.start()
		expect := f.updates(m)
		expect("p/a:>1 p/b:>1", nil)
		f.put("p/a", "2", client.WithTTL(time.Hour))
		expect("p/a:1>2", nil)
		f.wantCurrent(m)
		f.must(f.client.Expire(f.Context(), "p/a", time.Minute))
		expect("p/a:2>2", nil)
		f.wantCurrent(m)
		expect("p/a:2>", nil)
		f.must(f.client.Delete(f.Context(), "p/absent"))
		f.must(f.client.Delete(f.Context(), "p/b"))
		expect("p/b:1>", nil)
		if _, ok := m.Get("p/b"); ok {
			f.Error("Get finds a deleted key")
		}
	})
}

func TestASlowLoopGetsTheChangesCombined(t *testing.T) {
	inBubble(t, func(f fixture) {
		m := f.start()
		expect := f.updates(m)
		expect("", nil)
		f.put("p/a", "1")
		f.put("p/a", "2")
		f.put("p/gone", "1")
		f.must(f.client.Delete(f.Context(), "p/gone"))
		f.wantCurrent(m)
		expect("p/a:>2", nil)
	})
}

func TestReadersNeverSeeHalfOfATransaction(t *testing.T) {
	inBubble(t, func(f fixture) {
		m := f.start()
		var readers sync.WaitGroup
		ctx := f.timeout()
		for range 3 {
			readers.Go(func() {
				for u, err := range m.Updates(ctx) {
					all := contents(u.Snapshot)
					if err != nil || all["p/{t}a"] != all["p/{t}b"] {
						f.Errorf("a reader saw %v and the error %v", all, err)
					}
					if all["p/{t}a"] == "199" {
						return
					}
				}
			})
		}
		for i := range 200 {
			value := fmt.Append(nil, i)
			f.must(f.client.Batch(f.Context(), client.OpPut("p/{t}a", value), client.OpPut("p/{t}b", value)))
		}
		readers.Wait()
	}, kvtest.WithWatchHistory(2))
}

// breakingConn calls breaks after every read, and fails if that returns true.
type breakingConn struct {
	net.Conn
	breaks func(read int) bool
}

func (c breakingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.breaks(n) {
		return 0, errors.Join(errors.New("the connection broke"), c.Close())
	}
	return n, err
}

func TestAnInterruptedListingDoesNotShowHalfOfATransaction(t *testing.T) {
	t.Run("it keeps its moment", func(t *testing.T) { interruptListing(t, "1") })
	t.Run("a piecewise one starts again", func(t *testing.T) { interruptListing(t, "2", Piecewise()) })
}

func interruptListing(t *testing.T, want string, opts ...Option) {
	inBubble(t, func(f fixture) {
		write := func(value string) error {
			_, err := f.client.Batch(f.Context(), client.OpPut("p/{t}a", []byte(value)), client.OpPut("p/{t}z", []byte(value)))
			return err
		}
		f.must(nil, write("1"))
		for i := range 8 {
			f.put(fmt.Sprint("p/{t}m", i), strings.Repeat("x", 256<<10))
		}
		var read atomic.Int64
		breakOnce := func(n int) bool { // between the first key and the last
			if total := read.Add(int64(n)); total < 1<<20 || total-int64(n) >= 1<<20 {
				return false
			}
			synctest.Wait() // until the mirror has taken the pages that have arrived
			return write("2") == nil
		}
		f.failAll(kvtest.Watch, client.ErrUnavailable) // so that no change hides what was listed
		m := New(f.server.Client(client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := f.server.Dial(ctx, address)
			return breakingConn{conn, breakOnce}, err
		})), client.Prefix("p/{t}"), opts...)
		defer m.Close()
		f.must(nil, m.Wait(f.timeout()))
		if all := contents(m.Snapshot()); all["p/{t}a"] != want || all["p/{t}z"] != want {
			f.Errorf("the mirror has a=%s and z=%s, want %s in both", all["p/{t}a"], all["p/{t}z"], want)
		}
	})
}

func TestAMirrorIsStaleUntilEveryShardHasResumed(t *testing.T) {
	inBubble(t, func(f fixture) {
		outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
		stalled, stalls, resumes := make(stalls), 0, 0
		for ch, err := range f.client.Watch(f.timeout(), client.All(), client.WithStalls(), client.From(f.position())) {
			f.must(nil, err)
			if ch.Kind == client.Stalled {
				stalls += ch.Slots().Len()
			} else {
				resumes += ch.Slots().Len()
			}
			if stale := stalled.note(&ch); (stale == nil) != (resumes == shardmap.Slots) {
				f.Fatalf("after %d slots have stalled and %d resumed, the error is %v", stalls, resumes, stale)
			} else if stale == nil {
				return
			}
			if stalls == shardmap.Slots {
				outage.Lift()
			}
		}
	})
}

func (f fixture) position() client.Token {
	var report client.ScanReport
	for _, err := range f.client.Scan(f.Context(), client.All(), client.WithReport(&report)) {
		f.must(nil, err)
	}
	return report.Token()
}

func TestAShortOutageIsReportedAndNeedsNoListing(t *testing.T) {
	inBubble(t, func(f fixture) {
		outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
		m := f.start()
		expect := f.updates(m)
		expect("", nil)
		scans := f.failAll(kvtest.Scan, client.ErrInternal)
		expect("", client.ErrUnavailable)
		outage.Lift()
		expect("", nil)
		f.put("p/a", "1")
		expect("p/a:>1", nil)
		if scans.Hits() > 0 {
			f.Error("the keys were listed again")
		}
	})
}

func TestAResynchronizationShowsAsTheDifferences(t *testing.T) {
	inBubble(t, func(f fixture) {
		for _, key := range []string{"p/changed", "p/deleted", "p/same"} {
			f.put(key, "1")
		}
		outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
		m := f.start()
		expect := f.updates(m)
		expect("p/changed:>1 p/deleted:>1 p/same:>1", nil)
		f.put("p/changed", "2")
		f.must(f.client.Delete(f.Context(), "p/deleted"))
		f.put("p/created", "1")
		scans := f.failAll(kvtest.Scan, client.ErrUnavailable)
		outage.Lift()
		expect("", client.ErrCompacted)
		scans.Lift()
		expect("p/changed:1>2 p/created:>1 p/deleted:1>", nil)
		f.wantCurrent(m)
	}, kvtest.WithShards(1), kvtest.WithWatchHistory(1))
}

func TestAMirrorOutlastsALongOutage(t *testing.T) {
	t.Run("one shard", func(t *testing.T) { outlastOutage(t, 1, "2") })
	t.Run("several shards", func(t *testing.T) { outlastOutage(t, 6, "1") })
	t.Run("piecewise", func(t *testing.T) { outlastOutage(t, 6, "2", Piecewise()) })
}

// outlastOutage takes the value that the mirror has while it can watch its keys, but not list them.
func outlastOutage(t *testing.T, shards int, unlisted string, opts ...Option) {
	inBubble(t, func(f fixture) {
		f.put("p/a", "1")
		watches := f.failAll(kvtest.Watch, client.ErrUnavailable)
		m := f.start(opts...)
		f.must(nil, m.Wait(f.timeout()))
		scans := f.failAll(kvtest.Scan, client.ErrUnavailable)
		f.put("p/a", "2")
		time.Sleep(3 * time.Minute)
		if item, _ := m.Get("p/a"); string(item.Value) != "1" || m.Err() == nil || errors.Is(m.Err(), ErrStopped) {
			f.Fatalf("during the outage, the mirror has %q and the error %v", item.Value, m.Err())
		}

		// While it cannot list the keys, it publishes the changes that need no check.
		watches.Lift()
		time.Sleep(time.Minute)
		if item, _ := m.Get("p/a"); string(item.Value) != unlisted || m.Err() == nil {
			f.Fatalf("without a listing, the mirror has %q and the error %v", item.Value, m.Err())
		}
		scans.Lift()
		f.must(nil, m.Wait(f.timeout()))
		f.put("p/b", "1")
		f.wantCurrent(m)
	}, kvtest.WithShards(shards))
}

func TestWaitSaysWhyTheFirstListingFails(t *testing.T) {
	inBubble(t, func(f fixture) {
		outage := f.failAll(kvtest.Scan, client.ErrUnavailable)
		m := f.start()
		if err := m.Err(); err != ErrLoading {
			f.Errorf("at the start, Err = %v", err)
		}
		ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
		defer cancel()
		if err := m.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, new(*client.Error)) {
			f.Errorf("during the outage, Wait = %v", err)
		}
		outage.Lift()
		f.must(nil, m.Wait(f.timeout()))
	})
}

// wantStopped fails unless the mirror stops for the given cause, and every method says so.
func (f fixture) wantStopped(m *Mirror, cause error) {
	f.Helper()
	var last error
	for _, err := range m.Updates(f.timeout()) {
		last = err
	}
	for _, err := range []error{last, m.Err(), m.Wait(f.timeout())} {
		if !errors.Is(err, ErrStopped) || !errors.Is(err, cause) {
			f.Fatalf("got %v, want a mirror stopped by %v", err, cause)
		}
	}
}

func TestPermanentErrorsStopAMirror(t *testing.T) {
	inBubble(t, func(f fixture) {
		for _, kind := range []kvtest.Kind{kvtest.Scan, kvtest.Watch} {
			fault := f.failAll(kind, client.ErrFormat)
			f.wantStopped(f.start(), client.ErrFormat)
			fault.Lift()
		}
		f.wantStopped(New(f.client, client.Range("b", "a")), client.ErrInvalid)
		f.wantStopped(New(f.client, client.Range("a", "a")), client.ErrInvalid)
		m := f.start()
		f.must(nil, m.Wait(f.timeout()))
		f.must(nil, f.client.Close())
		f.wantStopped(m, client.ErrClosed)
	})
	for _, kind := range []error{client.ErrDenied, client.ErrUnauthenticated, client.ErrWrongCluster} {
		if temporary(&client.Error{Op: "watch", Kind: kind, Shard: 2}) {
			t.Errorf("%v is retried", kind)
		}
	}
}

func TestAPositionThatAShardRejectsLeadsToANewListing(t *testing.T) {
	inBubble(t, func(f fixture) {
		rejection := f.server.FailNext(kvtest.Match{Kind: kvtest.Watch}, client.ErrInvalid)
		m := f.start()
		time.Sleep(time.Second)
		f.put("p/a", "1")
		if f.wantCurrent(m); rejection.Hits() != 1 {
			f.Error("the watch was not rejected")
		}
	})
}

func TestTheSizeLimitStopsAMirror(t *testing.T) {
	inBubble(t, func(f fixture) {
		limit := WithMaxBytes(2 * (itemOverhead + int64(len("p/a1"))))
		m := f.start(limit)
		for _, key := range []string{"p/a", "p/b", "p/b"} {
			f.put(key, "1")
		}
		f.wantCurrent(m)
		f.put("p/b", "11")
		f.wantStopped(m, ErrTooLarge)
		if got := contents(m.Snapshot()); !maps.Equal(got, map[string]string{"p/a": "1", "p/b": "1"}) {
			f.Errorf("the last snapshot has %v", got)
		}
		f.wantStopped(f.start(limit), ErrTooLarge) // in the first listing
	})
}

func TestCloseStopsAMirrorInEveryPhase(t *testing.T) {
	inBubble(t, func(f fixture) {
		f.put("p/a", "1")
		following := f.start()
		f.wantCurrent(following)
		f.failAll(kvtest.Scan, client.ErrUnavailable)
		retrying := f.start()
		time.Sleep(time.Minute)
		for _, m := range []*Mirror{following, retrying, f.start()} {
			m.Close()
			f.wantStopped(m, context.Canceled)
		}
		if _, ok := following.Get("p/a"); !ok {
			f.Error("Close has discarded the keys")
		}
	})
}
