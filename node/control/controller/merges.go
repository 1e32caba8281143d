package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// readyTimeout bounds the freeze and the commit of a merge. It is short because the keys of the
// frozen shard are unavailable in the meantime.
const readyTimeout = 3 * time.Second

// Merge merges the right neighbor of a shard into it and returns the resulting record. A nonzero right
// names the neighbor that the caller expects, which makes a retry safe. A dry run only checks.
func (c *Controller) Merge(ctx context.Context, shard, right shardmap.ShardID, dryRun bool) (rec shardmap.Record, err error) {
	if right == 0 { // its lock is needed too
		if right, err = c.rightOf(ctx, shard); err != nil {
			return rec, err
		}
	}
	err = c.command(ctx, kindMerge, func(ctx context.Context, system catalog.Catalog) (err error) {
		if err := refuseWhileResharding(ctx, system, kindMerge); err != nil {
			return err
		}
		var merged bool
		if rec, merged, err = c.mergeShard(ctx, system, shard, right, dryRun, ""); merged {
			c.wantShards(ctx, system, -1)
			c.holdShards(ctx, system)
		}
		return err
	}, shard, right)
	return rec, err
}

// rightOf returns the right neighbor of a shard.
func (c *Controller) rightOf(ctx context.Context, shard shardmap.ShardID) (id shardmap.ShardID, err error) {
	err = c.command(ctx, kindMerge, func(ctx context.Context, system catalog.Catalog) error {
		_, right, err := c.neighbours(ctx, system, shard, 0)
		id = right.Shard
		return err
	}, shard)
	return id, err
}

// mergeShard merges a shard's right neighbor into it. It returns the shard's record and whether this
// call merged them. wanted is the neighbor that the caller expects. reason is appended to the event.
// The caller holds the locks of both shards.
//
// The merge is written to the catalog before the neighbor is frozen, so that the next leader of the
// system shard can complete it or roll it back. Package raftstore explains why the steps are safe in
// any order, and where they may be interrupted.
func (c *Controller) mergeShard(ctx context.Context, system catalog.Catalog, shard, wanted shardmap.ShardID, dry bool, reason string) (rec shardmap.Record, merged bool, err error) {
	if err := c.settleMerge(ctx, system); err != nil {
		return rec, false, fmt.Errorf("an earlier merge is not finished yet: %w", err)
	}
	left, right, err := c.neighbours(ctx, system, shard, wanted)
	if err != nil || right.Shard == 0 {
		return left, false, err
	}
	if err := refuseDiverged(c.cluster.Status(ctx), "merge", left, right); err != nil {
		return rec, false, err
	}
	if left, right, err = c.bringTogether(ctx, system, left, right, dry); err != nil {
		return rec, false, err
	}
	plan := &peerv1.MergeShardRequest{Step: peerv1.MergeStep_MERGE_STEP_CHECK, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right)}
	if (&state.Merge{Left: left, Right: right}).Fits() { // false if a dry run has skipped moving the replicas
		checking, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if _, err := c.shards.Merge(checking, left, plan); err != nil {
			return rec, false, err
		}
	}
	if dry {
		left.Arc.To = right.Arc.To
		return left, false, nil
	}
	unlock, err := c.lockMerging(ctx)
	if err != nil {
		return rec, false, err
	}
	defer unlock()
	c.log.Info("merging two shards", "shard", shard, "arc", left.Arc, "neighbour", right.Shard, "to", right.Arc.To)
	entry := registry.MergeEntry(left, right)
	if err := system.Propose(ctx, []state.Op{{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}}); err != nil {
		return rec, false, err
	}
	plan.Step = peerv1.MergeStep_MERGE_STEP_FREEZE
	freezing, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if _, err = c.shards.Merge(freezing, right, plan); err == nil {
		err = c.allReady(ctx, left, right)
	}
	step := peerv1.MergeStep_MERGE_STEP_COMMIT
	if err != nil {
		step = peerv1.MergeStep_MERGE_STEP_ABORT
	}
	// The shard stays frozen until this completes, so it must outlive the caller's context.
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), StepTimeout)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	rec, err = c.endMerge(ending, system, left, right, step, err, reason)
	return rec, err == nil, err
}

