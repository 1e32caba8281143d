package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/pebblefix"
)

// This file gives memory back after a load.

// A load that wrote loadBytes of log is over when a quietPeriod has brought less than quietBytes.
const (
	loadBytes   = 8 << 20
	quietBytes  = 64 << 10
	quietPeriod = 15 * time.Second
)

// loadEnds notices the end of each load.
type loadEnds struct {
	since time.Time // the log has been quiet
	quiet uint64    // bytes that it had got until then
	last  uint64    // and until the end of the last load
}

func (l *loadEnds) ended(now time.Time, appended uint64) bool {
	if appended-l.quiet >= quietBytes {
		l.since, l.quiet = now, appended
	}
	if now.Sub(l.since) < quietPeriod || appended-l.last < loadBytes {
		return false
	}
	l.last = appended
	return true
}

// releaseMemory gives back what a load has left in the memtables of both databases.
func (f *flusher) releaseMemory() {
	s := f.store
	if err := pebblefix.ReleaseMemTables(s.state.DB, s.flush); err != nil {
		s.opts.Logger.Warn("giving the memory of the state's memtables back", "err", err)
		return
	}
	f.truncateLogs() // what is cut now is never written to a table
	s.log.ReleaseMemory()
}
