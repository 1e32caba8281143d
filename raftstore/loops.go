package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// SweepEvery is how late a passed deadline may be noticed.
const SweepEvery = 20 * time.Millisecond

// TickEvery is how often admission and the election timers are brought up to date.
const TickEvery = 100 * time.Millisecond

// every returns a loop that runs until the store stops or dies.
func (s *Store) every(period time.Duration, do func(now time.Time)) func() {
	return func() { wake.Every(period, s.engine.Stopping(), s.engine.Died(), do) }
}

// runTicks calls tick periodically. Between two ticks, it wakes only if a silent leader expires.
func (s *Store) runTicks() {
	ticker := time.NewTicker(TickEvery)
	defer ticker.Stop()
	var expiry <-chan time.Time
	for {
		var due time.Time
		select {
		case <-s.engine.Stopping():
			return
		case <-s.engine.Died():
			return
		case due = <-ticker.C:
			s.tick(time.Now())
		case due = <-expiry:
		}
		now := time.Now()
		if now.Sub(due) > TickEvery {
			continue // this process stood still, so the heartbeats may be waiting in its sockets
		}
		if next := s.watchdog.ExpireLeaders(now); next < TickEvery {
			expiry = time.After(next)
		}
		if report := s.opts.Events.Degraded; report != nil {
			report(s.watchdog.Isolated(now) || s.health.LogStalled())
		}
	}
}

// tick must not wait for the disk.
func (s *Store) tick(now time.Time) {
	changed := s.env.Roles.Election.Advance(now)
	if changed {
		s.opts.Network.SetTiming(s.env.Roles.Election.Timing())
	}
	s.sampler.Poll(s.engine.AppliedBytes(), s.engine.MemTableBytes(), s.admission.NearStall())
	s.distributeBudget()
	s.flusher.CheckLogBound() // the flusher may be waiting for a flush, while logs grow
	for _, g := range s.Groups() {
		g.Tick(now)
	}
}

// sweep answers calls whose deadline has passed and brings reads of a lost
// ReadIndex round into the next one. It rests while nobody waits.
func (s *Store) sweep() {
	tick := time.NewTicker(SweepEvery)
	defer tick.Stop()
	var begun <-chan struct{} // nil while it ticks
	for {
		select {
		case <-s.engine.Stopping():
			return
		case <-begun:
			begun = nil
			tick.Reset(SweepEvery)
		case now := <-tick.C:
			s.sweepOnce(now)
			if held := s.Backpressure(); held.Writes == 0 && held.ReadKeys == 0 && s.views.Count() == 0 {
				tick.Stop()
				begun = s.waitBegun
			}
		}
	}
}

func (s *Store) sweepOnce(now time.Time) {
	for _, g := range s.Groups() {
		g.Writes().Sweep(now)
		g.Reads().Sweep(now)
	}
	s.env.Reads.Sweep(now)
	s.views.Sweep(now)
}

func (s *Store) cleanUp(time.Time) {
	if s.engine.Space().Level() != diskspace.OK {
		s.views.EndKept(replica.ErrLowDiskSpace)
	}
	for _, g := range s.Groups() {
		g.Cleanup().Tick(&s.loops)
		if leases := g.Leases(); leases != nil {
			leases.Tick()
		}
	}
}

// spawn runs f in a goroutine that Stop waits for, unless Stop has begun. It is for callers that Stop
// does not wait for first, such as a peer's request: they must not add to a WaitGroup whose Wait may
// be returning.
func (s *Store) spawn(f func()) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.mu.stopped {
		s.restarts.Go(f)
	}
}
