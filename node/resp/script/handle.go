package script

import (
	"context"
	"reflect"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// Handle gives Call.Command access to the run that has called it. It is valid only during that call.
type Handle struct{ machine *machine }

// Wait calls a function that blocks. Meanwhile another script can have the run's place, and the time does
// not make the run heavy.
func (h *Handle) Wait(blocking func()) {
	m, began := &h.machine.meter, time.Now()
	m.ticket.park(m.ctx, blocking)
	m.start = m.start.Add(time.Since(began))
}

// Context ends when the run has to stop.
func (h *Handle) Context() context.Context { return h.machine.meter.ctx }

// wantedResults locates the number of results that the current call keeps, which gopher-lua does not export.
var wantedResults = func() []int {
	frame, _ := reflect.TypeFor[lua.LState]().FieldByName("currentFrame")
	results, _ := frame.Type.Elem().FieldByName("NRet")
	return []int{frame.Index[0], results.Index[0]}
}()

// Discards reports whether the call is a statement, so that the script cannot see any reply but an error.
func (h *Handle) Discards() bool {
	return reflect.ValueOf(h.machine.thread).Elem().FieldByIndex(wantedResults).Int() == 0
}
