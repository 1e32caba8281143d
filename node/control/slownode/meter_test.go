package slownode

import (
	"testing"
	"time"
)

// measure runs a ticker of 100 ms for a minute, in a process that is stopped for the first part of
// each cycle. It returns the range of the lateness after the first ten seconds.
func measure(stopped, cycle, phase time.Duration) (least, most time.Duration) {
	var m Meter
	least = time.Hour
	for due := phase; due < time.Minute; {
		lateness := max(0, stopped-due%cycle)
		m.Observe(time.Unix(0, 0).Add(due+lateness), Pace{Lateness: lateness})
		if due += lateness.Truncate(100*ms) + 100*ms; due > 10*time.Second {
			least, most = min(least, m.Pace().Lateness), max(most, m.Pace().Lateness)
		}
	}
	return least, most
}

func TestRepeatedPausesShowInEveryPhase(t *testing.T) {
	for _, cycle := range []time.Duration{200 * ms, 330 * ms, time.Second} {
		for phase := ms; phase <= 100*ms; phase += ms {
			if least, _ := measure(cycle*4/5, cycle, phase); least <= floor {
				t.Errorf("with a cycle of %v and a phase of %v, the lateness falls to %v", cycle, phase, least)
			}
		}
	}
}

func TestSL1_OneLongPauseIsNotSlowness(t *testing.T) {
	if _, most := measure(10*time.Second, 30*time.Second, 0); most != 0 {
		t.Errorf("the lateness reaches %v", most)
	}
}
