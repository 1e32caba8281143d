package raftstore

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/raftstore/diskspace"
)

// This file has what the flusher does to free space while the disk is low.

// reclaimWhileLow compacts after each flush, because pops and moves are waiting for the space (AD1).
func (f *flusher) reclaimWhileLow(now time.Time) {
	space := f.store.space
	due := f.own.at.After(f.reclaimed) || now.Sub(f.reclaimed) >= lowSpacePause
	if due && space.Level() > diskspace.OK && space.TakesCompaction() {
		f.reclaimed = now
		f.store.state.Reclaim()
	}
}

// shedHistoryForInodes deletes the oldest history before its files make the disk low (HF7). Each has an
// index file too, and the newest ones stay for the recording (AD7).
func (f *flusher) shedHistoryForInodes() {
	inodes, history := f.store.space.Status().Inodes, f.store.historyFiles
	if inodes.Free < 2*inodes.LowAt && 2*uint64(history.Stats().Files) > inodes.LowAt {
		history.Shed(history.Bytes() / 16)
	}
}

// dropDeadTables frees space when a node starts with too little for a compaction (AD4).
func (f *flusher) dropDeadTables() {
	s := f.store
	if s.space.Level() < diskspace.Critical {
		return
	}
	bytes, err := s.state.DropDeadTables(context.Background())
	if err != nil {
		s.opts.Logger.Warn("could not remove all tables that hold only deleted data", "err", err)
	}
	if bytes > 0 {
		s.opts.Logger.Info("disk space is critical: removed the tables that held only deleted data", "bytes", bytes)
	}
}
