package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// interruptAfter is how long an operator's command waits for a background operation on one of its
// shards before it interrupts that operation.
const interruptAfter = time.Minute

// errPaused interrupts an operation that may resume as soon as it gets its locks again.
var errPaused = errors.New("the operation was paused for another one")

// kind says what an operation does.
type kind string

const (
	kindPass     kind = "pass of the control loop"
	kindMove     kind = "move"
	kindSplit    kind = "split"
	kindMerge    kind = "merge"
	kindRebuild  kind = "rebuild"
	kindTransfer kind = "leadership transfer"
)

// operation is the holder of the locks of some shards.
type operation struct {
	kind       kind
	shards     []shardmap.ShardID
	background bool
	// interrupt asks the operation to end. It is nil if the operation must be waited for.
	interrupt context.CancelCauseFunc
}

// locks holds a lock for each shard, and the placement lock, which excludes every operation. Whoever
// waits for the placement lock goes first, then operators' commands, then background operations.
type locks struct {
	mu       sync.Mutex
	released chan struct{} // closed and replaced whenever a waiter may be able to proceed
	running  map[*operation]bool
	holders  map[shardmap.ShardID]*operation
	wanted   map[shardmap.ShardID]int  // by commands that wait
	touched  map[shardmap.ShardID]bool // locked at some time since the current pass began
	pausing  int                       // procedures that hold the placement lock or wait for it
	paused   bool
}

func newLocks() *locks {
	return &locks{
		released: make(chan struct{}), running: make(map[*operation]bool), holders: make(map[shardmap.ShardID]*operation),
		wanted: make(map[shardmap.ShardID]int), touched: make(map[shardmap.ShardID]bool),
	}
}

// pause interrupts all operations, waits until they have ended, and takes the placement lock.
func (l *locks) pause(ctx context.Context) (resume func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pausing++
	for op := range l.running {
		op.stop(errPaused)
	}
	for l.paused || len(l.running) > 0 {
		if err := l.wait(ctx, nil); err != nil {
			l.pausing--
			l.wake()
			return nil, err
		}
	}
	l.paused = true
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.paused = false
		l.pausing--
		l.wake()
	}, nil
}

// acquire waits for the locks of op and takes them all at once, so operations cannot deadlock.
func (l *locks) acquire(ctx context.Context, op *operation) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.want(op, 1)
	defer l.want(op, -1)
	overdue, cancel := context.WithTimeout(context.Background(), interruptAfter)
	defer cancel()
	for {
		shard, holder := l.obstacle(op)
		if holder == nil && l.pausing == 0 {
			l.take(op)
			return nil
		}
		alarm := overdue.Done()
		if overdue.Err() != nil {
			if alarm = nil; holder != nil && holder.background {
				holder.stop(errPaused)
			}
		}
		if err := l.wait(ctx, alarm); err != nil && holder != nil {
			return kverr.New(kverr.Conflict, "a %s of shard %d is in progress (kvctl cluster plan shows the moves): %w", holder.kind, shard, err)
		} else if err != nil {
			return kverr.New(kverr.Conflict, "an operation that pauses all placement changes is in progress: %w", err)
		}
	}
}

// tryAcquire takes the locks of a background operation, unless one of its shards is busy.
func (l *locks) tryAcquire(op *operation) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pausing > 0 || slices.ContainsFunc(op.shards, l.busyLocked) {
		return false
	}
	l.take(op)
	return true
}

func (l *locks) release(op *operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, op)
	for _, shard := range op.shards {
		delete(l.holders, shard)
	}
	l.wake()
}

// beginPass must precede the observations that a pass of the control loop decides on.
func (l *locks) beginPass() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.touched, func(shard shardmap.ShardID, _ bool) bool { return l.holders[shard] == nil })
}

// busy reports whether the control loop must leave a shard alone. A shard stays busy for the rest of
// the pass in which its lock is released, because what that pass has observed may be outdated.
func (l *locks) busy(shard shardmap.ShardID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busyLocked(shard)
}

func (l *locks) busyLocked(shard shardmap.ShardID) bool {
	return l.touched[shard] || l.wanted[shard] > 0
}

// count returns the number of running operations of a kind.
func (l *locks) count(k kind) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for op := range l.running {
		if op.kind == k {
			n++
		}
	}
	return n
}

// interrupt asks the operations on the chosen shards to end.
func (l *locks) interrupt(cause error, chosen func(shardmap.ShardID, *operation) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for shard, op := range l.holders {
		if chosen(shard, op) {
			op.stop(cause)
		}
	}
}

func (op *operation) stop(cause error) {
	if op.interrupt != nil {
		op.interrupt(cause)
	}
}

func (l *locks) obstacle(op *operation) (shardmap.ShardID, *operation) {
	for _, shard := range op.shards {
		if holder := l.holders[shard]; holder != nil {
			return shard, holder
		}
	}
	return 0, nil
}

func (l *locks) take(op *operation) {
	l.running[op] = true
	for _, shard := range op.shards {
		l.holders[shard], l.touched[shard] = op, true
	}
}

func (l *locks) want(op *operation, more int) {
	for _, shard := range op.shards {
		if l.wanted[shard] += more; l.wanted[shard] == 0 {
			delete(l.wanted, shard)
		}
	}
}

// wait unlocks mu until a lock is released, the alarm goes off, or ctx ends.
func (l *locks) wait(ctx context.Context, alarm <-chan struct{}) error {
	released := l.released
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-released:
	case <-alarm:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (l *locks) wake() {
	close(l.released)
	l.released = make(chan struct{})
}
