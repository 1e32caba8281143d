package watchdog

import "time"

const (
	InterruptAfter = interruptAfter
	StepDownAfter  = stepDownAfter
	WatchedPerTick = watchedPerTick
)

func (w *Watchdog) Every() time.Duration { return w.every() }

func (w *Watchdog) Tick(now time.Time) { w.tick(now) }

func (w *Watchdog) SetPendingSync(pending func() time.Duration) { w.pending = pending }

// Checked returns how many replicas the watchdog has looked at.
func (w *Watchdog) Checked() int { return len(w.checks) }
