package linkhealth

import (
	"cmp"
	"sync"
	"time"
)

// TickEvery is how often [Record.Tick] expects to be called, and so the shortest time between two pings.
const TickEvery = 300 * time.Millisecond

const (
	// suspectFor is how long a link is pinged after a late response.
	suspectFor = 3 * time.Second
	// breakingPause is the shortest pause of a process that can cost it a connection.
	breakingPause = 3 * time.Second
	// echoPause is the time between two echo tests.
	echoPause = 2 * time.Second
	// retransmission is what the loss of one packet adds to a round trip.
	retransmission = 200 * time.Millisecond
	// narrowFrom is how many large messages in a row must be late on a link whose pings are on time.
	narrowFrom = 3
)

// Record is the recent history of one link. It is safe for concurrent use.
type Record struct {
	own *Pauses

	mu         sync.Mutex
	run        uint64 // identifies the peer's process; 0 if it is unknown
	connected  bool
	responsive bool
	since      time.Time // when responsive last changed
	err        error     // why the link is not responsive
	total      uint64    // of failures

	waiting      time.Time // when the first message after the last response was sent, or zero
	lastResponse time.Time
	peerPause    time.Duration
	blamedSince  time.Time

	failures   failures
	roundTrips roundTrips
	lateEchoes int  // in a row
	narrow     bool // large messages stay late

	pingUntil  time.Time
	echoWanted bool
	doubted    bool // until the next echo test has ended
	nextEcho   time.Time
	running    Probes
}

// NewRecord returns the record of a link that has yet to connect. own has the pauses of this process.
func NewRecord(now time.Time, own *Pauses) *Record { return &Record{own: own, since: now} }

// Connected notes a new stream to the process that run identifies.
func (r *Record) Connected(now time.Time, run uint64, f Feedback) {
	r.mu.Lock()
	defer r.mu.Unlock()
	restarted := run == 0 || run != r.run
	if restarted { // It may also be on another machine now.
		r.failures = failures{}
		r.roundTrips = roundTrips{}
		r.lateEchoes = 0
		r.narrow = false
	}
	r.run = run
	r.connected = true
	r.waiting = time.Time{}
	paused := r.own.Longest(now)+f.Pause >= breakingPause
	r.recover(now, !restarted && !paused)
}

// Disconnected notes that a stream has ended, or could not be opened.
func (r *Record) Disconnected(now time.Time, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connected = false
	r.fail(now, why)
}

func (r *Record) fail(began time.Time, why error) {
	if r.responsive {
		r.total++
		r.since = began
	}
	r.responsive = false
	r.err = why
	r.blamedSince = time.Time{}
}

// recover ends a failure. Only now is it known whether the network or the peer's process has caused it.
func (r *Record) recover(now time.Time, byNetwork bool) {
	if byNetwork {
		r.failures.add(r.since, now)
		r.echoWanted = true
		r.pingUntil = now.Add(stableAfter) // Without traffic, the next failure would go unnoticed.
	}
	r.responsive = true
	r.since = now
	r.err = nil
}

// Sent notes that a response is due.
func (r *Record) Sent(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = cmp.Or(r.waiting, now)
}

// Received notes that responses have arrived.
func (r *Record) Received(now time.Time, f Feedback) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = time.Time{}
	r.lastResponse = now
	r.peerPause = f.Pause
	if f.Blames {
		r.blamedSince = cmp.Or(r.blamedSince, now)
	} else {
		r.blamedSince = time.Time{}
	}
	if !r.responsive {
		r.recover(now, r.late(now, now.Sub(r.since)))
	}
}

// Answered notes the round trip of an ordinary message. It may include a wait for the peer's disk, so
// a late response only causes pings.
func (r *Record) Answered(now time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.late(now, took):
		r.suspect(now)
	case !r.wantsPings(now): // Otherwise the prompt responses alone would flatter the average.
		r.roundTrips.add(now, took)
	}
}

// Overdue notes a response whose caller had given up, so that its round trip is unknown.
func (r *Record) Overdue(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspect(now)
}

