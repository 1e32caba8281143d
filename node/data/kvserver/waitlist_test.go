package kvserver

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
)

func TestCL5_OnlyTheBlockedOperationsOfAFrameWait(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		holder, writer, free := e.openHolder(), e.open(), keysOf(upper, 2)
		id, began := holder.leaseFoo(), time.Now()
		writer.ops(put(1, "foo", "first"), put(2, free[0], "v"), del(3, "foo"), put(4, free[1], "v"))
		if got := writer.answers(2); len(got) != 2 || got[2] == nil || got[4] == nil || time.Since(began) > 0 {
			t.Fatalf("after %v the answers are %v", time.Since(began), got)
		}
		synctest.Wait()
		if waiting := e.server.LeaseStats().WaitingWrites; waiting != 2 || e.server.MemoryInUse() == 0 {
			t.Errorf("%d writes are waiting with %d bytes", waiting, e.server.MemoryInUse())
		}
		time.Sleep(100 * time.Millisecond)
		holder.update(&kvv1.LeaseUpdate{Id: id, Acknowledged: holder.notice().Sequence})
		got := writer.answers(2)
		wantKind(t, got[1], kverr.None, "")
		wantKind(t, got[3], kverr.None, "")
		synctest.Wait()
		if stats := e.server.LeaseStats(); stats.BlockedWrites != 2 || stats.BlockedTime != 200*time.Millisecond || stats.Bytes != 0 {
			t.Errorf("the statistics are %+v", stats)
		}
		if held, inFlight := e.server.MemoryInUse(), e.server.InFlight(); held != 0 || inFlight.Batches != 0 {
			t.Errorf("%d bytes are charged, and %+v are in flight", held, inFlight)
		}
	})
}

func TestCL5_AWaitingWriteEndsAtItsDeadlineAndIsNotApplied(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		e.openHolder().leaseFoo()
		writer, op, began := e.open(), put(1, "foo", "v"), time.Now()
		op.TimeLeftUs = 300_000 // the get in its frame has more time
		wantKind(t, writer.do(op, get(3, "foo"))[1], kverr.Deadline, "waited for cache leases")
		if took := time.Since(began); took != 300*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
		time.Sleep(lease.Hold)
		if writer.do(get(2, "foo"))[2].Found {
			t.Error("the write was applied after all")
		}
	})
}

func TestCL5_UnaryAndForwardedWritesWaitToo(t *testing.T) {
	for name, write := range map[string]func(*env) bool{
		"unary": func(e *env) bool {
			_, err := e.client.Put(context.Background(), &kvv1.PutRequest{Key: []byte("foo")})
			return err == nil
		},
		"forwarded": func(e *env) bool {
			return e.server.ServeOperation(context.Background(), put(1, "foo", "")).Error == nil
		},
	} {
		withLeases(t, nil, func(e *env) {
			e.openHolder().leaseFoo()
			if began := time.Now(); !write(e) || time.Since(began) != lease.Hold {
				t.Errorf("%s: the write failed, or took %v instead of %v", name, time.Since(began), lease.Hold)
			}
		})
	}
}

func TestCL5_AHolderDoesNotStallOnItsOwnWrites(t *testing.T) {
	const capacity = 64
	withLeases(t, func(o *Options) { o.Limits.MaxInFlightOps, o.Limits.MaxOpsPerFrame = capacity, 8 }, func(e *env) {
		holder := e.openHolder()
		id, began := holder.leaseFoo(), time.Now()
		for i := range uint64(4 * capacity) {
			holder.ops(put(i, "foo", "v"))
			synctest.Wait()
		}
		holder.update(&kvv1.LeaseUpdate{Id: id, Acknowledged: 1})
		kinds := make(map[kverr.Kind]int)
		for _, a := range holder.answers(4 * capacity) {
			kinds[kindIn(a)]++
		}
		if time.Since(began) > 0 || kinds[kverr.None] != capacity/parkedShare || kinds[kverr.None]+kinds[kverr.Overloaded] != 4*capacity {
			t.Errorf("after %v the outcomes are %v", time.Since(began), kinds)
		}
	})
}

func TestCL5_WaitingBytesAreBoundedButOneWriteAlwaysFits(t *testing.T) {
	withLeases(t, func(o *Options) { o.Limits.MaxInFlightBytes = 4 << 20 }, func(e *env) {
		e.openHolder().leaseFoo()
		large := strings.Repeat("x", 600<<10)
		got := e.open().do(put(1, "foo", large), put(2, "foo", large))
		wantKind(t, got[1], kverr.None, "")
		wantKind(t, got[2], kverr.Overloaded, "waiting for cache leases")
	})
}

func TestCL5_WaitingWritesAreBoundedPerNode(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		e.openHolder().leaseFoo()
		others := func(n int) {
			e.server.mu.Lock()
			defer e.server.mu.Unlock()
			e.server.mu.parked += n
		}
		others(maxParked - 1)
		defer others(1 - maxParked)
		got := e.open().do(put(1, "foo", ""), put(2, "foo", ""))
		wantKind(t, got[1], kverr.None, "")
		wantKind(t, got[2], kverr.Overloaded, "waiting for cache leases")
	})
}

func TestCL5_AWaitingWriteIsRedirectedWhenTheLeadershipEnds(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		e.openHolder().leaseFoo()
		writer, began := e.open(), time.Now()
		writer.ops(put(1, "foo", "v"))
		synctest.Wait()
		e.upper.refuseAll(kverr.New(kverr.NotLeader, "deposed"))
		e.upper.Leases().Close()
		if wantKind(t, writer.answers(1)[1], kverr.NotLeader, ""); time.Since(began) > 0 {
			t.Errorf("the answer took %v", time.Since(began))
		}
	})
}

func TestCL5_ACancelledUnaryWriteStillCountsWhileItWaits(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		e.openHolder().leaseFoo()
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(time.Millisecond, cancel)
		const size = 100 << 10
		e.server.ServeOperation(ctx, put(1, "foo", string(make([]byte, size))))
		if used := e.server.MemoryInUse(); used < size {
			t.Errorf("%d bytes are accounted for", used)
		}
		time.Sleep(2 * lease.Hold)
		if used := e.server.MemoryInUse(); used != 0 {
			t.Errorf("%d bytes are left", used)
		}
	})
}

func TestOneLargeWriteCanBeParkedBesideSmallOnes(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		stream := new(parkedWrites)
		park := func(bytes int) bool {
			b := new(writeBatch)
			b.parked, b.charge = stream, bytes
			return e.server.reserveParked(b)
		}
		if small, large, another := park(1000), park(10*mib), park(10*mib); !small || !large || another {
			t.Errorf("parked a small write: %t, a large one: %t, another: %t", small, large, another)
		}
	})
}
