package linkhealth

import (
	"cmp"
	"math/bits"
	"time"
)

const (
	// lateMargin is what a round trip may take beyond twice the shortest one.
	lateMargin = 50 * time.Millisecond
	// shortestMemory is how long the shortest round trip is remembered at least. After twice that time,
	// a longer route counts as distance.
	shortestMemory = 10 * time.Minute

	// A link becomes slow when slowFrom of the last window ticks had a late ping, and recovers at slowUntil.
	window    = 40
	slowFrom  = 10
	slowUntil = 1
	// maxTicksPerPing keeps a single stall from making a link slow.
	maxTicksPerPing = 3
)

// roundTrips tells a congested or lossy link from a distant one.
type roundTrips struct {
	average           time.Duration
	current, previous time.Duration // the shortest in two periods
	rotated           time.Time

	lateTicks uint64 // one bit for each tick of the window
	slow      bool
}

func (t *roundTrips) add(now time.Time, took time.Duration) {
	took = max(took, 1) // Zero means that nothing has been measured.
	if now.Sub(t.rotated) >= shortestMemory {
		t.rotated = now
		t.previous = cmp.Or(t.current, took)
		t.current = took
	}
	t.current = min(t.current, took)
	t.average = cmp.Or(t.average, took)
	t.average += (took - t.average) / 8
}

func (t *roundTrips) shortest() time.Duration { return min(t.current, t.previous) }

// late reports whether a round trip took longer than distance and the pauses of both processes explain.
// The pauses count twice, because a message passes several goroutines that may each be delayed.
func (t *roundTrips) late(took, pauses time.Duration) bool {
	return took > 2*t.shortest()+2*pauses+lateMargin
}

// addPing adds a ping to the window. A late ping also stands for the ticks in which no other could be sent.
func (t *roundTrips) addPing(took time.Duration, late bool) {
	if late {
		ticks := min(1+took/TickEvery, maxTicksPerPing)
		t.lateTicks = t.lateTicks<<ticks | (1<<ticks - 1)
	} else {
		t.lateTicks <<= 1
	}
	t.lateTicks &= 1<<window - 1
	count := bits.OnesCount64(t.lateTicks)
	t.slow = count >= slowFrom || t.slow && count > slowUntil
}
