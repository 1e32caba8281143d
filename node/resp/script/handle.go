package script

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/node/resp/timelimit"
)

// Handle gives Call.Command access to the run that has called it. It is valid only during that call.
type Handle struct{ machine *machine }

// Wait calls a function that waits for some shards, which any string can identify. Meanwhile another script can
// have the run's place, and the time counts only toward timelimit.Total. If too many runs wait for those shards,
// Wait returns false instead.
func (h *Handle) Wait(shards string, blocking func()) (waited bool) {
	m, began := &h.machine.meter, time.Now()
	timelimit.Wait(m.ctx, func() { waited = m.ticket.park(m.ctx, shards, blocking) })
	m.start = m.start.Add(time.Since(began))
	return waited
}

// Context ends when the run has to stop.
func (h *Handle) Context() context.Context { return h.machine.meter.ctx }

// Discards reports whether the call is a statement, so that the script cannot see any reply but an error.
func (h *Handle) Discards() bool { return h.machine.discards }
