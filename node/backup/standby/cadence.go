package standby

import "time"

const (
	// pollLate is the pause while a segment is due, and maxPause bounds the delay of one that is early.
	pollLate = pollEvery / 2
	maxPause = 5 * time.Second
)

// cadence times the polls of a standby, so that most find a segment soon after it was written. It compares no
// clocks: it polls a little earlier each time, until it comes too early.
type cadence struct {
	due     time.Time
	earlier time.Duration
}

// polled takes the result of a poll, and returns the time of the next one. every is the interval of segments.
func (c *cadence) polled(began time.Time, found bool, every time.Duration) time.Time {
	switch late := began.Sub(c.due); {
	case found:
		c.earlier = min(max(2*c.earlier, time.Millisecond), every/2)
		c.due = began.Add(every - c.earlier)
	case late > idleEvery: // the recording has stopped
		return began.Add(min(max(every, pollEvery), maxPause))
	case late >= 0:
		c.earlier = 0
	}
	return began.Add(min(max(c.due.Sub(began), pollLate), maxPause))
}
