package script

import (
	"context"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// Work is counted in ticks. A tick is about the time that a tight loop spends on one byte.
const (
	ticksPerStep  = 16
	ticksPerCheck = 256 * ticksPerStep
)

// What the meter charges for an object, in bytes. The figures are upper estimates that include the
// garbage left by growing slices and maps; TestRunawayScripts compares them with the allocator's.
const (
	valueSize    = 16
	tableSize    = 192
	elementSize  = 112 // an element of a table's array
	fieldSize    = 704 // any other entry of a table, which may be the first in two maps
	functionSize = 96
	upvalueSize  = 320 // a number in an upvalue keeps a block of 32 numbers alive
	replySize    = 64
	threadSize   = (maxStackSlots + 5*maxCallDepth) * valueSize
)

// meter counts the work and the memory of one run, and stops the run by panicking when it exceeds a
// limit. Memory is charged before it is allocated, unless the amount is small.
type meter struct {
	ctx       context.Context
	ticket    *ticket
	start     time.Time     // moved forward by every wait
	turnBegan time.Duration // since start
	ticks     int
	nextCheck int
	memory    int
	excess    int // see maxResultExcess
	stopped   error
}

// unwind returns a panic value for which gopher-lua does not build a stack trace.
func unwind(v lua.LValue) *lua.ApiError {
	return &lua.ApiError{Type: lua.ApiErrorRun, Object: v, StackTrace: "none"}
}

// stop ends the run. It does not return.
func (m *meter) stop(err error) {
	m.stopped = err
	panic(unwind(lua.LNil))
}

func (m *meter) exceed(limit Reason) { m.stop(&StoppedError{Reason: limit}) }

// step charges for the equivalent of n instructions.
func (m *meter) step(n int) { m.work(n * ticksPerStep) }

// work charges n ticks. It looks at the context every time, because some instructions take much
// longer than others: comparing two long strings, for example.
func (m *meter) work(n int) {
	if m.ctx.Err() != nil {
		m.stop(contextError(m.ctx))
	}
	if m.ticks += n; m.ticks < m.nextCheck {
		return
	}
	m.nextCheck = m.ticks + ticksPerCheck
	if m.ticks > maxSteps*ticksPerStep {
		m.exceed(StepLimit)
	}
	switch ran := time.Since(m.start); {
	case !m.ticket.heavy() && (m.ticks > lightSteps*ticksPerStep || ran > lightDuration):
		m.awaitTurn(m.ticket.promote)
	case m.ticket.heavy() && ran-m.turnBegan > timeSlice:
		m.awaitTurn(m.ticket.yield)
	}
}

// alloc charges for n bytes.
func (m *meter) alloc(n int) {
	if n > maxMemory+m.excess-m.memory {
		m.exceed(MemoryLimit)
	}
	if m.memory += n; m.memory > lightMemory && !m.ticket.heavy() {
		m.awaitTurn(m.ticket.promote)
	}
	if m.memory > m.ticket.charged {
		if err := m.ticket.cover(m.memory); err != nil {
			m.stop(err)
		}
	}
}

func (m *meter) awaitTurn(wait func(context.Context) error) {
	m.turnBegan = time.Since(m.start)
	err := wait(m.ctx)
	m.start = time.Now().Add(-m.turnBegan)
	if err != nil {
		m.stop(err)
	}
}

// stepHook is the context of the virtual machine. The machine calls Done before every instruction,
// which is the only hook that it offers.
type stepHook struct {
	context.Context
	meter *meter
}

func (h *stepHook) Done() <-chan struct{} {
	h.meter.step(1)
	return nil
}

// buffer builds a string and charges for its memory.
type buffer struct {
	meter *meter
	text  strings.Builder
}

func (m *meter) newBuffer() *buffer { return &buffer{meter: m} }

// reserve makes room for n more bytes.
func (b *buffer) reserve(n int) {
	if b.text.Len()+n > b.text.Cap() {
		b.meter.alloc(2*b.text.Cap() + n + valueSize)
		b.text.Grow(n)
	}
}

func (b *buffer) write(s string) {
	b.reserve(len(s))
	b.text.WriteString(s)
}

func (b *buffer) writeByte(c byte) {
	b.reserve(1)
	b.text.WriteByte(c)
}

func (b *buffer) value() lua.LString { return lua.LString(b.text.String()) }
