package cpuload

import (
	"math"
	"testing"
	"time"
)

func TestTheShareFollowsTheLoadAndTheQuota(t *testing.T) {
	var used time.Duration
	now := time.Unix(1000, 0)
	cores := 4.0
	m := New(func() time.Duration { return used }, func() float64 { return cores })
	run := func(busyCores float64, length time.Duration) {
		const step = 100 * time.Millisecond
		for range length / step {
			now = now.Add(step)
			used += time.Duration(busyCores * float64(step))
			m.Observe(now)
		}
	}
	expect := func(when string, want float64) {
		t.Helper()
		if got := m.Share(); math.Abs(got-want) > 0.01 {
			t.Errorf("%s, the share is %.2f, want %.2f", when, got, want)
		}
	}
	run(1, 2*Window)
	expect("with one of four cores busy", 0.25)
	run(0, 2*Window)
	expect("after the load", 0)
	cores = 0.5
	run(0.4, longWindow+Window)
	expect("after the quota was lowered", 0.8)
}

func TestBusyCoresAverageABurst(t *testing.T) {
	var used time.Duration
	began := time.Unix(1000, 0)
	m := New(func() time.Duration { return used }, func() float64 { return 4 })
	m.Observe(began)
	m.Observe(began.Add(longWindow - Window))
	used = longWindow / 4
	m.Observe(began.Add(longWindow))
	if got := m.BusyCores(); got != 0.25 {
		t.Errorf("%v cores were busy, want 0.25", got)
	}
}
