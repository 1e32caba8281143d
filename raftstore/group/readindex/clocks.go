package readindex

import "time"

// maxTransit is the largest lag of a voter's wall clock that is attributed to the time that its
// answer was in transit. It bounds how far a leader whose own clock is ahead can advance shard time.
const maxTransit = 100 * time.Millisecond

// Clocks is what a round has learned of the voters' clocks.
type Clocks struct {
	Voters int    // in all
	Floor  uint64 // the latest shard time that one of them knows of

	wall []reading // of those that answered
}

// Wall returns the wall clocks of the voters that answered, advanced to the moment mono of this
// node's monotonic clock. Readings that were used as received would leave shard time behind by the
// duration of the round, and TTLs would end early when a faster round corrected that.
func (c Clocks) Wall(mono time.Duration) []uint64 {
	wall := make([]uint64, len(c.wall))
	for i, r := range c.wall {
		wall[i] = r.at(mono)
	}
	return wall
}

// reading is the value of some node's wall clock at a moment of this node's monotonic clock.
type reading struct {
	micros uint64
	mono   time.Duration
}

func (r reading) at(mono time.Duration) uint64 {
	return r.micros + uint64(max(0, mono-r.mono)/time.Microsecond)
}

// voterReading interprets the wall clock in an answer that arrived at mono. Own is this node's wall
// clock from before the question was sent.
//
// The voter read its clock at an unknown moment in between. If this node's clock showed the same
// value during that interval, the two agree as far as the round can tell. Otherwise the voter is
// assumed to have read it on arrival, which never overstates its clock.
func voterReading(own reading, micros uint64, mono time.Duration) reading {
	now := own.at(mono)
	if own.micros <= micros && micros <= now && now-micros <= uint64(maxTransit.Microseconds()) {
		return own
	}
	return reading{micros: micros, mono: mono}
}
