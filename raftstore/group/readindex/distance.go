package readindex

import (
	"maps"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// overlap is how many requests are in flight during a round trip to a distant node. A reader
	// waits for half of the interval between two of them on average.
	overlap = 16
	// minInterval bounds the rate of overlapping requests, and maxInterval what they add to a read.
	minInterval = 500 * time.Microsecond
	maxInterval = 5 * time.Millisecond
	// distanceWindow is the least time for which a short round trip is remembered.
	distanceWindow = 30 * time.Second
)

// Distance estimates the network's part of the round trip to a node, as the shortest recent one. The
// mean would include the queues of busy processors, which overlapping requests only make longer.
// The zero value is a near node. It is not safe for concurrent use.
type Distance struct {
	current, previous time.Duration // the shortest round trips of two windows
	since             time.Time     // when the current window began
}

// Observe records a request that was sent at a time and has succeeded.
func (d *Distance) Observe(sent time.Time, took time.Duration) {
	switch {
	case d.since.IsZero():
		*d = Distance{current: took, previous: took, since: sent}
	case sent.Sub(d.since) >= distanceWindow:
		*d = Distance{current: took, previous: d.current, since: sent}
	default:
		d.current = min(d.current, took)
	}
}

func (d *Distance) roundTrip() time.Duration { return min(d.current, d.previous) }

// Interval returns how long an unanswered request holds back the next one. It returns false for a
// near node, where it is better to wait for the answer and collect a larger batch.
func (d *Distance) Interval() (interval time.Duration, distant bool) {
	return min(max(d.roundTrip()/overlap, minInterval), maxInterval), d.roundTrip() > minInterval
}

// distances holds the distance of every node that has answered.
type distances map[shardmap.NodeID]Distance

func (ds distances) observe(node shardmap.NodeID, sent time.Time, took time.Duration) {
	d := ds[node]
	d.Observe(sent, took)
	ds[node] = d
}

func (ds distances) forget(gone func(shardmap.NodeID) bool) {
	maps.DeleteFunc(ds, func(node shardmap.NodeID, _ Distance) bool { return gone(node) })
}

// farther returns the greater of d and the distance of a node.
func (ds distances) farther(d Distance, node shardmap.NodeID) Distance {
	if other := ds[node]; other.roundTrip() > d.roundTrip() {
		return other
	}
	return d
}
