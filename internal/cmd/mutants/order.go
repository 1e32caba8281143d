package main

import (
	"maps"
	"math"
	"sync"
	"time"
)

// passLimits divide a stage into passes by the duration of its tests. A few tests take most of the
// time, and a quick one usually catches the mutant.
var passLimits = []time.Duration{500 * time.Millisecond, 4 * time.Second, math.MaxInt64}

// durations says how long each top-level test took to pass.
type durations map[string]time.Duration

// skipped returns the tests that a pass leaves out, and whether a later pass must run some of them.
func (d durations) skipped(limit time.Duration, passed durations) (tests []string, deferred bool) {
	for test := range passed {
		tests = append(tests, test)
	}
	for test, took := range d {
		if _, done := passed[test]; !done && took > limit {
			tests, deferred = append(tests, test), true
		}
	}
	return tests, deferred
}

// part is one package of a stage.
type part struct{ stage, pkg string }

// timings collects the durations from all runs.
type timings struct {
	mu    sync.Mutex
	parts map[part]durations
}

func (t *timings) of(p part) durations {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.parts[p])
}

func (t *timings) add(p part, d durations) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.parts == nil {
		t.parts = map[part]durations{}
	}
	if t.parts[p] == nil {
		t.parts[p] = durations{}
	}
	maps.Copy(t.parts[p], d)
}
