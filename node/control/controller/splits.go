package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// Split splits a shard at a slot, or in the middle of its data if at is 0, and returns the records of
// both parts. With a nonzero arcEpoch it splits only that slot range, which makes a retry safe.
// Automatic merges do not undo the split.
func (c *Controller) Split(ctx context.Context, shard shardmap.ShardID, at shardmap.Slot, arcEpoch uint64) (rec, child shardmap.Record, err error) {
	err = c.command(ctx, kindSplit, func(ctx context.Context, system catalog.Catalog) error {
		if err := refuseWhileResharding(ctx, system, kindSplit); err != nil {
			return err
		}
		before, err := system.AppliedMap()
		if err != nil {
			return err
		}
		if rec, child, err = c.splitShard(ctx, system, c.cluster.Status(ctx), shard, at, arcEpoch, ""); err != nil {
			return err
		}
		if _, repeated := before.Shard(child.Shard); !repeated {
			c.wantShards(ctx, system, 1)
		}
		return nil
	}, shard)
	return rec, child, err
}

// splitShard splits a shard at a slot, or in the middle of its data if at is 0. on is the arc epoch
// that the caller expects, or 0 for any. why is appended to the event. The caller holds the shard's
// lock. It passes a recent status, which covers all shards and therefore serves all splits of a pass.
//
// The controller keeps no state for a split. The shard itself stores the record of the new shard, so
// a retry of an interrupted split resumes where it stopped.
func (c *Controller) splitShard(ctx context.Context, system catalog.Catalog, status *adminv1.ClusterStatusResponse,
	shard shardmap.ShardID, at shardmap.Slot, on uint64, why string) (rec, child shardmap.Record, err error) {
	if err := c.settleMergeOf(ctx, system, shard); err != nil {
		return rec, child, fmt.Errorf("an earlier merge of shard %d is not finished yet: %w", shard, err)
	}
	m, err := system.AppliedMap()
	if err != nil {
		return rec, child, err
	}
	held, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return rec, child, kverr.New(kverr.Invalid, "cannot split shard %d: there is no such data shard", shard)
	}
	if rec, child, err = c.settleSplit(ctx, system, m, held); err != nil {
		return rec, child, err
	}
	switch {
	case on != 0 && rec.ArcEpoch == on+1 && child.Shard != 0 && (at == 0 || at == child.Arc.From):
		return rec, child, nil
	case on != 0 && rec.ArcEpoch != on:
		return rec, child, kverr.New(kverr.Conflict, "the slot range of shard %d has changed to %s: check the split point and retry the command", shard, rec.Arc)
	}
	if err := refuseDiverged(status, "split", rec); err != nil {
		return rec, child, err
	}
	middle, err := c.readyToSplit(ctx, rec, m.ReplicationFactor())
	if err != nil {
		return rec, child, err
	}
	if at == 0 {
		at = middle
	}
	if at <= rec.Arc.From || at >= rec.Arc.To {
		return rec, child, kverr.New(kverr.Invalid, "shard %d owns slots %s and cannot be split at %d: choose a slot in that range other than the first", shard, rec.Arc, at)
	}
	if child, err = c.planChild(ctx, system, rec, at); err != nil {
		return rec, child, err
	}
	c.log.Info("splitting a shard", "shard", shard, "arc", rec.Arc, "at", at, "new", child.Shard)
	if rec, child, err = c.askSplit(ctx, rec, &child); err != nil {
		return rec, child, err
	}
	if rec, child, err = c.finishSplit(ctx, system, rec, child); err == nil {
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventSplit, Shard: uint64(shard), Detail: fmt.Sprintf("new shard %d starts at slot %d%s", child.Shard, at, why)})
	}
	return rec, child, err
}

// settleSplit finishes a shard's last split, which may have been interrupted, and returns the records
// of both parts.
func (c *Controller) settleSplit(ctx context.Context, system catalog.Catalog, m *shardmap.Map, held shardmap.Record) (rec, child shardmap.Record, err error) {
	if rec, child, err = c.askSplit(ctx, held, nil); err != nil || child.Shard == 0 {
		return rec, child, err
	}
	if told, known := m.Shard(child.Shard); known {
		child = told
	}
	return c.finishSplit(ctx, system, rec, child)
}

// finishSplit waits until the new shard has a leader and then writes both records to the map. A
// leader means that a quorum has the new shard's data, so the shard may be split again.
func (c *Controller) finishSplit(ctx context.Context, system catalog.Catalog, rec, child shardmap.Record) (shardmap.Record, shardmap.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	now, _, err := c.shards.ChangeMembers(ctx, child, &peerv1.ChangeMembersRequest{})
	if err != nil {
		return rec, now, err
	}
	if now.ArcEpoch == child.ArcEpoch { // a later split of the child is recorded with its own child
		child = now
	}
	return rec, child, system.WriteRecords(ctx, rec, child)
}

