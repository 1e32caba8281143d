package main

import (
	"context"
	"sync"
	"time"
)

// progress is what a stage has done so far.
type progress struct {
	stage
	rounds  int
	used    time.Duration
	last    time.Duration // the duration of the latest round, which predicts the next one
	running bool
	failed  bool
}

// schedule divides the time until a deadline among stages.
type schedule struct {
	deadline time.Time

	mu     sync.Mutex
	stages []*progress
}

func newSchedule(stages []stage, deadline time.Time) *schedule {
	s := &schedule{deadline: deadline}
	for _, st := range stages {
		s.stages = append(s.stages, &progress{stage: st})
	}
	return s
}

// run runs rounds on a number of workers until no round fits before the deadline or ctx ends. The
// function round reports whether its round passed.
func (s *schedule) run(ctx context.Context, workers int, round func(st stage, index int) bool) {
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for ctx.Err() == nil {
				p, index := s.next()
				if p == nil {
					return
				}
				began := time.Now()
				passed := round(p.stage, index)
				s.finish(p, time.Since(began), passed)
			}
		})
	}
	wg.Wait()
}

// next reserves a round: the first of a stage, or else one of the stage that is furthest below its
// share. A stage never runs twice at once, because tests with real processes use fixed ports.
func (s *schedule) next() (best *progress, index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.stages {
		if p.running || p.failed {
			continue
		}
		if p.rounds == 0 {
			best = p
			break
		}
		fits := p.share > 0 && p.last < time.Until(s.deadline)
		if fits && (best == nil || p.used/time.Duration(p.share) < best.used/time.Duration(best.share)) {
			best = p
		}
	}
	if best == nil {
		return nil, 0
	}
	best.running = true
	return best, best.rounds
}

func (s *schedule) finish(p *progress, took time.Duration, passed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.rounds++
	p.used += took
	p.last, p.running, p.failed = took, false, !passed
}

// clean reports whether every stage has run and none has failed. It is called after run.
func (s *schedule) clean() bool {
	for _, p := range s.stages {
		if p.rounds == 0 || p.failed {
			return false
		}
	}
	return true
}
