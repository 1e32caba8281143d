package script

import (
	"context"
	"reflect"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// Handle gives Call.Command access to the run that has called it. It is valid only during that call.
type Handle struct{ machine *machine }

// Wait calls a function that waits for some shards, which any string can identify. Meanwhile another script can
// have the run's place, and the time does not make the run heavy. If too many runs wait for those shards, Wait
// returns false instead.
func (h *Handle) Wait(shards string, blocking func()) bool {
	m, began := &h.machine.meter, time.Now()
	waited := m.ticket.park(m.ctx, shards, blocking)
	m.start = m.start.Add(time.Since(began))
	return waited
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
