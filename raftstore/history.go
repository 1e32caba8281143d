package raftstore

import (
	"cmp"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// This file gives the history files their limits and their clock.

const (
	// historyDiskShare is the part of the disk that the history may take by default.
	historyDiskShare = 20
	// historyBytesWithoutDisk is the default for a file system that does not report its size.
	historyBytesWithoutDisk = 256 << 20
)

// History returns the history files of the node.
func (s *Store) History() *history.Store { return s.historyFiles }

// openHistory bypasses the space guard, which would spend the ballast on history and wait for space.
func (s *Store) openHistory() (err error) {
	s.historyFiles, err = history.Open(history.Options{
		FS: s.health.FS(s.opts.FS), Dir: s.opts.FS.PathJoin(s.opts.Dir, "history"),
		Limits: s.historyLimits, Now: s.timeOf, Logger: s.opts.Logger,
	})
	return err
}

func (s *Store) historyLimits(used int64) history.Limits {
	if s.opts.HistoryLimits == nil || !feature.HistoryFiles.EnabledAt(s.Level()) {
		return history.Limits{}
	}
	limits, disk := s.opts.HistoryLimits(), s.space.Status()
	limits.Bytes = cmp.Or(limits.Bytes, int64(disk.Total/historyDiskShare), historyBytesWithoutDisk)
	if disk.Known { // the history is gone well before space is low
		limits.Bytes = min(limits.Bytes, max(0, used+int64(disk.Free)-2*int64(disk.LowAt)))
	}
	return limits
}

// timeOf estimates the shard time of some slots. The clock is needed for a shard that has been idle
// since the node started.
func (s *Store) timeOf(slots shardmap.Arc) uint64 {
	now := s.opts.Clock.WallMicros()
	for _, g := range s.Groups() {
		if g.Record().Arc.Overlaps(slots) {
			return max(now, g.reachedTime().base)
		}
	}
	return now
}
