package cpuload

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// Window is the period over which Share is measured. It spans several periods of a CPU quota.
	Window = 300 * time.Millisecond
	// longWindow is the period of BusyCores, which must not follow every burst, because shards are split by
	// it. The number of available cores is read as rarely, which takes several files.
	longWindow = 3 * time.Second
)

// Meter turns readings of a process's CPU time into rates. One goroutine calls Observe, and the other
// methods are safe for concurrent use.
type Meter struct {
	used  func() time.Duration
	cores func() float64
	share atomic.Uint64 // the bits of a float64
	busy  atomic.Uint64 // likewise

	short, long reading // at the start of each window
	available   float64
}

type reading struct {
	at   time.Time
	used time.Duration
}

// busyCoresSince returns 0 if there is no earlier reading.
func (r reading) busyCoresSince(earlier reading) float64 {
	if earlier.at.IsZero() {
		return 0
	}
	return max(float64(r.used-earlier.used)/float64(r.at.Sub(earlier.at)), 0)
}

// New returns a meter. used returns the CPU time of the process, and cores how many cores it may keep busy.
func New(used func() time.Duration, cores func() float64) *Meter {
	return &Meter{used: used, cores: cores}
}

// Observe must be called several times per Window. It reports whether a window has ended.
func (m *Meter) Observe(now time.Time) (ended bool) {
	if now.Sub(m.short.at) < Window {
		return false
	}
	latest := reading{at: now, used: m.used()}
	if now.Sub(m.long.at) >= longWindow {
		m.available = m.cores()
		m.busy.Store(math.Float64bits(latest.busyCoresSince(m.long)))
		m.long = latest
	}
	m.share.Store(math.Float64bits(min(latest.busyCoresSince(m.short)/m.available, 1)))
	m.short = latest
	return true
}

// Share returns the part of the available CPU time that the process used in the latest window, from 0 to 1.
func (m *Meter) Share() float64 { return math.Float64frombits(m.share.Load()) }

// BusyCores returns how many cores the process has kept busy on average over a few seconds.
func (m *Meter) BusyCores() float64 { return math.Float64frombits(m.busy.Load()) }
