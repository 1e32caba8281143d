package script

import (
	"context"
	"errors"
)

// errTimeLimit is the cause of a context that has ended after maxDuration.
var errTimeLimit = errors.New("time limit")

// contextError explains why the context of a run has ended.
func contextError(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), errTimeLimit) {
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
type lanes struct{ light, queue, heavy, parkedLight, parkedHeavy semaphore }

func newLanes(heavyRuns int) *lanes {
	return &lanes{
		light: make(semaphore, maxLightRuns),
		queue: make(semaphore, maxQueuedRuns),
		heavy: make(semaphore, heavyRuns),

		parkedLight: make(semaphore, maxParkedRuns),
		parkedHeavy: make(semaphore, maxHeavyRuns),
	}
}

// ticket is the place of one run in the lanes.
type ticket struct {
	lanes *lanes
	held  semaphore
}

func (l *lanes) enter(ctx context.Context) (*ticket, error) {
	if err := l.light.acquire(ctx); err != nil {
		return nil, err
	}
	return &ticket{l, l.light}, nil
}

func (t *ticket) heavy() bool { return t.held == t.lanes.heavy }

// promote waits for a place in the heavy lane. It refuses to wait for a place in the queue, because
// the run would block the light lane meanwhile.
func (t *ticket) promote(ctx context.Context) error {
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

// park leaves the lane during a call, unless too many runs have done so. If ctx ends, the run stays parked
// until its next instruction stops it.
func (t *ticket) park(ctx context.Context, blocking func()) {
	lane, parked := t.held, t.lanes.parkedLight
	if t.heavy() {
		parked = t.lanes.parkedHeavy
	}
	if !parked.tryAcquire() {
		blocking()
		return
	}
	t.moveTo(parked)
	if blocking(); lane.acquire(ctx) == nil {
		t.moveTo(lane)
	}
}

func (t *ticket) moveTo(acquired semaphore) {
	t.held.release()
	t.held = acquired
}

func (t *ticket) leave() { t.held.release() }
