package kvserver

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// withLeases is inBubble with a lease table that gates the upper shard under the prefix "f".
func withLeases(t *testing.T, change func(*Options), test func(*env)) {
	t.Helper()
	inBubble(t, func(o *Options) {
		if change != nil {
			change(o)
		}
	}, func(e *env) {
		g, prefixes := e.upper, []string{"f"}
		table := lease.NewTable(lease.Options{Shard: upper.Shard, Now: e.opts.Clock.Mono, ShardTime: e.opts.Clock.WallMicros, ProposePrefixes: func() {}})
		table.Open(prefixes)
		var log sync.Mutex
		propose := func(w *replica.Write) {
			log.Lock()
			blocked, ticket := table.Admit(w.Ops)
			var results []state.Result
			admitted := replica.Write{Done: func(r []state.Result, _ uint64, _ error) { results = r }}
			for i, op := range w.Ops {
				if blocked == nil || !blocked[i] {
					admitted.Ops = append(admitted.Ops, op)
				}
			}
			g.apply(&admitted)
			table.Applied(ticket, prefixes)
			log.Unlock()
			w.Done(lease.WithBlocked(results, blocked), 1, nil)
		}
		g.set(func() { g.leases, g.onWrite = table, propose })
		time.Sleep(lease.Hold) // the grace period
		test(e)
		synctest.Wait()
		if waiting := e.server.LeaseStats().WaitingWrites; waiting != 0 {
			e.t.Errorf("%d writes are still waiting", waiting)
		}
	})
}

// openHolder opens a stream that may ask for leases under "f".
func (e *env) openHolder() *conn {
	e.t.Helper()
	c := e.dial()
	c.send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: Format, LeasePrefixes: [][]byte{[]byte("f")}}})
	c.first = c.recv()
	return c
}

func leasedGet(id uint64, key string) *kvv1.Operation {
	op := get(id, key)
	op.WantLease = true
	return op
}

// leaseFoo reads "foo" and returns the id of its lease.
func (c *conn) leaseFoo() uint64 {
	c.e.t.Helper()
	a := c.do(leasedGet(1, "foo"))[1]
	if a.LeaseResult != kvv1.LeaseResult_LEASE_RESULT_GRANTED || a.LeaseShard != uint64(upper.Shard) {
		c.e.t.Fatalf("no lease in %v", a)
	}
	return a.LeaseId
}

func (c *conn) update(u *kvv1.LeaseUpdate) {
	c.e.t.Helper()
	c.send(&kvv1.ClientFrame{Leases: []*kvv1.LeaseUpdate{u}})
}

// notice receives the next frame, which must have one lease notice.
func (c *conn) notice() *kvv1.LeaseNotice {
	c.e.t.Helper()
	f := c.recv()
	if len(f.Leases) != 1 {
		c.e.t.Fatalf("received %v, want one lease notice", f)
	}
	return f.Leases[0]
}

func TestCL2_TheCallbackIsRegisteredBeforeTheRead(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		reads := make(chan *replica.Read, 1)
		e.upper.set(func() { e.upper.onRead = func(r *replica.Read) { reads <- r } })
		holder, writer := e.openHolder(), e.open()
		holder.ops(leasedGet(1, "foo"))
		read := <-reads // it has found the key absent
		writer.ops(put(1, "foo", "new"))
		synctest.Wait()
		read.Done(make([]replica.Value, 1), 1, nil)
		if a := holder.answers(1)[1]; a.LeaseResult != kvv1.LeaseResult_LEASE_RESULT_WRITTEN {
			t.Errorf("a value from before a write is answered with %v", a.LeaseResult)
		}
		wantKind(t, writer.answers(1)[1], kverr.None, "")
	})
}

func TestCL3_ARenewalNeedsARound(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		holder := e.openHolder()
		id := holder.leaseFoo()
		var deposed atomic.Bool
		e.upper.set(func() {
			e.upper.onRead = func(r *replica.Read) {
				if deposed.Load() && r.Level == replica.Linearizable {
					r.Done(nil, 0, kverr.New(kverr.NotLeader, "no majority confirms the term"))
					return
				}
				r.Done(nil, 1, nil)
			}
		})
		for token, cutOff := range []bool{true, false} {
			deposed.Store(cutOff)
			holder.update(&kvv1.LeaseUpdate{Id: id, Renew: uint64(token + 1)})
			time.Sleep(250 * time.Millisecond)
		}
		if n := holder.notice(); n.Renewed != 2 {
			t.Errorf("the first confirmation is %v, want that of the second renewal", n)
		}
	})
}

