package controller

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// start runs an operation in the background with the locks of the given shards, and reports whether
// it did: it never waits for a lock. Only a pass of the control loop calls it, and Run waits for the
// operation. run may be interrupted at any time through its context, and is not called again. If it
// fails for another reason, its shards are left alone for laterFor.
func (c *Controller) start(ctx context.Context, k kind, run func(context.Context) error, shards ...shardmap.ShardID) bool {
	ctx, interrupt := context.WithCancelCause(ctx)
	op := &operation{kind: k, shards: shards, background: true, interrupt: interrupt}
	if !c.locks.tryAcquire(op) {
		interrupt(nil)
		return false
	}
	c.background.Go(func() {
		defer interrupt(nil)
		if err := run(ctx); err != nil && ctx.Err() == nil {
			c.log.Warn("a placement operation failed", "operation", k, "shards", shards, "error", err)
			c.postpone(shards...)
		}
		c.locks.release(op)
		wake.Up(c.ended)
	})
	return true
}

// postpone makes the control loop leave shards alone for laterFor.
func (c *Controller) postpone(shards ...shardmap.ShardID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, shard := range shards {
		c.later[shard] = time.Now().Add(laterFor)
	}
}

// command runs an operator's command with the locks of the given shards. If the command is paused,
// run is called again afterwards. A split is never interrupted, because it is short and a second call
// could split the shard again.
func (c *Controller) command(ctx context.Context, k kind, run func(context.Context, catalog.Catalog) error, shards ...shardmap.ShardID) error {
	for {
		attempt, interrupt := context.WithCancelCause(ctx)
		op := &operation{kind: k, shards: shards}
		if k != kindSplit {
			op.interrupt = interrupt
		}
		err := c.attempt(attempt, op, run)
		cause := context.Cause(attempt)
		interrupt(nil)
		switch {
		case err == nil || cause == nil || ctx.Err() != nil:
			return err
		case !errors.Is(cause, errPaused):
			return cause
		}
		if clock.Sleep(ctx, StepPause) != nil { // a shard's leader must first notice the interruption
			return err
		}
	}
}

func (c *Controller) attempt(ctx context.Context, op *operation, run func(context.Context, catalog.Catalog) error) error {
	if _, err := c.Lead(); err != nil {
		return err
	}
	if err := c.locks.acquire(ctx, op); err != nil {
		return err
	}
	defer c.locks.release(op)
	system, err := c.Lead() // the wait may have been long
	if err != nil {
		return err
	}
	c.settleAbandonedMerge(ctx, system)
	return run(ctx, system)
}

// Lock takes the placement lock on the leader of the system shard. It interrupts the operations on
// all shards, which resume after unlock. Snapshots that are being sent continue in the meantime.
func (c *Controller) Lock(ctx context.Context) (system catalog.Catalog, unlock func(), err error) {
	if system, err = c.Lead(); err != nil {
		return system, nil, err
	}
	if unlock, err = c.Pause(ctx); err != nil {
		return system, nil, kverr.New(kverr.Conflict, "another placement operation is in progress and could not be paused in time: %w", err)
	}
	c.settleAbandonedMerge(ctx, system)
	return system, unlock, nil
}

// Pause takes the placement lock without using the system shard, for procedures that repair it.
func (c *Controller) Pause(ctx context.Context) (resume func(), err error) { return c.locks.pause(ctx) }
