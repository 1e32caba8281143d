package cpuload

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// Window is the period over which Share is measured. It spans several periods of a CPU quota.
	Window = 300 * time.Millisecond
	// coresEvery is how often the number of available cores is read, which takes several files.
	coresEvery = 3 * time.Second
)

// Meter turns readings of a process's CPU time into a share. One goroutine calls Observe, and the other
// methods are safe for concurrent use.
type Meter struct {
	used  func() time.Duration
	cores func() float64
	share atomic.Uint64 // the bits of a float64

	sampledAt time.Time
	usedThen  time.Duration
	countedAt time.Time
	available float64
}

// New returns a meter. used returns the CPU time of the process, and cores how many cores it may keep busy.
func New(used func() time.Duration, cores func() float64) *Meter {
	return &Meter{used: used, cores: cores}
}

// Observe must be called several times per Window. It reports whether a window has ended.
func (m *Meter) Observe(now time.Time) (ended bool) {
	elapsed := now.Sub(m.sampledAt)
	if elapsed < Window {
		return false
	}
	if now.Sub(m.countedAt) >= coresEvery {
		m.available = m.cores()
		m.countedAt = now
	}
	used := m.used()
	if !m.sampledAt.IsZero() {
		share := float64(used-m.usedThen) / float64(elapsed) / m.available
		m.share.Store(math.Float64bits(min(max(share, 0), 1)))
	}
	m.sampledAt = now
	m.usedThen = used
	return true
}

// Share returns the part of the available CPU time that the process used in the latest window, from 0 to 1.
func (m *Meter) Share() float64 { return math.Float64frombits(m.share.Load()) }
