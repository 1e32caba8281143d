package script

import (
	"context"
	"time"
)

// Handle gives Call.Command access to the run that has called it. Its methods are valid only during that call.
type Handle struct {
	machine *machine
	// Ran is set when the run ends. It is the time that the run has taken, without its waits.
	Ran time.Duration
}

// Wait calls a function that waits for some shards, which any string can identify. Meanwhile another script can
// have the run's place, and the time counts only toward timelimit.Total. If too many runs wait for those shards,
// Wait returns false instead.
func (h *Handle) Wait(shards string, blocking func()) (waited bool) {
	m, began := &h.machine.meter, time.Now()
	waited = m.ticket.park(m.ctx, shards, blocking)
	m.start = m.start.Add(time.Since(began))
	return waited
}

// Context ends when the run has to stop.
func (h *Handle) Context() context.Context { return h.machine.meter.ctx }

// Discards reports whether the call is a statement, so that the script cannot see any reply but an error.
func (h *Handle) Discards() bool { return h.machine.discards }
