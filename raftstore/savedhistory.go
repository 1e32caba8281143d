package raftstore

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/history/watchhistory"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the store's stop and start to package watchhistory.

// saveHistoryTimeout is how long a stop may spend on saving the watch history.
const saveHistoryTimeout = 2 * time.Second

// savedHistories are the histories that the last stop has left, until their replicas start.
type savedHistories map[shardmap.ShardID]watchhistory.History

// saveHistories saves the change buffers of groups that have stopped and whose state is flushed.
func (s *Store) saveHistories(ctx context.Context, groups map[shardmap.ShardID]*Group) {
	if !feature.WatchHistory.EnabledAt(s.Level()) || s.historyFiles.Recording() {
		return
	}
	var histories []watchhistory.History
	for _, g := range groups {
		applied := state.AppliedState{LastVersion: g.machine.LastVersion()}
		applied.Index, applied.Term = g.machine.Applied()
		h, ok := watchhistory.Of(g.changes.Load(), s.historyPosition(resident{g.machine.Record(), g.replica}, applied))
		if ok && g.shard != shardmap.SystemShard { // nobody can watch the system shard
			histories = append(histories, h)
		}
	}
	if len(histories) == 0 {
		return
	}
	// The file bypasses the space guard, which would spend the ballast on it and wait for space.
	// Instead, it may take only what is free above the low threshold.
	file := watchhistory.File{FS: s.health.FS(s.opts.FS), Dir: s.opts.Dir, Limit: s.opts.MaxWatchBytes}
	if disk := s.space.Status(); disk.Known {
		if disk.Free <= disk.LowAt {
			s.opts.Logger.Warn("the watch history is not saved because disk space is low", "dir", s.opts.Dir)
			return
		}
		file.Limit = int64(min(uint64(file.Limit), disk.Free-disk.LowAt))
	}
	ctx, cancel := context.WithTimeout(ctx, saveHistoryTimeout)
	defer cancel()
	if saved, err := file.Save(ctx, histories); err != nil {
		s.opts.Logger.Warn("could not save the watch history of all replicas", "saved", saved, "of", len(histories), "err", err)
	}
}

// takeHistories runs before the databases open, because they may need the file's space.
func (s *Store) takeHistories() savedHistories {
	histories, err := watchhistory.File{FS: s.opts.FS, Dir: s.opts.Dir, Limit: s.opts.MaxWatchBytes}.Take()
	if err != nil {
		s.opts.Logger.Warn("dropped all or part of the saved watch history", "usable_replicas", len(histories), "err", err)
	}
	if s.opts.MaybeRolledBack && len(histories) > 0 {
		s.opts.Logger.Warn("dropped the saved watch history because the data directory may have been rolled back")
		return nil
	}
	saved := make(savedHistories, len(histories))
	for _, h := range histories {
		saved[h.At.Shard] = h
	}
	return saved
}

// restoreHistory returns the change buffer for a replica that is about to start, or nil if no saved
// history leads to its state.
func (s *Store) restoreHistory(saved savedHistories, r resident) *changes.Buffer {
	h, ok := saved[r.record.Shard]
	if !ok {
		return nil
	}
	delete(saved, r.record.Shard)
	applied, _, err := state.LoadApplied(statedb.Read(s.state), r.record.Arc.From)
	var contents changes.Contents
	if err == nil {
		contents, err = h.For(s.historyPosition(r, applied))
	}
	if err != nil {
		s.opts.Logger.Warn("dropped the saved watch history of a replica", "shard", r.record.Shard, "reason", err)
		return nil
	}
	return changes.Restore(&s.watchShare, contents)
}

// dropHistories reports the histories whose replicas did not start.
func (s *Store) dropHistories(saved savedHistories) {
	for shard := range saved {
		s.opts.Logger.Warn("dropped the saved watch history of a replica", "shard", shard, "reason", "the replica did not start")
	}
}

func (s *Store) historyPosition(r resident, applied state.AppliedState) watchhistory.Position {
	return watchhistory.Position{
		Cluster: s.opts.Network.ClusterID(), Node: s.opts.Self, Shard: r.record.Shard, Replica: r.replica, Slots: r.record.Arc,
		Index: applied.Index, Term: applied.Term, Version: applied.LastVersion,
	}
}
