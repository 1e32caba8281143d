package supervise

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// stubborn is a command with a child that only SIGKILL stops.
type stubborn struct {
	clock              clock.Clock
	exit               chan int
	terminated, killed time.Duration
}

func (s *stubborn) start() (<-chan int, error) { return s.exit, nil }
func (*stubborn) detach() bool                 { return true }
func (*stubborn) signalCommand(syscall.Signal) {}
func (s *stubborn) gone() bool                 { return s.killed != 0 }

func (s *stubborn) signal(sig syscall.Signal) {
	if sig == syscall.SIGKILL {
		s.killed = s.clock.Boot()
		return
	}
	s.terminated = s.clock.Boot()
	s.exit <- 0
}

func TestProcessesAreKilledBeforeTheDeadline(t *testing.T) {
	const ms = time.Millisecond
	renew := func(_ *stubborn, orders chan order) { orders <- order{Deadline: 20_000 * ms} }
	abandon := func(_ *stubborn, orders chan order) { close(orders) }
	exit := func(s *stubborn, _ chan order) { s.exit <- 0 }
	for name, c := range map[string]struct {
		event                  func(*stubborn, chan order)
		at, terminated, killed time.Duration
		want                   Result
	}{
		"one renewal":                 {renew, 3000 * ms, 17_900 * ms, 19_900 * ms, Result{Expired: true}},
		"a renewal after SIGTERM":     {renew, 8000 * ms, 7900 * ms, 9900 * ms, Result{Expired: true}},
		"the holder dies":             {abandon, 1000 * ms, 1000 * ms, 3000 * ms, Result{Expired: true}},
		"the holder dies late":        {abandon, 9010 * ms, 7900 * ms, 9900 * ms, Result{Expired: true}},
		"a child is left behind":      {exit, 1000 * ms, 2000 * ms, 4000 * ms, Result{Leftovers: true}},
		"a child is left behind late": {exit, 7500 * ms, 7900 * ms, 9900 * ms, Result{Expired: true, Leftovers: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, orders := &stubborn{clock: clock.NewVirtual(), exit: make(chan int, 1)}, make(chan order)
			time.AfterFunc(c.at, func() { c.event(s, orders) })
			got := enforce(s, plan{Deadline: 10_000 * ms, Grace: 2000 * ms}, orders, s.clock)
			if got != c.want || s.terminated != c.terminated || s.killed != c.killed {
				t.Errorf("%s: %+v with SIGTERM at %v and SIGKILL at %v; want %+v, %v and %v",
					name, got, s.terminated, s.killed, c.want, c.terminated, c.killed)
			}
		})
	}
}

func TestOnlyACommandThatFinishesLeavesProcessesRunning(t *testing.T) {
	for name, event := range map[string]func(*stubborn, chan order){
		"finishes":       func(s *stubborn, _ chan order) { s.exit <- 3 },
		"is killed":      func(s *stubborn, _ chan order) { s.exit <- 137 },
		"loses the lock": func(_ *stubborn, orders chan order) { close(orders) },
		"is interrupted": func(s *stubborn, orders chan order) {
			orders <- order{Signal: syscall.SIGINT, Delivered: true}
			s.exit <- 0
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, orders := &stubborn{clock: clock.NewVirtual(), exit: make(chan int, 1)}, make(chan order)
			time.AfterFunc(time.Second, func() { event(s, orders) })
			enforce(s, plan{Deadline: time.Minute, Grace: time.Second, Policy: Policy{Graceful: true, LeaveRunning: true}}, orders, s.clock)
			if s.gone() == (name == "finishes") {
				t.Errorf("the command %s: its child was killed at %v", name, s.killed)
			}
		})
	}
}

func TestNothingStartsAtTheEndOfALease(t *testing.T) {
	var untouchable processes
	if got := enforce(untouchable, plan{Deadline: time.Second, Grace: time.Second}, nil, clock.NewVirtual()); !got.Expired {
		t.Errorf("got %+v", got)
	}
}
