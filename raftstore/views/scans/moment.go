package scans

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds out whether a view of one shard shows one moment by itself (RG2).
//
// A transaction takes effect while it has all its locks, and is applied later. A view that has its lock
// may thus show writes that follow the transaction, but not the transaction. Every other view of a shard
// is a state that all clients could have observed.

// unlockedShare is a replica in which no writer had locked the keys just before its view was opened.
type unlockedShare struct {
	*share
	taken uint64 // locks that it had ever had by then
}

// noteUnlocked returns the zero value unless there is one share, and it has no such lock. keys may be nil.
func noteUnlocked(keys *replica.KeyRange, shares []share) unlockedShare {
	if keys == nil || len(shares) != 1 {
		return unlockedShare{}
	}
	locks := shares[0].group.Locks()
	taken := locks.Taken() // first, so that no lock escapes both tests
	if locks.Busy() && len(locks.WritersIn(keys.From, keys.To)) > 0 {
		return unlockedShare{}
	}
	return unlockedShare{&shares[0], taken}
}

// stayedUnlocked reports whether the view that is now open has no newer lock either.
func (s *Service) stayedUnlocked(ctx context.Context, before unlockedShare) bool {
	if before.share == nil || before.err != nil {
		return false
	}
	if before.group.Applied().Current().Version < before.version { // the view is ahead of the lock table
		spec := &replica.NodeReadSpec{MinVersions: []replica.ArcVersion{{Arc: before.arc, Version: before.version}}}
		spec.Level, spec.Slots = replica.Session, []shardmap.Arc{before.arc}
		awaited := []share{*before.share}
		if err := s.makeCurrent(ctx, spec, awaited); err != nil || awaited[0].err != nil {
			return false
		}
	}
	return before.group.Locks().Taken() == before.taken
}
