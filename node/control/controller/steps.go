package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file starts and stops the moves of a plan, and records moves for the next controller.

// errRepair ends an operation that holds the lock of a shard that needs a repair.
var errRepair = kverr.New(kverr.Conflict, "the operation was stopped because the shard has lost a replica, which must be replaced first: "+
	"retry the command when kvctl cluster plan shows that the repair has finished")

// follow stops the moves that a plan gives up and starts those that it allows. An operator's move is
// not stopped for its target, which the operator has chosen.
func (c *Controller) follow(ctx context.Context, system catalog.Catalog, plan placement.Plan) {
	c.locks.interrupt(errRepair, func(shard shardmap.ShardID, op *operation) bool {
		// A merge also holds the lock of its left shard while it moves the right one.
		return slices.Contains(plan.Repair, shard) || op.kind == kindMerge && slices.Contains(plan.Delayed, shard)
	})
	c.locks.interrupt(errTarget, func(shard shardmap.ShardID, op *operation) bool {
		return op.background && slices.Contains(plan.Unfit, shard)
	})
	for _, step := range plan.Start {
		tracked := make(chan struct{})
		if c.start(ctx, kindMove, func(ctx context.Context) error {
			defer c.track(step)()
			close(tracked)
			return c.takeStep(ctx, system, step)
		}, step.Shard) {
			<-tracked // the next plan must count it
		}
	}
}

// takeStep carries out a planned move, however long it takes, and reports a failure as an event.
func (c *Controller) takeStep(ctx context.Context, system catalog.Catalog, step placement.Step) error {
	rec, _ := c.cluster.Map().Shard(step.Shard)
	if source, found := rec.On(step.From); found && source.Role == shardmap.Learner {
		// A move is being abandoned. Its target may look healthy again as soon as the copy is deleted.
		c.targets.failed(step.From, time.Now())
	}
	done, err := c.carryOut(ctx, system, step)
	if err != nil && ctx.Err() != nil {
		return nil // a later pass resumes it or gives it up
	}
	if err == nil && !done.moved || errors.Is(err, kverr.NotLeader) {
		c.postpone(step.Shard)
		return nil
	}
	c.movedBytes.Add(done.bytes)
	if errors.Is(err, errTarget) {
		c.targets.failed(step.To, time.Now())
	} else if err == nil {
		c.targets.succeeded(step.To)
	}
	if err != nil {
		c.RecordEvent(ctx, system, &adminv1.Event{
			Kind: catalog.EventFailed, Shard: uint64(step.Shard), Node: string(step.From), ToNode: string(step.To), Bytes: done.bytes, Detail: err.Error(),
		})
	}
	return err
}

// recordMove writes a move to the catalog, because a shard's record does not say which voter a
// learner replaces.
func (c *Controller) recordMove(ctx context.Context, system catalog.Catalog, step placement.Step) error {
	return system.Write(ctx, []registry.Entry{registry.MoveEntry(&peerv1.RecordedMove{
		Shard: uint64(step.Shard), FromNode: string(step.From), ToNode: string(step.To), SnapshotSource: string(step.Sender),
	})})
}

// forgetMove deletes the entry of a move that has ended. An entry that remains does no harm: it only
// applies while both of its nodes have a replica, and the shard's next move replaces it.
func (c *Controller) forgetMove(ctx context.Context, system catalog.Catalog, shard shardmap.ShardID) {
	if err := system.Propose(ctx, []state.Op{{Kind: state.OpDelete, Key: registry.MoveKey(shard)}}); err != nil {
		c.log.Debug("could not delete the entry of a finished move", "shard", shard, "error", err)
	}
}

func recordedMoves(system catalog.Catalog) (map[shardmap.ShardID]placement.Step, error) {
	moves, err := registry.Moves(system.Scan)
	steps := make(map[shardmap.ShardID]placement.Step, len(moves))
	for _, m := range moves {
		shard := shardmap.ShardID(m.GetShard())
		steps[shard] = placement.Step{
			Shard: shard, From: shardmap.NodeID(m.GetFromNode()), To: shardmap.NodeID(m.GetToNode()), Sender: shardmap.NodeID(m.GetSnapshotSource()),
		}
	}
	return steps, err
}
