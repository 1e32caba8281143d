package pebblefix

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Scheduler starts the compactions of one database. Unlike Pebble's own, it can be paused, and it
// does not wake an idle process ten times per second.
//
// Once it has been refused, Pebble stops asking and waits for an offer. The scheduler makes
// one after each compaction, flush and pause. It needs no tick, because every refusal is
// followed by the end of a compaction or a pause.
//
// Pebble calls most methods with its own locks held. Offers therefore run on other
// goroutines, and only GetAllowedWithoutPermission may be called under mu.
type Scheduler struct {
	db     pebble.DBForCompaction
	offers sync.WaitGroup

	mu          sync.Mutex
	slots       int // taken by running compactions and by offers
	pausedUntil time.Time
	resume      *time.Timer // makes the offer at pausedUntil
	closed      bool
}

// NewScheduler returns a scheduler that is not paused.
func NewScheduler() *Scheduler {
	s := new(Scheduler)
	s.resume = time.AfterFunc(time.Hour, s.startOffer)
	s.resume.Stop()
	return s
}

// Pause starts no compaction for d from now. Pebble may hold its locks.
func (s *Scheduler) Pause(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pausedUntil = time.Now().Add(d)
	if !s.closed {
		s.resume.Reset(d)
	}
}

// Register implements pebble.CompactionScheduler. It must start no goroutine, because an Open
// that fails does not call Unregister.
func (s *Scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister implements pebble.CompactionScheduler. The database is not called after it returns.
func (s *Scheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.resume.Stop()
	s.mu.Unlock()
	s.offers.Wait()
}

// TrySchedule implements pebble.CompactionScheduler. It takes a slot if one is free.
func (s *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	paused := time.Now().Before(s.pausedUntil)
	if s.closed || paused || s.slots >= s.db.GetAllowedWithoutPermission() {
		return false, nil
	}
	s.slots++
	return true, compactionSlot{s}
}

func (s *Scheduler) releaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots--
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. It follows each flush.
func (s *Scheduler) UpdateGetAllowedWithoutPermission() { s.startOffer() }

func (s *Scheduler) startOffer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.offers.Go(s.offer)
	}
}

// offer starts waiting compactions while slots are free.
func (s *Scheduler) offer() {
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
// the file system paces compactions.
type compactionSlot struct{ scheduler *Scheduler }

func (compactionSlot) Started()                                          {}
func (compactionSlot) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (compactionSlot) CumulativeStats(pebble.CompactionGrantHandleStats) {}

func (c compactionSlot) Done() {
	c.scheduler.releaseSlot()
	c.scheduler.startOffer()
}
