package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file removes purged changes from a node (HF10, docs/design/watches.md).

// LeaderVersions returns the current versions of the data shards that this node can confirm it leads.
func (k *Keeper) LeaderVersions(ctx context.Context) (led []shardmap.PurgeFloor) {
	versions, errs := fanout.Try(fanout.AtOnce, k.opts.Groups(), func(g *group.Group) (shardmap.PurgeFloor, error) { return currentVersion(ctx, g) })
	for i, v := range versions {
		if errs[i] == nil && v.Arc != shardmap.SystemArc {
			led = append(led, v)
		}
	}
	return led
}

// currentVersion returns the floor for a purge that begins now. It waits for open transactions, because
// one may have been acknowledged before it is applied in this shard. The replica must lead.
func currentVersion(ctx context.Context, g *group.Group) (shardmap.PurgeFloor, error) {
	epoch := g.Record().ArcEpoch
	_, err := g.Reads().Await(ctx, replica.ReadSpec{Level: replica.Linearizable, Range: &replica.KeyRange{}})
	now := g.Applied().Current()
	if err == nil && now.Record.ArcEpoch != epoch {
		err = g.Role().Unavailable()
	}
	return shardmap.PurgeFloor{Arc: now.Record.Arc, Version: now.Version}, err
}

func (k *Keeper) purged() shardmap.PurgeFloors {
	if k.opts.Purged == nil {
		return nil
	}
	return k.opts.Purged()
}

// ApplyPurge runs periodically, because a replica that replays an old log gets purged changes again.
func (k *Keeper) ApplyPurge(time.Time) {
	if len(k.purged()) == 0 {
		return
	}
	err := k.purgeReplicas(k.engine.Context(), k.purged())
	if k.engine.History().HasPurged() {
		err = errors.Join(err, k.engine.History().Purge(k.engine.Context()))
	}
	if err != nil { // CompletePurge tells the operator
		k.opts.Logger.Debug("the purge of the change history is not complete yet", "err", err)
	}
}

// CompletePurge returns nil once no replica has a purged change in its history, and no crash or open
// reader can bring back a state from before the purge. After an error the call can be repeated.
func (k *Keeper) CompletePurge(ctx context.Context) error {
	floors := k.purged()
	if err := k.purgeReplicas(ctx, floors); err != nil {
		return err
	}
	if err := k.purgeViews(floors); err != nil {
		return err
	}
	if err := k.engine.History().Purge(ctx); err != nil {
		return fmt.Errorf("the history files are not deleted yet: %w", err)
	}
	if purpose, found := k.opts.Cuts.Precedes(floors); found { // unlike a scan, its reader could not continue with a newer state
		return fmt.Errorf("a %s from before the purge is still running; let it finish or stop it", purpose)
	}
	return nil
}

// readerGrace is how long a purge waits for kept snapshots, whose readers could not continue without them.
const readerGrace = 5 * time.Second

// reachedPurge is a purge that all replicas have reached.
type reachedPurge struct {
	floors     shardmap.PurgeFloors
	generation uint64 // of the views that cannot show its values
	at         time.Time
}

// purgeViews ends the views that were opened before all replicas had reached a purge (RG6, RG10).
func (k *Keeper) purgeViews(floors shardmap.PurgeFloors) error {
	p := k.lastPurge.Load()
	if p == nil || !slices.Equal(p.floors, floors) {
		p = &reachedPurge{floors, k.opts.Views.NewGeneration(), time.Now()}
		k.lastPurge.Store(p)
	}
	if time.Since(p.at) < readerGrace && k.opts.Views.KeepsBefore(p.generation) {
		return fmt.Errorf("scans and snapshots from before the purge have up to %v to finish", readerGrace)
	}
	k.opts.Views.EndForPurge(p.generation)
	return nil
}

func (k *Keeper) purgeReplicas(ctx context.Context, floors shardmap.PurgeFloors) (pending error) {
	for _, g := range k.opts.Groups() {
		pending = cmp.Or(pending, purge(ctx, g, floors))
	}
	return pending
}

// purge trims the change buffer, and flushes the state: weak reads would see deleted values while
// the log is replayed.
func purge(ctx context.Context, g *group.Group, floors shardmap.PurgeFloors) error {
	now := g.Applied().Current()
	floor := floors.Of(now.Record.Arc)
	g.Changes().Forget(floor)
	return g.Applied().FlushUpTo(ctx, now, floor)
}
