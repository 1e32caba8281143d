package flow

import (
	"math"
	"time"
)

// Unlimited is the rate of a node that needs no limit.
const Unlimited = math.MaxFloat64

// gain is the multiple of the absorbed rate that is allowed under some pressure. Pressure is 0 where
// a backlog begins to matter, 1 at its target and 2 at its limit. The curve is smooth and unbounded
// toward 0, so a limit sets in and ends gradually.
func gain(pressure float64) float64 {
	if pressure < 1 {
		return 1 / max(pressure, 0)
	}
	return max(2-pressure, 0)
}

// approach moves a moving average toward a value that has held for step.
func approach(average, value float64, step, window time.Duration) float64 {
	return value + (average-value)*math.Exp(-step.Seconds()/window.Seconds())
}

// meter measures a rate over a sliding window. A new one is not biased toward zero.
type meter struct{ bytes, seconds float64 }

func (m *meter) add(bytes float64, step, window time.Duration) {
	kept := approach(1, 0, step, window)
	m.bytes, m.seconds = m.bytes*kept+bytes, m.seconds*kept+step.Seconds()
}

func (m *meter) rate() float64 {
	if m.seconds == 0 {
		return 0
	}
	return m.bytes / m.seconds
}