func TestCL4_CallbacksOutliveTheirStream(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		holder, began := e.openHolder(), time.Now()
		holder.leaseFoo()
		holder.cancel()
		synctest.Wait()
		wantKind(t, e.open().do(put(1, "foo", "new"))[1], kverr.None, "")
		if took := time.Since(began); took != lease.Hold {
			t.Errorf("the write took %v, want %v", took, lease.Hold)
		}
	})
}

func TestLeasesAreOnlyForLinearizableReadsUnderTheStreamsPrefixes(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		stale, follower := leasedGet(1, "foo"), leasedGet(2, "foo")
		stale.Level, follower.AnyReplica = kvv1.ReadLevel_READ_LEVEL_ANY, true
		for _, a := range e.openHolder().do(stale, follower, leasedGet(3, keysOf(upper, 1)[0])) {
			if a.Error != nil || a.LeaseResult != kvv1.LeaseResult_LEASE_RESULT_UNSUPPORTED {
				t.Errorf("the answer is %v", a)
			}
		}
		c := e.open() // it has named no prefixes
		c.update(&kvv1.LeaseUpdate{Id: 1, Acknowledged: 1, Renew: 1})
		if a := c.do(leasedGet(1, "foo"))[1]; a.Error != nil || a.LeaseId != 0 {
			t.Errorf("the answer is %v", a)
		}
		c = e.dial()
		c.send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: Format, LeasePrefixes: [][]byte{{}}}})
		if err := c.end(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a hello with an empty prefix: %v", err)
		}
	})
}

func TestLeasesEndWithTheirPermission(t *testing.T) {
	var revoked atomic.Bool
	authorize := func(_ context.Context, verb Verb, from, to []byte) error {
		if revoked.Load() || verb != VerbLease || string(from) != "f" || string(to) != "g" {
			return kverr.New(kverr.Denied, "no")
		}
		return nil
	}
	withLeases(t, func(o *Options) { o.AuthorizeRange = authorize }, func(e *env) {
		holder := e.openHolder()
		id := holder.leaseFoo()
		revoked.Store(true)
		holder.update(&kvv1.LeaseUpdate{Id: id, Renew: 1})
		if n := holder.notice(); !n.Ended || n.Renewed != 0 {
			t.Errorf("the renewal is answered with %v", n)
		}
		if a := holder.do(leasedGet(2, "foo"))[2]; a.Error != nil || a.LeaseResult != kvv1.LeaseResult_LEASE_RESULT_DENIED {
			t.Errorf("the answer is %v", a)
		}
	})
}

func TestLeasesAreRefusedWhenTheTableIsFull(t *testing.T) {
	withLeases(t, func(o *Options) { o.Limits.MaxLeaseBytes = 1 }, func(e *env) {
		e.open().do(put(1, "foo", "v"))
		if a := e.openHolder().do(leasedGet(1, "foo"))[1]; string(a.Value) != "v" || a.LeaseResult != kvv1.LeaseResult_LEASE_RESULT_TABLE_FULL {
			t.Errorf("the answer is %v", a)
		}
		if stats := e.server.LeaseStats(); stats.Bytes != 0 || stats.Results[kvv1.LeaseResult_LEASE_RESULT_TABLE_FULL] != 1 {
			t.Errorf("the statistics are %+v", stats)
		}
	})
}

// A read that loses its value is refused, so it must not also say that the key may be cached.
func TestADroppedValueTakesItsLeaseAlong(t *testing.T) {
	s := &Server{limits: Limits{MaxInFlightBytes: 1500}, valueDropped: &kvv1.Error{Message: "no room"}}
	s.memory = clientmem.NewPool(mib, nil)
	var b outbox
	b.init(s, nil)
	answers := make([]kvv1.Answer, 2) // there is room for one
	for i := range answers {
		a := &answers[i]
		a.Id, a.Found, a.Value, a.Version = uint64(i+1), true, make([]byte, 1000), 5
		a.LeaseResult, a.LeaseShard, a.LeaseId = kvv1.LeaseResult_LEASE_RESULT_GRANTED, 3, 7
	}
	kept := proto.Clone(&answers[0])
	b.deliver(delivery{answers: answers, reads: true})
	if !proto.Equal(&answers[0], kept) {
		t.Errorf("the answer that fits has changed to %v", &answers[0])
	}
	if want := (&kvv1.Answer{Id: 2, Error: s.valueDropped}); !proto.Equal(&answers[1], want) {
		t.Errorf("the answer that does not fit is %v, want %v", &answers[1], want)
	}
}
