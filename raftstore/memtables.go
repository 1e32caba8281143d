package raftstore

import (
	"cmp"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/truncation"
)

// This file has the limits that depend on the size of the memtables (docs/design/storage.md).

const (
	defaultMemTableBytes = 64 << 20

	largeLogBytes      = statedb.StopMemTables * statedb.LargeMemTable
	largeFlushInterval = 8 * time.Minute
)

// allowsLargeMemTables reports whether the options, without their defaults, let large memtables fill.
func (o *Options) allowsLargeMemTables() bool {
	return o.MemTableBytes == 0 && o.FlushBytes == 0 &&
		cmp.Or(o.MaxLogBytes, largeLogBytes) >= largeLogBytes && cmp.Or(o.FlushInterval, largeFlushInterval) >= largeFlushInterval
}

// newFlusher chooses the size of the memtables, and returns a flusher that suits it. The disk is open.
func (s *Store) newFlusher(given *Options) *truncation.Flusher {
	o := &s.opts
	flushing := truncation.Options{
		Groups: s.Groups, Logger: o.Logger, Failpoints: o.Hooks.Failpoints,
		ObserveLogs: func(bytes, limit int64) { s.admission.ObserveLogs(bytes, limit) },
		FlushBytes:  o.FlushBytes, FlushInterval: o.FlushInterval, CacheBytes: o.CacheBytes,
		LogBytesPerShard: o.LogBytesPerShard, MaxRetainedLogBytes: o.MaxRetainedLogBytes,
	}
	if given.allowsLargeMemTables() && s.engine.EnlargeMemTables() {
		o.MaxLogBytes = max(o.MaxLogBytes, largeLogBytes)
		flushing.MaxFlushBytes, flushing.MaxFlushInterval = statedb.LargeMemTable, largeFlushInterval
		o.Logger.Info("using the storage settings of a large node", "memtable_bytes", statedb.LargeMemTable, "max_log_bytes", o.MaxLogBytes)
	}
	flushing.MaxLogBytes = o.MaxLogBytes
	return truncation.NewFlusher(s.engine, flushing)
}

// limitPinnedMemTables keeps slow scans from holding more memory in flushed memtables than they could
// if each had one of the default size. Their clients resume in new views.
func (s *Store) limitPinnedMemTables(bytes uint64) {
	mayPinMore := s.engine.MemTableBytes() > defaultMemTableBytes || s.views.Count() > s.opts.MaxViews
	most := uint64(s.opts.MaxViews) * defaultMemTableBytes
	if mayPinMore && bytes > most {
		s.views.End("the node's read views hold too much memory; continue with a new one", applied.Limited, applied.Unlimited)
	}
	if bytes > 2*most { // ending the views was not enough
		s.engine.State().DropExcisedSnapshots()
	}
}