// fillGaps adds the new shard of a split to the map if the map has only the parent's reduced range.
// Without it, requests for the slots in the gap could not be routed.
func (c *Controller) fillGaps(ctx context.Context, system catalog.Catalog, m *shardmap.Map) error {
	var errs []error
	for _, rec := range m.Records() {
		if _, owned := m.Lookup(rec.Arc.To); owned || rec.Arc.To >= shardmap.Slots {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, queryTimeout)
		rec, child, err := c.askSplit(asking, rec, nil)
		cancel()
		if err == nil && child.Shard != 0 {
			err = system.WriteRecords(ctx, rec, child)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// awaitChild waits until the shard that was last split off rec has a leader. It must precede the
// removal of a voter: the voter's log may contain a split that it has not applied, and until the new
// shard has a leader that log may be one of its only two copies (F5). If the members of the two
// shards have changed since, the new shard has had a leader, and its later problems must not block
// this shard.
func (c *Controller) awaitChild(ctx context.Context, rec shardmap.Record) error {
	if rec.ArcEpoch == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	_, child, err := c.askSplit(ctx, rec, nil)
	if err != nil || child.ArcEpoch != rec.ArcEpoch { // it may have been merged since
		return err
	}
	if told, known := c.cluster.Map().Shard(child.Shard); known {
		child = told
	}
	if child.MemberEpoch > 1 || slices.ContainsFunc(child.Replicas, func(r shardmap.Replica) bool { return !holdsAny(rec, r.Node) }) {
		return nil
	}
	if _, _, err := c.shards.ChangeMembers(ctx, child, &peerv1.ChangeMembersRequest{}); err != nil {
		return fmt.Errorf("shard %d keeps its replicas until shard %d, which was split off it, has a leader: %w", rec.Shard, child.Shard, err)
	}
	return nil
}

// tellMap writes a shard's record to the map. If the shard was split and the split was interrupted
// before it updated the map, the new shard is written too, even without a leader: a shard that has
// lost quorum must be in the map before it can be recovered.
func (c *Controller) tellMap(ctx context.Context, system catalog.Catalog, rec shardmap.Record) error {
	if held, _ := c.cluster.Map().Shard(rec.Shard); rec.ArcEpoch <= held.ArcEpoch {
		return system.WriteRecords(ctx, rec)
	}
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	rec, child, err := c.askSplit(ctx, rec, nil)
	if err != nil {
		return err
	}
	if child.Shard == 0 { // it was merged
		return system.WriteRecords(ctx, rec)
	}
	return system.WriteRecords(ctx, rec, child)
}

// readyToSplit checks every replica of a shard and returns the slot in the middle of its data. Each
// node must have its replica, because one that is missing would be missing from both shards.
func (c *Controller) readyToSplit(ctx context.Context, rec shardmap.Record, factor int) (middle shardmap.Slot, err error) {
	if l, moving := learnerBeside(rec, ""); moving || len(rec.Replicas) != factor {
		return 0, kverr.New(kverr.Conflict, "shard %d has an unfinished move (%d replicas, expected %d voters, learner %q): retry the move first",
			rec.Shard, len(rec.Replicas), factor, l.Node.Short())
	}
	for _, r := range rec.Replicas {
		resp, err := c.prepareReplica(ctx, r.Node, rec)
		if err != nil {
			return 0, kverr.New(kverr.Unavailable, "cannot split shard %d while its replica on node %s is unavailable: %w", rec.Shard, r.Node.Short(), err)
		}
		middle = shardmap.Slot(resp.GetMiddle())
	}
	return middle, nil
}

// prepareReplica calls Shards.PrepareSplit until the replica has applied the shard's last split or
// merge. A slot range must not change again before every replica has applied the previous change.
func (c *Controller) prepareReplica(ctx context.Context, id shardmap.NodeID, rec shardmap.Record) (*peerv1.PrepareSplitResponse, error) {
	for end := time.Now().Add(queryTimeout); ; {
		resp, err := c.shards.PrepareSplit(ctx, id, rec.Shard, true)
		if err != nil || resp.GetRecord().GetArcEpoch() >= rec.ArcEpoch {
			return resp, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(StepPause):
		}
		if time.Now().After(end) {
			return nil, kverr.New(kverr.Unavailable, "the replica has not applied the shard's last split or merge")
		}
	}
}

// planChild returns the record of the new shard, which owns the slots starting at the split point.
// Its shard and replica ids are never reused, even if the split fails.
func (c *Controller) planChild(ctx context.Context, system catalog.Catalog, rec shardmap.Record, at shardmap.Slot) (child shardmap.Record, err error) {
	child = shardmap.Record{Arc: shardmap.Arc{From: at, To: rec.Arc.To}, ArcEpoch: rec.ArcEpoch + 1, MemberEpoch: 1}
	if child.Shard, err = system.NewShardID(ctx); err != nil {
		return child, err
	}
	for _, r := range rec.Replicas {
		if r.ID, err = system.NewReplicaID(ctx); err != nil {
			return child, err
		}
		child.Replicas = append(child.Replicas, r)
	}
	return child, nil
}

// askSplit calls Shards.Split but omits a fenced child. Such a child was lost and recreated, so
// nothing may wait for it.
func (c *Controller) askSplit(ctx context.Context, rec shardmap.Record, child *shardmap.Record) (now, got shardmap.Record, err error) {
	now, got, err = c.shards.Split(ctx, rec, child)
	if c.cluster.Map().Fenced(got) {
		got = shardmap.Record{}
	}
	return now, got, err
}
