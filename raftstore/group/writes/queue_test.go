package writes

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func newAccount(ops, bytes int) *admission.Account {
	limits := admission.Limits{ShardOps: ops, ShardBytes: bytes, NodeOps: 1 << 40, NodeBytes: 1 << 40}
	return &admission.New(admission.Options{Writes: limits}).NewReplica(2, nil).Writes
}

func openQueue(ops, bytes int) *writeQueue {
	q := newWriteQueue(newAccount(ops, bytes))
	q.open(func() bool { return true })
	return q
}

func sizedWrite(bytes int) (*writeCall, *answerLog) {
	c, log := loggedWrite(1, time.Now().Add(time.Hour))
	c.Ops = []state.Op{{Kind: state.OpPut, Key: []byte("k"), Value: make([]byte, bytes)}}
	return c, log
}

func TestQueueRefusesBeyondItsBounds(t *testing.T) {
	q := openQueue(2, 1<<20)
	var calls []*writeCall
	for range 2 {
		c, _ := sizedWrite(10)
		calls = append(calls, c)
		if err := q.put(c); err != nil {
			t.Fatal(err)
		}
	}
	c, _ := sizedWrite(10)
	err := q.put(c)
	var e *kverr.Error
	if !errors.As(err, &e) || e.Kind != kverr.Overloaded || e.RetryAfter <= 0 {
		t.Fatalf("a full queue answered %v; want overloaded with a retry hint", err)
	}
	// Taken is not answered: the account stays until the log has told.
	taken, _ := q.take(1 << 20)
	if err := q.put(c); kverr.KindOf(err) != kverr.Overloaded {
		t.Fatalf("what is in flight left the account: %v", err)
	}
	q.release(taken)
	if err := q.put(c); err != nil {
		t.Fatalf("after release: %v", err)
	}
	if len(taken) != len(calls) {
		t.Fatalf("took %d of %d", len(taken), len(calls))
	}
}

func TestQueueMergesUpToTheLimit(t *testing.T) {
	q := openQueue(100, 1<<20)
	for range 5 {
		c, _ := sizedWrite(1000)
		if err := q.put(c); err != nil {
			t.Fatal(err)
		}
	}
	calls, bytes := q.take(3500)
	if len(calls) != 3 || bytes > 3500 {
		t.Fatalf("took %d calls of %d bytes; want 3 within 3500", len(calls), bytes)
	}
	if calls, _ := q.take(1); len(calls) != 1 {
		t.Fatalf("a call larger than the limit must go alone, took %d", len(calls))
	}
}

// A short operation may write megabytes again that are there, and bring them back: an
// entry of thousands of them would be more than Pebble takes, or the memory of any
// replica.
func TestQueueMergesFewOperationsThatGrow(t *testing.T) {
	q := openQueue(1000, 1<<20)
	for range 5 {
		c, _ := loggedWrite(replica.MaxGrowingOps/2-1, time.Now().Add(time.Hour))
		for i := range c.Ops {
			c.Ops[i] = state.Op{Kind: state.OpExpire, Key: []byte("k")}
		}
		c.growing = growing(c.Ops)
		if err := q.put(c); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []int{2, 2, 1} {
		if calls, _ := q.take(1 << 20); len(calls) != want {
			t.Fatalf("took %d calls, want %d", len(calls), want)
		}
	}
}

func TestQueueClosesTruthfully(t *testing.T) {
	q := openQueue(100, 1<<20)
	waiting, log := sizedWrite(1)
	if err := q.put(waiting); err != nil {
		t.Fatal(err)
	}
	lost := kverr.New(kverr.NotLeader, "lost")
	q.close(lost)
	if log.times != 1 || !errors.Is(log.err, kverr.NotLeader) {
		t.Fatalf("a write that was never proposed: %d answers, %v", log.times, log.err)
	}
	late, _ := sizedWrite(1)
	if err := q.put(late); !errors.Is(err, kverr.NotLeader) {
		t.Fatalf("a closed queue answered %v", err)
	}
	q.open(func() bool { return false })
	if err := q.put(late); err == nil {
		t.Fatal("a leadership that had ended opened the queue")
	}
	if !q.account.Empty() {
		t.Fatal("the account does not come back to zero")
	}
}

// What a transfer waits for must not come behind its back.
func TestQueueClosesWhenIdle(t *testing.T) {
	q := openQueue(100, 1<<20)
	c, _ := sizedWrite(1)
	if err := q.put(c); err != nil {
		t.Fatal(err)
	}
	away, always := kverr.New(kverr.Unavailable, "handed over"), func() bool { return true }
	if q.closeIdle(away, always) {
		t.Fatal("closed with a write in it")
	}
	calls, _ := q.take(1 << 20)
	if q.closeIdle(away, always) {
		t.Fatal("closed with a write in flight")
	}
	q.release(calls)
	if q.closeIdle(away, func() bool { return false }) {
		t.Fatal("closed for a leadership that had ended")
	}
	if !q.closeIdle(away, always) {
		t.Fatal("not closed when idle")
	}
	late, _ := sizedWrite(1)
	if err := q.put(late); !errors.Is(err, away) {
		t.Fatalf("a closed queue answered %v", err)
	}
	q.open(always)
	if err := q.put(late); err != nil {
		t.Fatal(err)
	}
}

func TestQueueDeadline(t *testing.T) {
	q := openQueue(100, 1<<20)
	c, log := sizedWrite(1)
	if err := q.put(c); err != nil {
		t.Fatal(err)
	}
	q.expire(c.Deadline.Add(time.Second), (&Writer{role: new(role.Role)}).errLate)
	if log.times != 1 || !errors.Is(log.err, kverr.Deadline) {
		t.Fatalf("%d answers, %v; want deadline, which means not applied", log.times, log.err)
	}
	if calls, _ := q.take(1 << 20); len(calls) != 0 || !q.account.Empty() {
		t.Fatal("an answered write was taken or kept in the account")
	}
}

func TestALazyWriteWaitsForAnotherOneButNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := openQueue(10, 1<<20)
		put := func(lazy bool) {
			c, _ := sizedWrite(10)
			c.Lazy = lazy
			if err := q.put(c); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			var calls []*writeCall
			select {
			case <-q.ready:
				calls, _ = q.take(1 << 20)
			default:
			}
			if len(calls) != want {
				t.Fatalf("the proposer got %d writes, want %d", len(calls), want)
			}
		}
		put(true)
		expect(replica.MaxLazyWait/2, 0)
		put(false)
		expect(0, 2)

		put(true)
		expect(replica.MaxLazyWait/2, 0)
		put(true)
		expect(replica.MaxLazyWait/2, 2)

		put(false)
		<-q.ready
		put(false) // while the proposer waits for its previous entry
		q.take(1 << 20)
		put(true)
		expect(replica.MaxLazyWait/2, 0)
	})
}