// wantShards adds to the number of shards that operators want, below which no automatic merge
// happens.
func (c *Controller) wantShards(ctx context.Context, system catalog.Catalog, more int64) {
	if err := system.Propose(ctx, []state.Op{{Kind: state.OpAdd, Key: registry.WantedShardsKey(), Delta: more}}); err != nil {
		c.log.Warn("could not record the desired number of shards", "error", err)
	}
}

// holdShards keeps the cluster from undoing an operator's merge until it has more nodes.
func (c *Controller) holdShards(ctx context.Context, system catalog.Catalog) {
	m := c.cluster.Map()
	intent, err := system.ShardIntent(ctx)
	if err == nil && intent.HeldUpTo < len(m.Nodes()) {
		err = system.HoldShards(ctx, len(m.Nodes()))
	}
	if err != nil {
		c.log.Warn("could not record that the number of shards is deliberate", "error", err)
	}
}

// neighbours returns a shard and its right neighbor. right is zero if wanted has already been merged.
//
// The map may lack the result of a split of either shard. After the merge it would lack it
// permanently, so such a split is finished first.
func (c *Controller) neighbours(ctx context.Context, system catalog.Catalog, shard, wanted shardmap.ShardID) (left, right shardmap.Record, err error) {
	for range 2 { // the second pass has nothing left to finish
		m, err := system.AppliedMap()
		if err != nil {
			return left, right, err
		}
		if left, right, err = neighboursIn(m, shard, wanted); err != nil || right.Shard == 0 {
			return left, right, err
		}
		for _, rec := range []shardmap.Record{left, right} {
			if _, _, err := c.settleSplit(ctx, system, m, rec); err != nil {
				return left, right, err
			}
		}
	}
	return left, right, nil
}

func neighboursIn(m *shardmap.Map, shard, wanted shardmap.ShardID) (left, right shardmap.Record, err error) {
	left, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return left, right, kverr.New(kverr.Invalid, "cannot merge into shard %d: there is no such data shard", shard)
	}
	if _, there := m.Shard(wanted); wanted != 0 && !there {
		return left, right, nil
	}
	if left.Arc.To >= shardmap.Slots {
		return left, right, kverr.New(kverr.Invalid, "shard %d owns the last slot range and has no right neighbor: specify the shard before it", shard)
	}
	right, _ = m.Lookup(left.Arc.To)
	if wanted != 0 && right.Shard != wanted {
		return left, right, kverr.New(kverr.Conflict, "shard %d is not the right neighbor of shard %d (shard %d is): kvctl cluster shards lists the slot ranges", wanted, shard, right.Shard)
	}
	return left, right, nil
}

