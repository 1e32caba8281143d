package mirror

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/shardmap"
)

// low and high are keys of the prefix p/ in the first and in the last shard.
var (
	low  = keyIn("p/low", shardmap.Arc{To: 8})
	high = keyIn("p/high", shardmap.Arc{From: shardmap.Slots - 8, To: shardmap.Slots})
)

func keyIn(prefix string, slots shardmap.Arc) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(prefix, i); slots.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

// inspecting shows a function every snapshot that a mirror publishes. Updates would skip some.
func inspecting(inspect func(Snapshot)) Option {
	return func(f *follower) {
		publish := f.publish
		f.publish = func(s state) {
			inspect(s.snapshot)
			publish(s)
		}
	}
}

func number(s Snapshot, key string) int {
	item, _ := s.Get(key)
	n, _ := strconv.Atoi(string(item.Value)) // an absent key counts as 0
	return n
}

// putAll writes a number to some keys in one transaction.
func (f fixture) putAll(n int, keys ...string) error {
	return f.client.Update(f.Context(), func(tx *client.Tx) error {
		for _, key := range keys {
			tx.Put(key, fmt.Append(nil, n))
		}
		return nil
	})
}

// checkingClient returns a client that calls before ahead of each range check.
func (f fixture) checkingClient(before func(context.Context) error) *client.Client {
	return f.server.Client(client.WithDialOptions(grpc.WithChainUnaryInterceptor(
		func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if method == kvv1.Checks_Check_FullMethodName {
				if err := before(ctx); err != nil {
					return err
				}
			}
			return call(ctx, method, req, reply, cc, opts...)
		})))
}

// blockedClient returns a client whose range checks get no answer while the flag is set.
func (f fixture) blockedClient(blocked *atomic.Bool) *client.Client {
	return f.checkingClient(func(ctx context.Context) error {
		for blocked.Load() && ctx.Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
		return ctx.Err()
	})
}

