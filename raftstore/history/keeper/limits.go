package keeper

import (
	"cmp"

	"github.com/ringfort/ringfort/raftstore/history"
)

// This file gives the history files their limits.

const (
	// historyDiskShare is the part of the disk that the history may take by default.
	historyDiskShare = 20
	// historyBytesWithoutDisk is the default for a file system that does not report its size.
	historyBytesWithoutDisk = 256 << 20
)

// configuredHistory returns the limits that apply while the disk has room.
func (k *Keeper) configuredHistory() history.Limits {
	if k.opts.Limits == nil {
		return history.Limits{}
	}
	limits := k.opts.Limits()
	limits.Bytes = cmp.Or(limits.Bytes, int64(k.engine.Space().Status().Total/historyDiskShare), historyBytesWithoutDisk)
	return limits
}

// Limits returns the limits of the history files, reduced to the room on the disk.
func (k *Keeper) Limits() history.Limits {
	limits := k.configuredHistory()
	if disk := k.engine.Space().Status(); disk.Known {
		limits.Bytes = min(limits.Bytes, int64(disk.ExpendableRoom))
	}
	return limits
}
