package keeper

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/history/watchhistory"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the store's stop and start to package watchhistory.

// saveHistoryTimeout is how long a stop may spend on saving the watch history.
const saveHistoryTimeout = 2 * time.Second

// Saved are the histories that the last stop has left, until their replicas start.
type Saved map[shardmap.ShardID]watchhistory.History

// Save saves the change buffers of groups that have stopped and whose state is flushed.
func (k *Keeper) Save(ctx context.Context, groups map[shardmap.ShardID]*group.Group) {
	if k.engine.History().Recording() {
		return
	}
	var histories []watchhistory.History
	for _, g := range groups {
		rec, applied := g.StoppedAt()
		h, ok := watchhistory.Of(g.Changes(), k.historyPosition(rec, g.Replica(), applied))
		if ok && g.Shard() != shardmap.SystemShard { // nobody can watch the system shard
			histories = append(histories, h)
		}
	}
	if len(histories) == 0 {
		return
	}
	// The file bypasses the space guard, which would spend the ballast on it and wait for space.
	// Instead, it may take only what is free above the low threshold.
	file := watchhistory.File{FS: k.engine.UnguardedFS(), Dir: k.opts.Dir, Limit: k.opts.MaxWatchBytes}
	if disk := k.engine.Space().Status(); disk.Known {
		if disk.Free <= disk.LowAt {
			k.opts.Logger.Warn("the watch history is not saved because disk space is low", "dir", k.opts.Dir)
			return
		}
		file.Limit = int64(min(uint64(file.Limit), disk.Free-disk.LowAt))
	}
	ctx, cancel := context.WithTimeout(ctx, saveHistoryTimeout)
	defer cancel()
	if saved, err := file.Save(ctx, histories); err != nil {
		k.opts.Logger.Warn("could not save the watch history of all replicas", "saved", saved, "of", len(histories), "err", err)
	}
}

// TakeSaved runs before the databases open, because they may need the file's space.
func (k *Keeper) TakeSaved() Saved {
	histories, err := watchhistory.File{FS: k.opts.FS, Dir: k.opts.Dir, Limit: k.opts.MaxWatchBytes}.Take()
	if err != nil {
		k.opts.Logger.Warn("dropped all or part of the saved watch history", "usable_replicas", len(histories), "err", err)
	}
	if k.opts.MaybeRolledBack && len(histories) > 0 {
		k.opts.Logger.Warn("dropped the saved watch history because the data directory may have been rolled back")
		return nil
	}
	saved := make(Saved, len(histories))
	for _, h := range histories {
		saved[h.At.Shard] = h
	}
	return saved
}

// Restore returns the change buffer for a replica that is about to start, or nil if no saved
// history leads to its state.
func (k *Keeper) Restore(saved Saved, rec shardmap.Record, id shardmap.ReplicaID) *changes.Buffer {
	h, ok := saved[rec.Shard]
	if !ok {
		return nil
	}
	delete(saved, rec.Shard)
	applied, _, err := state.LoadApplied(statedb.Read(k.engine.State()), rec.Arc.From)
	var contents changes.Contents
	if err == nil {
		contents, err = h.For(k.historyPosition(rec, id, applied))
	}
	if err != nil {
		k.opts.Logger.Warn("dropped the saved watch history of a replica", "shard", rec.Shard, "reason", err)
		return nil
	}
	return changes.Restore(k.opts.WatchShare, contents)
}

// DropSaved reports the histories whose replicas did not start.
func (k *Keeper) DropSaved(saved Saved) {
	for shard := range saved {
		k.opts.Logger.Warn("dropped the saved watch history of a replica", "shard", shard, "reason", "the replica did not start")
	}
}

func (k *Keeper) historyPosition(rec shardmap.Record, id shardmap.ReplicaID, applied state.AppliedState) watchhistory.Position {
	return watchhistory.Position{
		Cluster: k.opts.Network.ClusterID(), Node: k.opts.Self, Shard: rec.Shard, Replica: id, Slots: rec.Arc,
		Index: applied.Index, Term: applied.Term, Version: applied.LastVersion,
	}
}
