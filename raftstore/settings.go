package raftstore

import "time"

// SetElectionTimeout replaces Options.ElectionTimeout. See package electiontimer for the transition.
func (s *Store) SetElectionTimeout(timeout time.Duration) { s.env.Roles.Election.Set(timeout) }

// SetLeaderLeases replaces Options.LeaderLeases.
func (s *Store) SetLeaderLeases(on bool) {
	s.env.Roles.SetLeaderLeases(on)
	for _, g := range s.Groups() {
		if t := g.Role().Leadership(); t != nil {
			t.LeaderLease.Review()
		}
	}
}

// SetSnapshotRate replaces Options.SnapshotBytesPerSecond, also for transfers in progress. Zero
// means no limit.
func (s *Store) SetSnapshotRate(bytesPerSecond int64) {
	s.engine.SnapshotRate().SetRate(bytesPerSecond)
}

// SetElasticSnapshotRate replaces Options.ElasticSnapshotRate, also for transfers in progress.
func (s *Store) SetElasticSnapshotRate(elastic bool) { s.engine.SnapshotRate().SetElastic(elastic) }

// watchReserveBytes is what all replicas of a node together may hold for watches that retain changes.
const watchReserveBytes = 64 << 20

// ClearChangeBuffers forgets the past changes in memory. Watches that keep up are not affected.
func (s *Store) ClearChangeBuffers() {
	for _, g := range s.Groups() {
		g.Changes().Clear()
	}
}

// shareWatches divides what all change buffers may hold. Callers hold Store.mu.
func (s *Store) shareWatchesLocked() {
	share := min(s.opts.WatchBytesPerShard, s.opts.MaxWatchBytes/int64(max(1, len(s.mu.groups))))
	if s.watchShare.Swap(share) > share {
		for _, g := range s.mu.groups {
			g.Changes().Trim()
		}
	}
}
