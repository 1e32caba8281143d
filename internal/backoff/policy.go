package backoff

import "time"

// Policy is exponential backoff: the pause doubles with each failure, from First up to Longest. If First is
// the greater, every pause is First. The caller counts the failures, so one Policy serves many loops.
type Policy struct{ First, Longest time.Duration }

// Pause returns the pause after so many failures in a row. It is 0 without a failure.
func (p Policy) Pause(failures int) time.Duration {
	if failures <= 0 {
		return 0
	}
	if doublings := failures - 1; p.First <= p.Longest>>doublings { // shifting First instead could overflow
		return p.First << doublings
	}
	return max(p.First, p.Longest)
}

// Jittered returns between half and all of Pause, so that callers who failed together do not return together.
// below draws from [0, n). It is passed in so that a caller with a seeded generator stays repeatable.
func (p Policy) Jittered(failures int, below func(n uint64) uint64) time.Duration {
	half := p.Pause(failures) / 2
	return half + time.Duration(below(uint64(half)+1))
}
