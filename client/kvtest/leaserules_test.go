package kvtest_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

const leasedKey = "config/a"

// openHolder returns a client whose prefix the only shard has registered.
func openHolder(t *testing.T, s *kvtest.Server, opts ...client.Option) *client.Client {
	t.Helper()
	c := s.Client(append(opts, client.WithCache(1<<20), client.WithLeases("config/"))...)
	if _, err := c.Get(t.Context(), "config/absent"); !errors.Is(err, client.ErrNotFound) {
		t.Fatal(err)
	}
	synctest.Wait()
	return c
}

func writeLeasedKey(t *testing.T, c *client.Client, value string, opts ...client.WriteOption) {
	t.Helper()
	if _, err := c.Put(t.Context(), leasedKey, []byte(value), opts...); err != nil {
		t.Fatal(err)
	}
}

func readLeasedKey(t *testing.T, c *client.Client, want string, by client.ServedBy, lease client.LeaseResult) {
	t.Helper()
	item, err := c.Get(t.Context(), leasedKey)
	if err != nil || string(item.Value) != want || item.Served.By != by || item.Served.Lease != lease {
		t.Fatalf("got %q by %v with lease %v (%v), want %q by %v with %v", item.Value, item.Served.By, item.Served.Lease, err, want, by, lease)
	}
}

// tappedStream shows each frame to a function, which may change or delay it.
type tappedStream struct {
	grpc.ClientStream
	tap func(frame any)
}

func (s tappedStream) SendMsg(m any) error {
	s.tap(m)
	return s.ClientStream.SendMsg(m)
}

func (s tappedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		s.tap(m)
	}
	return err
}

func withTap(tap func(frame any)) client.Option {
	return client.WithDialOptions(grpc.WithStreamInterceptor(
		func(ctx context.Context, d *grpc.StreamDesc, c *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			s, err := open(ctx, d, c, method, opts...)
			return tappedStream{s, tap}, err
		}))
}

// loseNotices keeps revocations and renewals from the client.
func loseNotices(frame any) {
	if f, ok := frame.(*kvv1.ServerFrame); ok {
		f.Leases = nil
	}
}

// handClock has a boot clock that only the test advances.
type handClock struct {
	client.Clock
	boot atomic.Int64
}

func (c *handClock) Boot() time.Duration { return time.Duration(c.boot.Load()) }

func TestCL7_ADelayedGrantIsNotTrustedForLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		var delay atomic.Int64
		reader, writer := openHolder(t, s, withTap(func(frame any) {
			switch f := frame.(type) {
			case *kvv1.ClientFrame:
				f.Leases = nil // no renewal or acknowledgement arrives
			case *kvv1.ServerFrame:
				f.Leases = nil
				time.Sleep(time.Duration(delay.Swap(0)))
			}
		})), s.Client()
		writeLeasedKey(t, writer, "old")
		delay.Store(int64(900 * time.Millisecond))
		readLeasedKey(t, reader, "old", client.ServedByLeader, client.LeaseGranted)
		writeLeasedKey(t, writer, "new")
		readLeasedKey(t, reader, "new", client.ServedByLeader, client.LeaseSlowHolder)
	})
}

// A process that resumes may read before any of its timers has fired.
func TestCL7_AHitReadsTheClockItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		clock := &handClock{Clock: s.Clock()}
		reader := openHolder(t, s, client.WithClock(clock))
		writeLeasedKey(t, s.Client(), "v")
		readLeasedKey(t, reader, "v", client.ServedByLeader, client.LeaseGranted)
		readLeasedKey(t, reader, "v", client.ServedByLease, client.LeaseGranted)
		clock.boot.Add(int64(time.Second))
		readLeasedKey(t, reader, "v", client.ServedByLeader, client.LeaseGranted)
	})
}

// This is the documented limit of leases: a virtual machine that is suspended with its clock stopped.
func TestAFrozenClientClockServesAStaleHit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		clock := &handClock{Clock: s.Clock()}
		reader, writer := openHolder(t, s, client.WithClock(clock), withTap(loseNotices)), s.Client()
		writeLeasedKey(t, writer, "old")
		readLeasedKey(t, reader, "old", client.ServedByLeader, client.LeaseGranted)
		writeLeasedKey(t, writer, "new")
		readLeasedKey(t, reader, "old", client.ServedByLease, client.LeaseGranted)
		clock.boot.Add(int64(time.Second))
		readLeasedKey(t, reader, "new", client.ServedByLeader, client.LeaseSlowHolder)
	})
}