// Pinged notes the end of a ping, which the peer answers from memory.
func (r *Record) Pinged(now time.Time, took time.Duration, answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running.Ping = false
	if !r.responsive { // That is a failure, and not slowness.
		return
	}
	if answered {
		r.roundTrips.add(now, took)
	}
	r.roundTrips.addPing(took, r.late(now, took))
	// A stall can cost a node its leaderships, and with them the load that would show a narrow link.
	r.echoWanted = r.echoWanted || r.late(now, took-retransmission)
}

// AskForFeedback has the link pinged for a while, because [Feedback] arrives only with responses.
func (r *Record) AskForFeedback(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspect(now)
}

// Doubt asks for an echo test whose loss counts, although this link has not failed.
func (r *Record) Doubt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.doubted = true
}

// Echoed notes the end of an echo test.
func (r *Record) Echoed(now time.Time, e Echo) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running.Echo = false
	r.nextEcho = now.Add(echoPause)
	failing := r.doubted || !r.responsive
	r.doubted = false
	if !e.Reached {
		return
	}
	r.failures.echoed(now, e.Lost, failing)
	// A link with little bandwidth has prompt pings as soon as its load has been moved away. A new
	// connection needs an additional round trip in each direction to open its congestion window.
	late := r.late(now, e.Took-2*r.roundTrips.shortest())
	if late && !e.Lost {
		r.lateEchoes++
	} else {
		r.lateEchoes = 0
	}
	r.narrow = late && (r.slow() || r.lateEchoes >= narrowFrom)
}

// Tick lets time pass, and returns the probes that the caller must start. The link has failed if
// nothing has arrived for silentAfter while a response was due.
func (r *Record) Tick(now time.Time, silentAfter time.Duration) (start Probes) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.connected {
		return Probes{}
	}
	waited := now.Sub(cmp.Or(r.waiting, now))
	if r.late(now, waited) {
		r.suspect(now)
	}
	if r.running.Ping && r.late(now, waited-silentAfter) {
		r.fail(r.waiting, ErrSilent)
	}
	if r.responsive {
		r.failures.expire(now)
	}
	if !r.running.Ping && r.wantsPings(now) {
		start.Ping, r.running.Ping = true, true
		r.waiting = cmp.Or(r.waiting, now)
	}
	if !r.running.Echo && r.wantsEcho(now) {
		start.Echo, r.running.Echo = true, true
		r.echoWanted = false
	}
	return start
}

func (r *Record) suspect(now time.Time) {
	if until := now.Add(suspectFor); until.After(r.pingUntil) {
		r.pingUntil = until
	}
}

// wantsPings is true until every doubt has been settled, because a link may carry nothing else (LH3).
func (r *Record) wantsPings(now time.Time) bool {
	return now.Before(r.pingUntil) || r.roundTrips.lateTicks != 0 || !r.blamedSince.IsZero()
}

// wantsEcho also tests a silent link, so that the verdict is there when its connection is replaced.
func (r *Record) wantsEcho(now time.Time) bool {
	unsettled := r.failures.lost > 0 || r.lateEchoes > 0 || r.slow()
	return !now.Before(r.nextEcho) && (r.echoWanted || r.doubted || !r.responsive || unsettled)
}

func (r *Record) late(now time.Time, took time.Duration) bool {
	return took > lateMargin && r.roundTrips.late(took, r.own.Longest(now)+r.peerPause)
}

func (r *Record) slow() bool { return r.roundTrips.slow || r.narrow }

// Health returns the current verdict.
func (r *Record) Health(now time.Time) Health {
	r.mu.Lock()
	defer r.mu.Unlock()
	unreliable := r.failures.verdict()
	h := Health{
		Responsive:   r.responsive,
		Up:           r.responsive && unreliable == nil,
		Err:          r.err,
		Since:        cmp.Or(r.failures.since, r.since),
		BlamedSince:  r.blamedSince,
		RoundTrip:    r.roundTrips.average,
		Shortest:     r.roundTrips.shortest(),
		LastResponse: r.lastResponse,
		Failures:     r.total,
	}
	staysDown := !r.responsive && now.Sub(r.since) >= stableAfter
	h.Slow = r.slow() && !staysDown
	if unreliable != nil && !staysDown {
		h.Err = unreliable
	}
	return h
}
