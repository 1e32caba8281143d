package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// This file deletes the history files of replicas that were removed or cannot be trusted (HF5).

// pruneTimeout keeps a hung disk from blocking the creation and removal of replicas.
const pruneTimeout = 15 * time.Second

// Prune durably deletes the files that no replica may use. The node must gain no slots meanwhile.
func (k *Keeper) Prune(owners SlotOwners) error { return k.dropHistoryFiles(owners.unwanted) }

// PruneAtBoot finishes what a crash interrupted. The files of a copied directory may be newer
// than its logs, and then hold writes that are lost.
func (k *Keeper) PruneAtBoot(owners SlotOwners) error {
	if k.opts.MaybeRolledBack {
		if err := k.engine.History().MarkLost(k.opts.Clock.WallMicros()); err != nil { // the disk may be full
			k.opts.Logger.Warn("could not record the rollback in the change history; use --allow-stale-data for the next start too", "err", err)
		}
		return k.dropHistoryFiles(func(shardmap.Arc) bool { return true })
	}
	k.WarnUnpruned(k.Prune(owners))
	return nil
}

func (k *Keeper) dropHistoryFiles(unwanted func(shardmap.Arc) bool) error {
	ctx, cancel := context.WithTimeout(k.engine.Context(), pruneTimeout)
	defer cancel()
	if err := errors.Join(k.backfill.Abandon(ctx), k.engine.History().Drop(ctx, unwanted)); err != nil {
		return fmt.Errorf("raftstore: delete history files in %s: %w", k.opts.Dir, err)
	}
	return nil
}

// WarnUnpruned is for the failures that only cost disk space. A quarantined replica keeps others off
// its slots, and is not retired until its files are gone.
func (k *Keeper) WarnUnpruned(err error) {
	if err != nil && !k.engine.IsStopping() {
		k.opts.Logger.Warn("could not delete the history of a stopped replica; retrying at the next removal or start", "err", err)
	}
}

// SlotOwners is the slots of a node's replicas.
type SlotOwners struct {
	Sound, Quarantined []shardmap.Arc
	Unreadable         bool // the slots of a quarantined replica are unknown
}

func (o SlotOwners) unwanted(slots shardmap.Arc) bool {
	suspect := slices.ContainsFunc(o.Quarantined, slots.Overlaps) || o.Unreadable && !o.allSound(slots)
	return suspect || !slices.ContainsFunc(o.Sound, slots.Overlaps)
}

func (o SlotOwners) allSound(slots shardmap.Arc) bool {
	for slots.Valid() {
		i := slices.IndexFunc(o.Sound, func(arc shardmap.Arc) bool { return arc.Contains(slots.From) })
		if i < 0 {
			return false
		}
		slots.From = o.Sound[i].To
	}
	return true
}