// bringTogether moves the replicas of right to the nodes of left, and checks that each node has both
// replicas. A dry run moves nothing.
func (c *Controller) bringTogether(ctx context.Context, system catalog.Catalog, left, right shardmap.Record, dry bool) (_, _ shardmap.Record, err error) {
	factor := c.cluster.Map().ReplicationFactor()
	for _, rec := range []*shardmap.Record{&left, &right} {
		asking, cancel := context.WithTimeout(ctx, queryTimeout)
		*rec, _, err = c.shards.ChangeMembers(asking, *rec, &peerv1.ChangeMembersRequest{})
		cancel()
		if err != nil {
			return left, right, err
		}
		if _, moving := learnerBeside(*rec, ""); moving || len(rec.Replicas) != factor {
			return left, right, kverr.New(kverr.Conflict, "shard %d has an unfinished move (%d replicas, expected %d voters): retry the move first", rec.Shard, len(rec.Replicas), factor)
		}
	}
	for _, r := range right.Replicas {
		if holdsAny(left, r.Node) || dry {
			continue
		}
		for _, to := range left.Replicas {
			if holdsAny(right, to.Node) {
				continue
			}
			if c.cluster.Map().Cordoned(to.Node) {
				return left, right, errCordoned(c.NameOf(to.Node))
			}
			done, err := c.move(ctx, system, right.Shard, r.Node, to.Node)
			if right = done.record; err != nil {
				return left, right, fmt.Errorf("could not move shard %d to the nodes of shard %d before merging: %w", right.Shard, left.Shard, err)
			}
			// The move may have taken long enough for a verification to find a difference.
			if err := refuseDiverged(c.cluster.Status(ctx), "merge", left, right); err != nil {
				return left, right, err
			}
			break
		}
	}
	for _, rec := range []shardmap.Record{left, right} {
		for _, r := range rec.Replicas {
			if _, err := c.prepareReplica(ctx, r.Node, rec); err != nil {
				return left, right, kverr.New(kverr.Unavailable, "cannot merge shard %d while its replica on node %s is unavailable: %w", rec.Shard, r.Node.Short(), err)
			}
		}
	}
	return left, right, nil
}

// allReady waits until every node has the freeze of the right shard on its disk.
func (c *Controller) allReady(ctx context.Context, left, right shardmap.Record) error {
	errs := fanout.Map(fanout.AtOnce, left.Replicas, func(r shardmap.Replica) error {
		return c.shards.AwaitFrozen(ctx, r.Node, left, right)
	})
	return errors.Join(errs...)
}

// endMerge proposes the commit or abort to the left shard, whose log decides the outcome, and then
// acts on that outcome regardless of which step was requested. why is the reason for an abort, if it
// is known, and reason is that for the merge.
func (c *Controller) endMerge(ctx context.Context, system catalog.Catalog, left, right shardmap.Record, step peerv1.MergeStep, why error, reason string) (rec shardmap.Record, err error) {
	plan := &peerv1.MergeShardRequest{Step: step, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right)}
	if step == peerv1.MergeStep_MERGE_STEP_COMMIT {
		committing, cancel := context.WithTimeout(ctx, readyTimeout)
		rec, why = c.shards.Merge(committing, left, plan)
		cancel()
	}
	if c.cluster.Map().Fenced(left) { // it was lost and replaced, which aborts the merge
		rec = left
	} else if step != peerv1.MergeStep_MERGE_STEP_COMMIT || why != nil {
		plan.Step = peerv1.MergeStep_MERGE_STEP_ABORT
		if rec, err = c.shards.Merge(ctx, left, plan); err != nil {
			return rec, errors.Join(why, err)
		}
	}
	if rec.Arc.Contains(right.Arc.From) {
		if err := c.forgetMerge(ctx, system, rec); err != nil {
			return rec, err
		}
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventMerged, Shard: uint64(left.Shard), Detail: fmt.Sprintf("took over the slots of shard %d, from %d to %d%s", right.Shard, right.Arc.From, right.Arc.To-1, reason)})
		return rec, nil
	}
	plan.Step = peerv1.MergeStep_MERGE_STEP_THAW
	thawed := right
	if !c.cluster.Map().Fenced(right) {
		thawed, err = c.shards.Merge(ctx, right, plan)
	}
	if err == nil {
		err = c.forgetMerge(ctx, system, rec, thawed)
	}
	if why == nil {
		why = kverr.New(kverr.Conflict, "the merge was aborted")
	}
	if err != nil {
		why = fmt.Errorf("%w; shard %d is still frozen: %w", why, right.Shard, err)
	}
	return rec, fmt.Errorf("shards %d and %d were not merged: %w", left.Shard, right.Shard, why)
}

// forgetMerge writes the outcome of a merge to the map and deletes the merge from the catalog.
func (c *Controller) forgetMerge(ctx context.Context, system catalog.Catalog, records ...shardmap.Record) error {
	if err := system.WriteRecords(ctx, records...); err != nil {
		return err
	}
	return system.Propose(ctx, []state.Op{{Kind: state.OpDelete, Key: registry.MergeKey()}})
}

