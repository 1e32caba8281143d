package truncation

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// This file has what the flusher does to free space while the disk is low.

// reclaimWhileLow compacts after each flush, because pops and moves are waiting for the space (AD1).
func (f *Flusher) reclaimWhileLow(now time.Time) {
	space := f.engine.Space()
	due := f.own.at.After(f.reclaimed) || now.Sub(f.reclaimed) >= LowSpacePause
	if due && space.Level() > diskspace.OK && space.TakesCompaction() {
		f.reclaimed = now
		f.engine.State().Reclaim()
	}
}

// shedHistoryForInodes deletes the oldest history before its files make the disk low (HF7). Each has an
// index file too, and the newest ones stay for the recording (AD7).
func (f *Flusher) shedHistoryForInodes() {
	inodes, history := f.engine.Space().Status().Inodes, f.engine.History()
	if inodes.Free < 2*inodes.LowAt && 2*uint64(history.Stats().Files) > inodes.LowAt {
		history.Shed(history.Bytes() / 16)
	}
}
