package linkhealth

import (
	"errors"
	"time"
)

// The reasons for which a link is broken although it may be connected.
var (
	ErrSilent       = errors.New("the connection is open, but the node does not respond")
	ErrUnstable     = errors.New("the connection keeps failing")
	ErrLargePackets = errors.New("small messages arrive, but large ones do not")
)

// Health is the verdict on a link at one moment.
type Health struct {
	// Responsive says that the link is connected and that no response is overdue.
	Responsive bool
	// Up says that the link is also reliable. A link that is not up is called broken.
	Up bool
	// Err is why the link is broken. It is nil while the first attempt to connect is under way.
	Err error
	// Since is when the link became broken or, if it is up, when it became responsive.
	Since time.Time
	// Slow says that many round trips take much longer than they can. A lossy link may also be broken at times.
	Slow bool
	// BlamedSince is when the peer began to report its own link to this node as broken, although at least
	// half of its links work. It is zero if the peer does not.
	BlamedSince time.Time

	// RoundTrip is the average of the recent round trips, and Shortest is the best of the last 10 to
	// 20 minutes. Both are zero until one has been measured.
	RoundTrip, Shortest time.Duration
	// LastResponse is when the peer last responded to anything.
	LastResponse time.Time
	// Failures counts how often the link has lost its connection or fallen silent.
	Failures uint64
}

// Feedback is what a peer adds to its responses.
type Feedback struct {
	// Pause is the longest time for which the peer's process has recently stood still.
	Pause time.Duration
	// Blames is the peer's side of [Health.BlamedSince].
	Blames bool
}

// Echo is the result of an echo test: a small and a large message on a new connection.
type Echo struct {
	// Reached says that the small message returned. Otherwise the test says nothing about sizes.
	Reached bool
	// Lost says that the large message did not return in time.
	Lost bool
	// Took is the round trip of the large message.
	Took time.Duration
}

// Probes are the measurements that a record asks for. It asks for another one of the same kind only
// after it has been told the result.
type Probes struct{ Ping, Echo bool }
