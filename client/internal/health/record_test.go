package health

import (
	"testing"
	"time"
)

const ms = time.Millisecond

// node checks a record exactly when it asks for that.
type node struct {
	*Record
	now, due time.Duration
	load     Load
	answers  bool
	idlePing time.Duration
	pings    int
	proven   bool
}

func connect(saidHello bool) *node {
	n := &node{Record: NewRecord(new(ResponseTimes))}
	n.Dialing(0, 0)
	if n.Heard(0); saidHello {
		n.Report(0, false, 0)
	}
	n.pass(time.Second)
	return n
}

func (n *node) pass(d time.Duration) Grade {
	for end := n.now + d; n.now < end; n.now += ms {
		select {
		case <-n.Wake():
		default:
			if n.due == 0 || n.now < n.due {
				continue
			}
		}
		v := n.Check(n.now, n.load)
		if n.due = 0; v.Next > 0 {
			n.due = n.now + v.Next
		}
		n.proven = n.proven || v.Proven && v.Reached != Good
		if v.Ping {
			n.pings++
		}
		if v.Ping && n.answers {
			n.pong()
		}
	}
	return n.Grade(n.now)
}

func (n *node) pong() {
	n.Heard(n.now)
	n.Report(n.now, false, n.idlePing)
}

func want(t *testing.T, when string, got, want Grade) {
	t.Helper()
	if got != want {
		t.Errorf("%s: grade %d, want %d", when, got, want)
	}
}

func TestHN3_AnAbandonedCallFindsASilentNode(t *testing.T) {
	n := connect(true)
	n.Expect(n.now)
	want(t, "after 290 ms", n.pass(290*ms), Good)
	want(t, "after 310 ms", n.pass(20*ms), Suspect)
	want(t, "after 560 ms", n.pass(250*ms), Silent)
	n.Heard(n.now)
	want(t, "while it only sends", n.pass(ms), Degraded)
	n.pong()
	want(t, "after its answer", n.pass(time.Minute), Good)
	if n.pings != 1 {
		t.Errorf("%d pings", n.pings)
	}
}

func TestHN3_ASlowRequestIsNotSilence(t *testing.T) {
	busy, connecting, slowLine := connect(true), connect(false), connect(true)
	busy.answers, slowLine.load.Bytes = true, 4<<20
	for _, n := range []*node{busy, connecting, slowLine} {
		n.load.Calls = 1
		n.Expect(n.now)
	}
	want(t, "a node that answers pings", busy.pass(time.Minute), Good)
	want(t, "a node before its hello", connecting.pass(time.Minute), Suspect)
	want(t, "behind 4 MiB", slowLine.pass(3*time.Second), Suspect)
	if busy.proven || connecting.proven || connecting.pings > 0 {
		t.Errorf("requests were told to leave: %t, %t; %d useless pings", busy.proven, connecting.proven, connecting.pings)
	}
}

func TestAPauseOfTheClientIsNotSilence(t *testing.T) {
	n := connect(true)
	n.Expect(n.now)
	n.pass(150 * ms)
	n.now += time.Second
	want(t, "just after the pause", n.pass(10*ms), Good)
	want(t, "later", n.pass(100*ms), Silent)
}

func TestAConsideredNodeGetsFewPings(t *testing.T) {
	for _, tc := range []struct {
		saidHello bool
		idlePing  time.Duration
		pings     int
	}{{true, 0, 150}, {true, 10 * time.Second, 6}, {false, 0, 0}} {
		n := connect(tc.saidHello)
		n.answers, n.idlePing = true, tc.idlePing
		for range 6000 {
			n.Considered(n.now)
			n.pass(10 * ms)
		}
		want(t, "after the last read", n.pass(time.Minute), Good)
		if n.pings != tc.pings {
			t.Errorf("%+v: got %d pings", tc, n.pings)
		}
	}
}

func TestIdleWatchesPingAsOftenAsTheNodeAllows(t *testing.T) {
	for interval, pings := range map[time.Duration]int{0: 150, 10 * time.Second: 6} {
		n := connect(true)
		n.answers, n.idlePing = true, interval
		stop := n.Observe(func() {})
		n.pass(time.Minute)
		stop()
		if n.pass(time.Minute); n.pings != pings {
			t.Errorf("interval %v: %d pings, want %d", interval, n.pings, pings)
		}
	}
}

func TestADistantNodeGetsLongerToConnect(t *testing.T) {
	for usual, grade := range map[time.Duration]Grade{ms: Silent, 100 * ms: Good} {
		n := &node{Record: NewRecord(new(ResponseTimes))}
		n.Dialing(0, usual)
		want(t, "after 200 ms", n.pass(200*ms), grade)
		n.Heard(n.now)
		want(t, "once it is connected", n.pass(ms), Good)
	}
}

// serve answers some requests, one after the other.
func (n *node) serve(requests int, each time.Duration) {
	n.answers, n.load.Calls = true, 1
	for range requests {
		n.Expect(n.now)
		n.pass(each)
		n.Heard(n.now)
		n.Responded(n.now, each)
	}
	n.answers, n.load.Calls = false, 0
}

func TestHN3_ABusyNodeGetsFewPings(t *testing.T) {
	n := connect(true)
	if n.serve(100, 350*ms); n.pings > 10 {
		t.Errorf("100 requests caused %d pings", n.pings)
	}
	n.Expect(n.now)
	want(t, "960 ms after it hangs", n.pass(960*ms), Silent)
}

func TestHN3_PastSlownessDoesNotDelayAPing(t *testing.T) {
	for name, before := range map[string]func(*node){
		"one slow response":    func(n *node) { n.serve(5, ms); n.serve(1, 5*time.Second) },
		"fast responses again": func(n *node) { n.serve(20, time.Second); n.serve(4000, ms) },
		"an election": func(n *node) {
			n.serve(5, ms)
			n.pass(600 * ms)
			for range 64 {
				n.Responded(n.now, 600*ms)
			}
		},
		"a rest": func(n *node) { n.serve(20, time.Second); n.pass(usualFor + ms) },
	} {
		n := connect(true)
		before(n)
		n.Expect(n.now)
		want(t, "560 ms after "+name, n.pass(560*ms), Silent)
	}
}

func TestHN3_LastingTroubleElsewhereCausesFewPings(t *testing.T) {
	n := connect(true)
	n.answers = true
	for range 600 {
		n.Verify(n.now)
		n.pass(100 * ms)
	}
	if n.pings != 6 {
		t.Errorf("%d pings in a minute, want 6", n.pings)
	}
	n.Deposed(n.now)
	if n.pass(time.Minute); n.pings != 7 {
		t.Error("a deposed leader got no ping")
	}
	n.Verify(n.now)
	n.pass(minVerifyPause)
	n.answers = false
	n.Verify(n.now)
	want(t, "after a calm minute", n.pass(560*ms), Silent)
}

func TestHN3_AnUnusedNodeOfABusyClusterGetsNoPing(t *testing.T) {
	used, unused := connect(true), connect(true)
	unused.ofCluster = used.ofCluster
	used.serve(10, 350*ms)
	unused.pass(used.now - unused.now)
	if unused.serve(1, 350*ms); unused.pings > 0 {
		t.Errorf("%d pings", unused.pings)
	}
}
