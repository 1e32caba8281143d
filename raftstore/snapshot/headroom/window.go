package headroom

import "time"

const (
	// WindowLength is the time between two decisions.
	WindowLength = 250 * time.Millisecond
	// Each period begins with two windows at the default rate. Queues drain in the first, and the
	// baseline is measured in the second.
	windowsPerPeriod = 16
	baselineWindow   = 1
)

// Window numbers the windows by the wall clock. The senders of a cluster therefore slow down together,
// and none takes the harm that another one does for the baseline.
type Window int64

// WindowAt returns the window that begins nearest to a time since 1970, and the time until its end.
func WindowAt(wall time.Duration) (Window, time.Duration) {
	began := wall.Round(WindowLength)
	return Window(began / WindowLength), began + WindowLength - wall
}

// Calm reports whether repairs keep to the default rate in this window.
func (w Window) Calm() bool { return w%windowsPerPeriod <= baselineWindow }

func (w Window) measuresBaseline() bool { return w%windowsPerPeriod == baselineWindow }
