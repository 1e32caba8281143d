package slownode

import (
	"slices"
	"sync"
	"time"
)

// Pace is how promptly a node works.
type Pace struct {
	Lateness time.Duration // of a timer
	Sync     time.Duration // of the Raft log
}

// A Meter remembers so many periods of at least that length.
const periods, period = 5, time.Second

// Meter smooths the samples of one node. The mean of a period shows a process that runs only part of
// the time, and the median of the periods hides a single pause, however long it was. The zero value is
// ready, and safe for concurrent use.
type Meter struct {
	mu              sync.Mutex
	began           time.Time // the current period
	sum             Pace
	samples         time.Duration
	lateness, syncs [periods]time.Duration
	oldest          int
}

// Observe adds a sample.
func (m *Meter) Observe(now time.Time, p Pace) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.Lateness += p.Lateness
	m.sum.Sync += p.Sync
	m.samples++
	if now.Sub(m.began) >= period {
		m.lateness[m.oldest], m.syncs[m.oldest] = m.sum.Lateness/m.samples, m.sum.Sync/m.samples
		m.began, m.sum, m.samples, m.oldest = now, Pace{}, 0, (m.oldest+1)%periods
	}
}

// Pace returns the typical pace of the last few seconds.
func (m *Meter) Pace() Pace {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Pace{Lateness: median(m.lateness), Sync: median(m.syncs)}
}

func median(means [periods]time.Duration) time.Duration {
	slices.Sort(means[:])
	return means[periods/2]
}
