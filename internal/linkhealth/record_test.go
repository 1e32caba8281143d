package linkhealth

import (
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"
)

const silentAfter = 1500 * time.Millisecond

// rig plays the transport, on a link that carries one heartbeat per tick.
type rig struct {
	*Record
	now      time.Time
	feedback Feedback
	echo     Echo
	probes   int
	impaired bool // the link was broken or slow after some response
}

func newRig() *rig {
	r := &rig{now: time.Unix(1e9, 0), echo: Echo{Reached: true}}
	r.Record = NewRecord(r.now, new(Pauses))
	r.Connected(r.now, 1, Feedback{})
	return r
}

func (r *rig) health() Health { return r.Health(r.now) }

// exchange sends a heartbeat, and any probes that the record wants until the response arrives.
func (r *rig) exchange(took time.Duration) {
	r.Sent(r.now)
	arrives := r.now.Add(took)
	var pinged time.Time
	for ; !r.now.After(arrives); r.now = r.now.Add(TickEvery) {
		start := r.Tick(r.now, silentAfter)
		if start.Ping {
			r.probes++
			pinged = r.now
		}
		if start.Echo {
			r.probes++
			r.Echoed(r.now, r.echo)
		}
	}
	r.Received(arrives, r.feedback)
	r.Answered(arrives, took)
	if !pinged.IsZero() {
		r.Pinged(arrives, arrives.Sub(pinged), true)
	}
	r.impaired = r.impaired || !r.health().Up || r.health().Slow
}

func (r *rig) pass(length, roundTrip time.Duration) {
	for end := r.now.Add(length); r.now.Before(end); {
		r.exchange(roundTrip)
	}
}

func (r *rig) reconnect(run uint64) {
	r.Disconnected(r.now, io.EOF)
	r.Connected(r.now, run, r.feedback)
}

func TestLH1_ALinkThatKeepsFailingStaysBroken(t *testing.T) {
	for name, fail := range map[string]func(*rig){
		"reconnections": func(r *rig) { r.reconnect(1) },
		"stalls":        func(r *rig) { r.exchange(2 * time.Second) },
	} {
		r := newRig()
		for failures := 1; failures <= 5; failures++ {
			fail(r)
			r.pass(10*time.Second, time.Millisecond)
			h := r.health()
			if errors.Is(h.Err, ErrUnstable) != (failures >= 3) || h.Up != (failures < 3) || h.Failures != uint64(failures) {
				t.Errorf("after %d %s: %+v", failures, name, h)
			}
		}
		r.pass(11*time.Second, time.Millisecond)
		if h := r.health(); !h.Up {
			t.Errorf("long after the %s: %+v", name, h)
		}
	}
}

func TestLH1_LostLargePacketsCountUntilOnePasses(t *testing.T) {
	r := newRig()
	r.echo.Lost = true
	r.reconnect(1)
	r.pass(time.Hour, time.Millisecond)
	if h := r.health(); h.Up || !h.Responsive || !errors.Is(h.Err, ErrLargePackets) {
		t.Errorf("with only small messages: %+v", h)
	}
	r.echo.Lost = false
	r.pass(3*time.Second, time.Millisecond)
	if h := r.health(); !h.Up {
		t.Errorf("after the repair: %+v", h)
	}
}

func TestLH1_AConnectionThatHangsAtALargePacketIsNotReplacedByAGoodOne(t *testing.T) {
	r := newRig()
	r.echo.Lost = true
	r.exchange(10 * time.Second)
	if h := r.health(); h.Up {
		t.Errorf("%+v", h)
	}
}

func TestANarrowLinkStaysSlowWithoutItsLoadButIsNotBroken(t *testing.T) {
	r := newRig()
	r.echo = Echo{Reached: true, Lost: true, Took: 3 * time.Second}
	r.pass(time.Second, time.Millisecond)
	r.pass(5*time.Second, 200*time.Millisecond)
	r.pass(time.Minute, time.Millisecond)
	if h := r.health(); !h.Up || !h.Slow {
		t.Errorf("without load: %+v", h)
	}
	r.echo = Echo{Reached: true}
	r.pass(3*time.Second, time.Millisecond)
	if h := r.health(); h.Slow {
		t.Errorf("with more bandwidth: %+v", h)
	}
}

func TestOneStallRevealsANarrowLinkOnlyIfLargeMessagesStayLate(t *testing.T) {
	for _, lateFor := range []time.Duration{2 * time.Second, time.Minute} {
		r := newRig()
		r.pass(time.Second, time.Millisecond)
		r.echo.Took = 130 * time.Millisecond
		r.exchange(700 * time.Millisecond)
		r.pass(lateFor, time.Millisecond)
		r.echo.Took = time.Millisecond
		r.pass(3*time.Second, time.Millisecond)
		if r.impaired != (lateFor == time.Minute) || r.health().Slow {
			t.Errorf("with late large messages for %v, impaired is %v, and afterward: %+v", lateFor, r.impaired, r.health())
		}
	}
}

func TestLH2_HarmlessEventsLeaveNoTrace(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, step := range map[string]func(*rig){
		"distance": func(r *rig) { r.exchange(250 * time.Millisecond) },
		"restarts": func(r *rig) {
			r.reconnect(r.run + 1)
			r.exchange(time.Millisecond)
		},
		"pauses of the peer": func(r *rig) {
			r.feedback.Pause = time.Duration(random.IntN(3000)) * time.Millisecond
			r.exchange(r.feedback.Pause)
			r.feedback.Pause = 0
			r.exchange(time.Millisecond)
		},
		"pauses that outlast the connection": func(r *rig) {
			r.feedback.Pause = 16 * time.Second
			r.reconnect(1)
			r.exchange(time.Millisecond)
		},
		"1 % loss in each direction": func(r *rig) {
			if random.IntN(50) == 0 {
				r.exchange(210 * time.Millisecond)
			}
			r.exchange(time.Millisecond)
		},
		"an outage every minute": func(r *rig) {
			r.pass(time.Minute, time.Millisecond)
			r.exchange(10 * time.Second)
		},
	} {
		r := newRig()
		for end := r.now.Add(3 * time.Hour); r.now.Before(end); {
			step(r)
		}
		if r.impaired {
			t.Errorf("%s: the link has counted as broken or slow", name)
		}
	}
}

func TestLH2_AnOwnPauseIsNoSilence(t *testing.T) {
	r := newRig()
	r.own.Tick(r.now, TickEvery)
	r.Overdue(r.now)
	r.Tick(r.now, silentAfter)
	r.now = r.now.Add(5 * time.Second)
	r.own.Tick(r.now, TickEvery)
	r.Tick(r.now, silentAfter)
	if h := r.health(); !h.Up {
		t.Errorf("%+v", h)
	}
}

func TestLH3_AHealthyLinkIsNotProbed(t *testing.T) {
	r := newRig()
	r.reconnect(1)
	r.pass(time.Minute, 80*time.Millisecond)
	if r.probes == 0 {
		t.Fatal("a link that has failed is not probed")
	}
	r.probes = 0
	r.pass(time.Hour, 80*time.Millisecond)
	if h := r.health(); r.probes > 0 || h.RoundTrip != 80*time.Millisecond {
		t.Errorf("%d probes, and %+v", r.probes, h)
	}
}

// BenchmarkExchange measures what the record adds to each round trip on a control stream.
func BenchmarkExchange(b *testing.B) {
	r := newRig()
	for b.Loop() {
		r.Sent(r.now)
		r.Received(r.now, Feedback{})
		r.Answered(r.now, time.Millisecond)
	}
}