func TestCL4_AHolderSeesItsOwnWritesAndTTLsEndItsLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := openHolder(t, kvtest.NewServer(t, kvtest.WithShards(1))), time.Now()
		for _, value := range []string{"first", "second"} {
			writeLeasedKey(t, c, value)
			readLeasedKey(t, c, value, client.ServedByLeader, client.LeaseGranted)
			readLeasedKey(t, c, value, client.ServedByLease, client.LeaseGranted)
			readLeasedKey(t, c, value, client.ServedByLease, client.LeaseGranted)
		}
		writeLeasedKey(t, c, "brief", client.WithTTL(time.Second))
		readLeasedKey(t, c, "brief", client.ServedByLeader, client.LeaseKeyHasTTL)
		readLeasedKey(t, c, "brief", client.ServedByLeader, client.LeaseKeyHasTTL)
		if took := time.Since(began); took > 0 {
			t.Errorf("the holder's own writes took %v", took)
		}
	})
}

func TestNodesThatIgnoreLeasesServeOrdinaryReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		reader, writer := openHolder(t, s, withTap(func(frame any) {
			if f, ok := frame.(*kvv1.ClientFrame); ok && f.Hello != nil {
				f.Hello.LeasePrefixes = nil // then the node ignores want_lease
			}
		})), s.Client()
		for _, value := range []string{"old", "new"} {
			writeLeasedKey(t, writer, value)
			readLeasedKey(t, reader, value, client.ServedByLeader, client.LeaseUnsupported)
			readLeasedKey(t, reader, value, client.ServedByLeader, client.LeaseUnsupported)
		}
	})
}

func TestOpenExplainsInvalidLeaseOptions(t *testing.T) {
	s, cache := kvtest.NewServer(t), client.WithCache(1<<20)
	for reason, opts := range map[string][]client.Option{
		"add WithCache":           {client.WithLeases("a/")},
		"1 to 16 key prefixes":    {cache, client.WithLeases()},
		"is empty":                {cache, client.WithLeases("")},
		"the limit is 250":        {cache, client.WithLeases(strings.Repeat("x", 251))},
		`already covered by "a/"`: {cache, client.WithLeases("a/"), client.WithLeases("a/b/")},
	} {
		c, err := client.Open(t.Context(), s.Target(), append(opts, client.WithDialer(s.Dial))...)
		if c != nil || !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want an error with %q", err, reason)
		}
	}
}

// lastCall is a tracer that keeps the call that ended last.
type lastCall struct{ client.CallInfo }

func (*lastCall) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }
func (l *lastCall) TraceEnd(_ context.Context, call client.CallInfo)                { l.CallInfo = call }

func TestTracesAndStatsReportLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, last := kvtest.NewServer(t, kvtest.WithShards(1)), new(lastCall)
		c, writer := openHolder(t, s, client.WithTracer(last)), s.Client()
		read := func(leased int, lease client.LeaseResult, keys ...string) {
			t.Helper()
			if _, err := c.GetMany(t.Context(), keys); err != nil || last.Cached != leased || last.Leased != leased || last.Lease != lease {
				t.Errorf("%q is traced as %+v (%v), want %d leased keys and %v", keys, last.CallInfo, err, leased, lease)
			}
		}
		read(0, client.LeaseNotRequested, "other")
		read(0, client.LeaseGranted, leasedKey, "config/b")
		read(2, client.LeaseGranted, leasedKey, "config/b", "other")
		writeLeasedKey(t, writer, "v", client.WithTTL(time.Second))
		read(1, client.LeaseKeyHasTTL, leasedKey, "config/b")

		got, want := c.Stats(), client.Stats{}.LeaseResults
		want[client.LeasePending], want[client.LeaseGranted], want[client.LeaseKeyHasTTL] = 1, 2, 1
		if got.LeaseHits != 3 || got.CacheHits != 3 || got.LeaseRevocations != 1 || got.LeaseResults != want {
			t.Errorf("the statistics are %+v", got)
		}
	})
}
