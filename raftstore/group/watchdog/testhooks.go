// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package watchdog

import "time"

const (
	InterruptAfter = interruptAfter
	StepDownAfter  = stepDownAfter
	WatchedPerTick = watchedPerTick
)

// Every returns the interval between ticks.
func (w *Watchdog) Every() time.Duration { return w.every() }

// Tick runs one round of checks.
func (w *Watchdog) Tick(now time.Time) { w.tick(now) }

// SetPendingSync replaces the function that reports how long a sync has been pending.
func (w *Watchdog) SetPendingSync(pending func() time.Duration) { w.pending = pending }

// Checked returns how many replicas the watchdog has looked at.
func (w *Watchdog) Checked() int { return len(w.checks) }
