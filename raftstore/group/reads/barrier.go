package reads

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// awaitLimit bounds the wait of those who name no deadline.
const awaitLimit = 10 * time.Second

// AwaitDeadline returns when Await would give up.
func AwaitDeadline(ctx context.Context) time.Time {
	if at, ok := ctx.Deadline(); ok {
		return at
	}
	return time.Now().Add(awaitLimit)
}

// Await waits until what is applied here is as new as spec asks.
func (rd *Reader) Await(ctx context.Context, spec replica.ReadSpec) (replica.ServedBy, error) {
	c, err := rd.awaitCall(ctx, spec)
	return c.Served, err
}

// AwaitSlots is like Await, but also returns the slots whose transactions the read has waited for
// (TX5). They are zero if its level does not wait for transactions.
func (rd *Reader) AwaitSlots(ctx context.Context, spec replica.ReadSpec) (served replica.ServedBy, checked shardmap.Arc, err error) {
	c, err := rd.awaitCall(ctx, spec)
	if err == nil && c.checked {
		checked = c.arc
	}
	return c.Served, checked, err
}

// AwaitLeadership waits until a quorum has confirmed this leader, and what was committed is applied. Unlike
// Await, it does not wait for the transactions of the shard.
func (rd *Reader) AwaitLeadership(ctx context.Context) error {
	noKeys := &replica.KeyRange{From: []byte{0}, To: []byte{0}}
	_, err := rd.awaitRead(ctx, &replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Linearizable, Range: noKeys}})
	return err
}

func (rd *Reader) awaitCall(ctx context.Context, spec replica.ReadSpec) (*readCall, error) {
	return rd.awaitRead(ctx, &replica.Read{ReadSpec: spec})
}

func (rd *Reader) awaitRead(ctx context.Context, r *replica.Read) (*readCall, error) {
	done := make(chan error, 1)
	r.Deadline = AwaitDeadline(ctx)
	c := &readCall{Read: r}
	c.Done = func(_ []replica.Value, _ uint64, err error) { done <- err }
	rd.read(c)
	select {
	case err := <-done:
		return c, err
	case <-ctx.Done():
		rd.drop(c, kverr.New(kverr.Deadline, "shard %d: the read was cancelled or timed out: %w", rd.shard, ctx.Err()))
		return c, <-done // one of the two was first
	}
}

// Barrier is Await in two steps, so that one goroutine can wait for many replicas at once.
type Barrier struct {
	reader *Reader
	call   readCall
	done   chan struct{}
	err    error
}

// NewBarrier returns a barrier on which Begin or BeginAt must be called once.
func (rd *Reader) NewBarrier(spec replica.ReadSpec, deadline time.Time) *Barrier {
	b := &Barrier{reader: rd, done: make(chan struct{})}
	b.call.Read = &replica.Read{ReadSpec: spec, Deadline: deadline, Done: func(_ []replica.Value, _ uint64, err error) {
		b.err = err
		close(b.done)
	}}
	return b
}

// Begin starts the barrier like any other read.
func (b *Barrier) Begin() { b.reader.read(&b.call) }

// BeginAt starts the barrier with a read index that the caller has had confirmed. own says that the
// index is of this replica's leadership.
func (b *Barrier) BeginAt(index uint64, own bool) {
	c := &b.call
	c.led, c.asked = own, !own
	if err := b.reader.backlog.admit(c); err != nil {
		c.refuse(phaseWaiting, err)
		return
	}
	b.reader.release(index, []*readCall{c})
}

// Wait returns when the replica is new enough, the deadline has passed or ctx has ended.
func (b *Barrier) Wait(ctx context.Context) (replica.ServedBy, error) {
	select {
	case <-b.done:
	case <-ctx.Done():
		b.reader.drop(&b.call, ctx.Err())
		<-b.done // one of the two was first
	}
	return b.call.Served, b.err
}
