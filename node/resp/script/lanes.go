package script

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/resp/timelimit"
)

// contextError explains why the context of a run has ended.
func contextError(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), timelimit.ErrExceeded) {
		return &StoppedError{Reason: TimeLimit}
	}
	return &StoppedError{Reason: Canceled, Cause: ctx.Err()}
}

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	if s.tryAcquire() {
		return nil
	}
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return contextError(ctx)
	}
}

func (s semaphore) tryAcquire() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s semaphore) release() { <-s }

// lanes bounds the number of runs. Every run starts in the light lane, which it holds only briefly:
// it either finishes, or uses up its allowance and moves through the queue to the heavy lane.
type lanes struct {
	light, queue, heavy semaphore
	waiting             waitingRoom
	memory              *clientmem.Pool
}

func newLanes(heavyRuns int, memory *clientmem.Pool) *lanes {
	return &lanes{
		light: make(semaphore, maxLightRuns),
		queue: make(semaphore, maxQueuedRuns),
		heavy: make(semaphore, heavyRuns),

		waiting: waitingRoom{capacity: int(memory.Limit() / waitingShare), byShards: make(map[string]int)},
		memory:  memory,
	}
}

// ticket is the place of one run in the lanes, and its memory.
type ticket struct {
	lanes    *lanes
	held     semaphore // nil while the run is parked
	promoted bool
	seat     seat
	charged  int
	share    *clientmem.Pool
	inShare  int // the part of charged that counts toward the share
}

func (l *lanes) enter(ctx context.Context, share *clientmem.Pool) (*ticket, error) {
	if err := l.light.acquire(ctx); err != nil {
		return nil, err
	}
	return &ticket{lanes: l, held: l.light, share: cmp.Or(share, l.memory)}, nil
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

// promote waits for a place in the heavy lane. It refuses to wait for a place in the queue, because
// the run would block the light lane meanwhile.
func (t *ticket) promote(ctx context.Context) error {
	t.promoted = true
	if err := t.cover(t.charged); err != nil { // the queue must not fill the headroom
		return err
	}
	if !t.lanes.queue.tryAcquire() {
		return &StoppedError{Reason: QueueLimit}
	}
	t.moveTo(t.lanes.queue)
	if err := t.lanes.heavy.acquire(ctx); err != nil {
		return err
	}
	t.moveTo(t.lanes.heavy)
	return nil
}

// park leaves the lane during a call that waits for some shards. It returns false, without making the call, if
// too many runs wait for them. If ctx ends, the run stays parked until its next instruction stops it.
func (t *ticket) park(ctx context.Context, shards string, blocking func()) bool {
	if !t.lanes.waiting.take(&t.seat, shards, t.charged) {
		return false
	}
	lane := t.held
	t.moveTo(nil)
	blocking()
	if lane.acquire(ctx) == nil {
		t.moveTo(lane)
	}
	return true
}

func (t *ticket) moveTo(acquired semaphore) {
	if t.held != nil {
		t.held.release()
	}
	t.held = acquired
}

func (t *ticket) leave() {
	t.lanes.waiting.leave(&t.seat)
	t.lanes.memory.Adjust(-t.charged)
	t.share.Attribute(-t.inShare)
	t.moveTo(nil)
}
