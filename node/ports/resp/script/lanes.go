package script

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// contextError explains why the context of a run has ended.
func contextError(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), timelimit.ErrExceeded) {
		return &StoppedError{Reason: TimeLimit}
	}
	if errors.Is(context.Cause(ctx), timelimit.ErrQueued) {
		return &StoppedError{Reason: QueueTimeout}
	}
	return &StoppedError{Reason: Canceled, Cause: ctx.Err()}
}

// lanes bounds the number of runs. Every run starts in the light lane, which it holds only briefly:
// it either finishes, or uses up its allowance and moves to the heavy lane.
type lanes struct {
	light, heavy lane
	waiting      waitingRoom
	memory       *clientmem.Pool
}

func newLanes(heavyRuns int, memory *clientmem.Pool) *lanes {
	return &lanes{
		light:   lane{places: maxLightRuns},
		heavy:   lane{places: heavyRuns, maxNew: maxQueuedRuns},
		waiting: waitingRoom{capacity: int(memory.Limit() / waitingShare), byShards: make(map[string]int)},
		memory:  memory,
	}
}

// ticket is the place of one run in the lanes, and its memory.
type ticket struct {
	lanes    *lanes
	held     *lane // nil while the run waits
	promoted bool
	seat     seat
	charged  int
	share    *clientmem.Pool
	inShare  int // the part of charged that counts toward the share
}

func (l *lanes) enter(ctx context.Context, share *clientmem.Pool) (*ticket, error) {
	t := &ticket{lanes: l, share: cmp.Or(share, l.memory)}
	return t, t.acquire(ctx, &l.light, true)
}

func (t *ticket) heavy() bool { return t.promoted }

// cover charges the pool so that the run can use so many bytes in all. Only a light run may use the headroom
// that slow clients leave to small requests (CM2).
func (t *ticket) cover(bytes int) error {
	pool, more := t.lanes.memory, bytes-t.charged+chargeAhead
	if err := pool.CheckHold(t.charged + more); err != nil {
		return &StoppedError{Reason: NoMemory, Cause: err}
	}
	charge := pool.Reserve
	if t.promoted {
		charge = pool.Hold
	}
	if !charge(more, 0) {
		return &StoppedError{Reason: NoMemory, Cause: pool.Refusal()}
	}
	t.charged += more
	return t.chargeShare()
}

// chargeShare counts the run toward its user's limit. A small run is exempt, like any small request (CM2).
// A large one takes only a part of the share: its charge includes garbage, and its commands need room too.
func (t *ticket) chargeShare() error {
	due := t.charged - chargeAhead - clientmem.Allowance
	if limit := t.share.ShareLimit(); limit != 0 {
		due = int(min(int64(due), limit/runsPerShare))
	}
	if due <= t.inShare {
		return nil
	}
	if t.share.ShareFull() {
		return &StoppedError{Reason: NoMemory, Cause: t.share.Refusal()}
	}
	t.share.Attribute(due - t.inShare)
	t.inShare = due
	return nil
}

// promote leaves the light lane, and waits for a place in the heavy one.
func (t *ticket) promote(ctx context.Context) error {
	t.promoted = true
	if err := t.cover(t.charged); err != nil { // the queue must not fill the headroom
		return err
	}
	t.release()
	return t.acquire(ctx, &t.lanes.heavy, true)
}

// yield lets the other users who wait for the lane have their turns.
func (t *ticket) yield(ctx context.Context) error {
	w := t.held.yield(t.share)
	if w == nil {
		return nil
	}
	err := t.held.await(ctx, w)
	if err != nil {
		t.held = nil
	}
	return err
}

// park leaves the lane during a call that waits for some shards. It returns false, without making the call, if
// too many runs wait for them. If ctx ends, the run stays parked until its next instruction stops it.
func (t *ticket) park(ctx context.Context, shards string, blocking func()) bool {
	if !t.lanes.waiting.take(&t.seat, shards, t.charged) {
		return false
	}
	left := t.held
	t.release()
	timelimit.Wait(ctx, blocking)
	if left != nil {
		_ = t.acquire(ctx, left, false) // it fails only if ctx has ended
	}
	return true
}

func (t *ticket) acquire(ctx context.Context, l *lane, isNew bool) error {
	err := l.acquire(ctx, t.share, isNew)
	if err == nil {
		t.held = l
	}
	return err
}

func (t *ticket) release() {
	if t.held != nil {
		t.held.release()
		t.held = nil
	}
}

func (t *ticket) leave() {
	t.lanes.waiting.leave(&t.seat)
	t.lanes.memory.Adjust(-t.charged)
	t.share.Attribute(-t.inShare)
	t.release()
}
