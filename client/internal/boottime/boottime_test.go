package boottime

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/internal/clock"
)

// machine has the clocks of Linux. between runs before each reading of one of them.
type machine struct {
	wall, mono, boot time.Duration
	systemCalls      int
	between          func()
}

func (m *machine) run(d time.Duration) {
	m.mono += d
	m.suspend(d)
}

func (m *machine) suspend(d time.Duration) {
	m.wall += d
	m.boot += d
}

func newMachine() (*machine, *estimator) {
	m := &machine{wall: 500_000 * time.Hour, boot: time.Hour, between: func() {}}
	read := func(clock *time.Duration) time.Duration {
		m.between()
		return *clock
	}
	return m, &estimator{
		boot: func() time.Duration {
			m.systemCalls++
			return read(&m.boot)
		},
		wallAndMono: func() (wall, mono time.Duration) { return read(&m.wall), read(&m.mono) },
	}
}

func TestR4_TheTimeIsNeverEarlyWhereverTheMachineIsSuspended(t *testing.T) {
	lengths := rapid.SampledFrom([]time.Duration{0, 1, maxSkew, maxSkew + 1, time.Millisecond, maxAnchorAge, time.Hour})
	rapid.Check(t, func(t *rapid.T) {
		m, e := newMachine()
		m.between = func() {
			switch rapid.IntRange(0, 5).Draw(t, "event") {
			case 0:
				m.run(lengths.Draw(t, "pause"))
			case 1:
				m.suspend(lengths.Draw(t, "suspend"))
			}
		}
		for range 50 {
			m.between()
			before := m.boot
			if got := e.now(); got < before || got > m.boot+maxAnchorAge+maxSkew {
				t.Fatalf("got %v during a call from %v to %v", got, before, m.boot)
			}
		}
	})
}

func TestR4_SettingTheWallClockHidesNoSuspendOfAnotherLength(t *testing.T) {
	for _, suspend := range []time.Duration{0, time.Millisecond, time.Minute} {
		for _, step := range []time.Duration{-time.Hour, -time.Minute - 2*maxSkew, -time.Minute + 2*maxSkew, -time.Second, time.Hour} {
			m, e := newMachine()
			e.now()
			m.run(time.Millisecond)
			m.suspend(suspend)
			m.wall += step
			if got := e.now(); got != m.boot {
				t.Errorf("after a suspend of %v and a step of %v, the time is off by %v", suspend, step, got-m.boot)
			}
		}
	}
}

// This is the documented assumption.
func TestR4_AWallClockThatUndoesASuspendHidesItOnlyBriefly(t *testing.T) {
	m, e := newMachine()
	e.now()
	m.suspend(time.Minute)
	m.wall -= time.Minute
	m.run(maxAnchorAge)
	if got := e.now(); got != m.boot {
		t.Errorf("the time is still off by %v", got-m.boot)
	}
}

func TestTheKernelIsAskedTenTimesASecond(t *testing.T) {
	m, e := newMachine()
	for range 1000 {
		if got := e.now(); got != m.boot {
			t.Fatalf("the time is off by %v", got-m.boot)
		}
		m.run(time.Millisecond)
	}
	if m.systemCalls != 10 {
		t.Errorf("%d system calls in a second", m.systemCalls)
	}
}

func TestR4_TheSystemsTimeIsNeverEarly(t *testing.T) {
	system := clock.NewSystem()
	now := UpperBound(system)
	for range 1000 {
		if before, got := system.Boot(), now(); got < before {
			t.Fatalf("got %v after the kernel's %v", got, before)
		}
	}
}

// sleeper is a clock of an application, whose suspends package time does not see.
type sleeper struct {
	*clock.System
	boot time.Duration
}

func (s *sleeper) Boot() time.Duration { return s.boot }

func TestR4_AnotherClockIsAlwaysAsked(t *testing.T) {
	s := &sleeper{System: clock.NewSystem()}
	now := UpperBound(s)
	now()
	s.boot = time.Hour
	if got := now(); got != time.Hour {
		t.Errorf("got %v after an hour", got)
	}
}