func TestWH11_EverySnapshotHasExisted(t *testing.T) {
	const rounds = 20
	for name, c := range map[string]struct {
		write func(f fixture, n int) error
		lead  int // by how much high may be ahead of low
	}{
		"a transaction": {write: func(f fixture, n int) error { return f.putAll(n, low, high) }},
		"a transaction with other keys": {write: func(f fixture, n int) error {
			return f.putAll(n, low, high, fmt.Sprint("other/", n))
		}},
		"one write after another": {lead: 1, write: func(f fixture, n int) error {
			return errors.Join(f.putAll(n, high), f.putAll(n, low))
		}},
		"a transaction that reads another's write": {lead: 1, write: func(f fixture, n int) error {
			return errors.Join(f.putAll(n, high, "other"), f.client.Update(f.Context(), func(tx *client.Tx) error {
				item, err := tx.Get("other")
				tx.Put(low, item.Value)
				return err
			}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(f fixture) {
				var torn atomic.Int32
				inspect := inspecting(func(s Snapshot) {
					if lead := number(s, high) - number(s, low); lead < 0 || lead > c.lead {
						torn.Add(1)
					}
				})
				outage := f.failAll(kvtest.Watch, client.ErrUnavailable)
				mirrors := []*Mirror{f.start(inspect)}
				f.must(nil, mirrors[0].Wait(f.timeout()))
				for n := 1; n <= 2*rounds; n++ {
					if n == rounds { // each shard replays its backlog separately
						outage.Lift()
						f.must(nil, mirrors[0].Sync(f.timeout()))
					}
					if n >= rounds { // these list their keys during a write
						mirrors = append(mirrors, f.start(inspect))
					}
					f.must(nil, c.write(f, n))
				}
				for _, m := range mirrors {
					f.must(nil, m.Sync(f.timeout()))
					f.wantCurrent(m)
				}
				if torn.Load() > 0 {
					f.Errorf("%d snapshots have never existed", torn.Load())
				}
			})
		})
	}
}

func TestWH11_ADraftIsPublishedOnlyIfItLacksNothing(t *testing.T) {
	inBubble(t, func(f fixture) {
		var shown Snapshot
		follower := &follower{client: f.client, keys: client.Prefix("p/"), maxBytes: DefaultMaxBytes}
		follower.publish = func(s state) { shown = s.snapshot }
		m, from := newMonitor(follower, 0), f.position()
		f.must(nil, f.putAll(1, low, high))
		var errs []error
		for ch, err := range f.client.Watch(f.timeout(), follower.keys, client.From(from)) {
			f.must(nil, errors.Join(err, follower.apply(&ch)))
			errs = append(errs, m.confirm(f.Context()))
			if len(errs) == 2 || shown.Len() > 0 {
				break
			}
		}
		if !errors.Is(errs[0], client.ErrChanged) || shown.Len() != 2 {
			f.Errorf("the checks have returned %v, and the snapshot has %v", errs, contents(shown))
		}
	})
}

func TestWH11_AMirrorAdvancesAmongConstantTransactions(t *testing.T) {
	inBubble(t, func(f fixture) {
		// No check passes without a hold, because several transactions commit while it is on its way.
		c := f.checkingClient(func(context.Context) error {
			time.Sleep(5 * time.Millisecond)
			return nil
		})
		m := New(c, client.Prefix("p/"))
		defer m.Close()
		f.must(nil, m.Wait(f.timeout()))
		scans := f.failAll(kvtest.Scan, client.ErrUnavailable)
		var done atomic.Bool
		var written atomic.Int64
		var writer sync.WaitGroup
		defer writer.Wait()
		defer done.Store(true)
		writer.Go(func() {
			for n := 1; !done.Load(); n++ {
				if err := f.putAll(n, low, high); err != nil {
					f.Error(err)
				}
				written.Store(int64(n))
				time.Sleep(2 * time.Millisecond)
			}
		})
		updates := 0
		for u, err := range m.Updates(f.timeout()) {
			if err != nil || u.Stale != nil || number(u.Snapshot, low) != number(u.Snapshot, high) {
				f.Fatalf("an update has %v, stale: %v, error: %v", contents(u.Snapshot), u.Stale, err)
			}
			updates++
			if updates == 10 {
				break
			}
		}
		acknowledged := int(written.Load())
		if acknowledged < 20*updates {
			f.Errorf("the holds for %d updates have left room for only %d transactions", updates, acknowledged)
		}
		f.must(nil, m.Sync(f.Context()))
		if shown := number(m.Snapshot(), low); shown < acknowledged || scans.Hits() > 0 {
			f.Errorf("after Sync and %d scans, the mirror shows transaction %d of %d", scans.Hits(), shown, acknowledged)
		}
	})
}

func TestWH11_AMirrorThatCannotConfirmItsChangesIsBehind(t *testing.T) {
	inBubble(t, func(f fixture) {
		var blocked atomic.Bool
		m := New(f.blockedClient(&blocked), client.Prefix("p/"))
		defer m.Close()
		expect := f.updates(m)
		expect("", nil)
		blocked.Store(true)
		f.must(nil, f.putAll(1, low, high))
		expect("", ErrBehind)
		ctx, cancel := context.WithTimeout(f.Context(), time.Second)
		defer cancel()
		if err := m.Sync(ctx); !errors.Is(err, client.ErrTimeout) || !errors.Is(err, ErrBehind) || m.Snapshot().Len() > 0 {
			f.Errorf("Sync = %v, and the mirror has %v", err, contents(m.Snapshot()))
		}
		blocked.Store(false)
		f.must(nil, m.Wait(f.timeout()))
		f.wantCurrent(m)
	})
}

func TestChangesThatNeedNoCheckArePublishedAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		shards int
		prefix string
		opts   []Option
	}{
		"one shard":  {1, "p/", nil},
		"a hash tag": {6, "p/{t}", nil},
		"piecewise":  {6, "p/", []Option{Piecewise()}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(f fixture) {
				var blocked atomic.Bool
				m := New(f.blockedClient(&blocked), client.Prefix(c.prefix), c.opts...)
				defer m.Close()
				f.must(nil, m.Wait(f.timeout()))
				blocked.Store(true)
				f.must(nil, f.putAll(1, c.prefix+"a", c.prefix+"b", "other"))
				f.wantCurrent(m)
			}, kvtest.WithShards(c.shards))
		})
	}
}

func TestOnlyAStateThatExistedCanExceedTheSizeLimit(t *testing.T) {
	inBubble(t, func(f fixture) {
		value := strings.Repeat("x", 1000)
		f.put(high, value)
		m := f.start(WithMaxBytes(2000))
		f.wantCurrent(m)
		from, to := high, low
		for range 10 { // in one of the two directions, the put arrives before the delete
			f.must(nil, f.client.Update(f.Context(), func(tx *client.Tx) error {
				tx.Put(to, []byte(value))
				tx.Delete(from)
				return nil
			}))
			time.Sleep(time.Minute)
			f.wantCurrent(m)
			from, to = to, from
		}
	})
}
