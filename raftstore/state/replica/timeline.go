package replica

import "time"

// Timeline records how far a Write or Read has come. The caller sets Start. The group sets the other
// fields before it calls Done, with or without an error. Each is the time since Start at which the
// request reached that point, or zero if it never did.
type Timeline struct {
	Start time.Time
	// Begun is when a write was proposed, or when a read joined a ReadIndex round or was found to
	// need none.
	Begun time.Duration
	// Synced is when the entry of a write was durable in this replica's log. Reads have nothing to
	// sync, so it equals Begun for them.
	Synced time.Duration
	// Confirmed is when the entry of a write was committed, or when a read knew which index to wait for.
	Confirmed time.Duration
}

// Offset converts an instant into a field of the timeline. The result is never zero.
func (t *Timeline) Offset(at time.Time) time.Duration { return max(at.Sub(t.Start), 1) }

// Stages divides the time of a request into consecutive parts.
type Stages struct{ Queue, Sync, Quorum, Apply time.Duration }

// Stages divides the total time since Start. The first stage that the request did not complete gets
// all the remaining time, so a request that failed shows where it was stuck.
func (t *Timeline) Stages(total time.Duration) Stages {
	var passed time.Duration
	until := func(end time.Duration) time.Duration {
		if end == 0 {
			end = total
		}
		length := max(min(end, total)-passed, 0)
		passed += length
		return length
	}
	return Stages{Queue: until(t.Begun), Sync: until(t.Synced), Quorum: until(t.Confirmed), Apply: until(total)}
}
