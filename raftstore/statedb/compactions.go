package statedb

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// damagePause is how long the state database compacts nothing after a compaction
// has met a damaged table.
const damagePause = time.Minute

// pausingScheduler lets the state database rest from compactions for a while.
// Pebble tries one that failed again at once and for ever: a damaged table in its
// youngest level would cost a core, and every attempt is an event. The replicas in
// the table are quarantined; until they are retired, and with them the table, each
// minute has one attempt. Flushes, reads and writes go on.
//
// Once it has been refused, Pebble stops asking and waits for an offer. The scheduler makes
// one after each compaction, flush and pause. It needs no tick, because every refusal is
// followed by the end of a compaction or a pause.
//
// Pebble calls most methods with its own locks held. Offers therefore run on other
// goroutines, and only GetAllowedWithoutPermission may be called under mu.
type pausingScheduler struct {
	db     pebble.DBForCompaction
	offers sync.WaitGroup

	mu          sync.Mutex
	slots       int // taken by running compactions and by offers
	pausedUntil time.Time
	resume      *time.Timer // makes the offer at pausedUntil
	closed      bool
}

func newPausingScheduler() *pausingScheduler {
	s := new(pausingScheduler)
	s.resume = time.AfterFunc(damagePause, s.startOffer)
	s.resume.Stop()
	return s
}

// pause begins a pause, or makes it last longer. Pebble may hold its locks.
func (s *pausingScheduler) pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pausedUntil = time.Now().Add(damagePause)
	if !s.closed {
		s.resume.Reset(damagePause)
	}
}

// Register implements pebble.CompactionScheduler. It must start no goroutine, because an Open
// that fails does not call Unregister.
func (s *pausingScheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister implements pebble.CompactionScheduler. The database is not called after it returns.
func (s *pausingScheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.resume.Stop()
	s.mu.Unlock()
	s.offers.Wait()
}

// TrySchedule implements pebble.CompactionScheduler. It takes a slot if one is free.
func (s *pausingScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	paused := time.Now().Before(s.pausedUntil)
	if s.closed || paused || s.slots >= s.db.GetAllowedWithoutPermission() {
		return false, nil
	}
	s.slots++
	return true, compactionSlot{s}
}

func (s *pausingScheduler) releaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots--
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. It follows each flush.
func (s *pausingScheduler) UpdateGetAllowedWithoutPermission() { s.startOffer() }

func (s *pausingScheduler) startOffer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.offers.Go(s.offer)
	}
}

// offer starts waiting compactions while slots are free.
func (s *pausingScheduler) offer() {
	for waiting := true; waiting; {
		granted, slot := s.TrySchedule()
		if !granted {
			return
		}
		accepted := s.db.Schedule(slot)
		if !accepted {
			s.releaseSlot()
			// Pebble may have been refused this very slot since it declined it.
			waiting, _ = s.db.GetWaitingCompaction()
		}
	}
}

// compactionSlot implements pebble.CompactionGrantHandle. It ignores the measurements, because
// throttledFS paces compactions.
type compactionSlot struct{ scheduler *pausingScheduler }

func (compactionSlot) Started()                                          {}
func (compactionSlot) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (compactionSlot) CumulativeStats(pebble.CompactionGrantHandleStats) {}

func (c compactionSlot) Done() {
	c.scheduler.releaseSlot()
	c.scheduler.startOffer()
}

// failedCompactions tells two kinds of background errors apart: a compaction ends
// before its error is reported, with Pebble's lock held.
type failedCompactions struct {
	mu   sync.Mutex
	errs []error
}

// mostFailed bounds what is remembered: more than compactions at a time.
const mostFailed = 16

func (f *failedCompactions) ended(info pebble.CompactionInfo) {
	if info.Err == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs = append(f.errs, info.Err)
	if len(f.errs) > mostFailed {
		f.errs = slices.Delete(f.errs, 0, 1)
	}
}

// take reports whether this very error ended a compaction, and forgets it.
func (f *failedCompactions) take(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, e := range f.errs {
		if reflect.TypeOf(e).Comparable() && e == err {
			f.errs = slices.Delete(f.errs, i, i+1)
			return true
		}
	}
	return false
}

// statisticsPause is how long the collection of statistics waits at a damaged table.
const statisticsPause = time.Second

// pauseStatistics holds back the only other background work that meets damage: once
// open, Pebble collects statistics of all tables, and tries one that fails again at once
// and for ever. It holds no lock then.
func (db *DB) pauseStatistics() {
	over := time.NewTimer(statisticsPause)
	defer over.Stop()
	select {
	case <-over.C:
	case <-db.opts.Stopping:
	case <-db.opts.Failed:
	}
}
