package raftstore

import (
	"cmp"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/history"
)

// This file gives the history files their limits.

const (
	// historyDiskShare is the part of the disk that the history may take by default.
	historyDiskShare = 20
	// historyBytesWithoutDisk is the default for a file system that does not report its size.
	historyBytesWithoutDisk = 256 << 20
)

// History returns the history files of the node.
func (s *Store) History() *history.Store { return s.historyFiles }

// unopenedHistory bypasses the space guard, which would spend the ballast on history and wait for space.
func (s *Store) unopenedHistory() history.Unopened {
	return history.Unopened{FS: s.health.FS(s.opts.FS), Dir: s.opts.FS.PathJoin(s.opts.Dir, "history")}
}

func (s *Store) openHistory() (err error) {
	files := s.unopenedHistory()
	s.historyFiles, err = history.Open(history.Options{
		FS: files.FS, Dir: files.Dir, Limits: s.historyLimits, Now: s.timeOf, Purged: s.opts.Purged, Logger: s.opts.Logger,
	})
	if err != nil {
		return err
	}
	s.space.SetExpendable(s.historyFiles) // HF7
	return nil
}

// configuredHistory returns the limits that apply while the disk has room.
func (s *Store) configuredHistory() history.Limits {
	if s.opts.HistoryLimits == nil || !feature.HistoryFiles.EnabledAt(s.Level()) {
		return history.Limits{}
	}
	limits := s.opts.HistoryLimits()
	limits.Bytes = cmp.Or(limits.Bytes, int64(s.space.Status().Total/historyDiskShare), historyBytesWithoutDisk)
	return limits
}

func (s *Store) historyLimits() history.Limits {
	limits := s.configuredHistory()
	if disk := s.space.Status(); disk.Known {
		limits.Bytes = min(limits.Bytes, int64(disk.ExpendableRoom))
	}
	return limits
}