// lockMerging waits until no merge is between its entry in the catalog and its outcome. An entry that
// the holder finds is therefore abandoned.
func (c *Controller) lockMerging(ctx context.Context) (unlock func(), err error) {
	select {
	case c.merging <- struct{}{}:
		return func() { <-c.merging }, nil
	case <-ctx.Done():
		return nil, kverr.New(kverr.Conflict, "another merge is in progress: %w", ctx.Err())
	}
}

// unlessMerging calls settle with the lock of lockMerging, or does nothing if that lock is held.
func (c *Controller) unlessMerging(settle func() error) {
	select {
	case c.merging <- struct{}{}:
		defer func() { <-c.merging }()
		if err := settle(); err != nil { // it must not block other shards
			c.log.Warn("could not settle an unfinished shard merge", "error", err)
		}
	default:
	}
}

// settleAbandonedMerge is like settleMerge, but neither waits for a running merge nor fails.
func (c *Controller) settleAbandonedMerge(ctx context.Context, system catalog.Catalog) {
	c.unlessMerging(func() error { return c.endOpenMerge(ctx, system) })
}

// settleMerge completes an unfinished merge or rolls it back.
func (c *Controller) settleMerge(ctx context.Context, system catalog.Catalog) error {
	unlock, err := c.lockMerging(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return c.endOpenMerge(ctx, system)
}

// endOpenMerge is settleMerge for a caller that holds the lock of lockMerging.
func (c *Controller) endOpenMerge(ctx context.Context, system catalog.Catalog) error {
	left, right, err := system.OpenMerge(ctx)
	if err != nil || left.Shard == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout) // the control loop may be waiting
	defer cancel()
	if _, err = c.endMerge(ctx, system, left, right, peerv1.MergeStep_MERGE_STEP_ABORT, nil, ""); err == nil {
		return nil
	}
	if still, e := system.Has(ctx, registry.MergeKey()); e != nil || still {
		return errors.Join(err, e)
	}
	return nil
}

// settleMergeOf settles the open merge if the shard takes part in it. The outcome of a merge is read
// from the ranges of its two shards, so neither may be split before that.
func (c *Controller) settleMergeOf(ctx context.Context, system catalog.Catalog, shard shardmap.ShardID) error {
	left, right, err := system.OpenMerge(ctx)
	if err != nil || left.Shard != shard && right.Shard != shard {
		return err
	}
	return c.settleMerge(ctx, system)
}

// reopenMerge settles the merge of a shard that is frozen although no merge is recorded, which can
// happen after a recovery of the system shard. The caller holds the lock of lockMerging.
func (c *Controller) reopenMerge(ctx context.Context, system catalog.Catalog, m *shardmap.Map, status *adminv1.ClusterStatusResponse) error {
	suspects := make(map[shardmap.NodeID]bool)
	for _, s := range status.GetShards() {
		for _, r := range s.GetReplicas() {
			if r.GetReady() && r.GetProblem() != "" { // being frozen is one such problem
				suspects[shardmap.NodeID(r.GetNodeId())] = true
			}
		}
	}
	for node := range suspects {
		inventory, err := c.shards.Inventory(ctx, node)
		if err != nil {
			return err
		}
		for _, r := range inventory.Replicas {
			if now, _ := m.Shard(r.Record.Shard); !r.Lineage.Frozen() || now.ArcEpoch != r.Record.ArcEpoch || c.locks.busy(now.Shard) {
				continue
			}
			if open, err := system.Has(ctx, registry.MergeKey()); err != nil || open {
				return err
			}
			entry := registry.MergeEntry(r.Lineage.Merge.Left, r.Lineage.Merge.Right)
			reopen := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
			if err := system.Propose(ctx, []state.Op{reopen}); err != nil {
				return err
			}
			return c.endOpenMerge(ctx, system)
		}
	}
	return nil
}
