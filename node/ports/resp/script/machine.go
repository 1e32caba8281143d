package script

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// machine is an interpreter with its libraries. It executes one run at a time.
type machine struct {
	run

	// threads[i] runs the code inside i nested pcalls. When gopher-lua raises an error it closes all
	// the upvalues of the thread, which is correct only if the error unwinds the whole thread.
	threads  []*lua.LState
	thread   *lua.LState // the one that is running
	entry    *lua.LFunction
	env      *lua.LTable // what compiled code sees as its globals
	globals  *lua.LTable // what scripts see as _G
	null     *lua.LUserData
	readOnly map[*lua.LTable]bool

	discarding map[*lua.LFunction]*lua.LFunction // see discardingVariants
}

// run is the part of a machine that is reset for every run.
type run struct {
	meter
	command    func(args [][]byte) protocol.Value
	discards   bool   // the script cannot see the reply of the current command
	body       func() // what the entry function is to call
	depth      int    // the number of threads in use
	deepest    int    // the number of threads charged for
	thrown     lua.LValue
	errorLine  int
	random     rand48
	joined     *buffer            // holds the latest long result of ..
	identities map[lua.LValue]int // stand for addresses in the result of tostring
}

func newMachine() *machine {
	m := &machine{readOnly: map[*lua.LTable]bool{}}
	m.addThread()
	m.thread = m.threads[0]
	m.entry = m.thread.NewFunction(func(thread *lua.LState) int {
		thread.Panic = m.onError // PCall has just replaced it
		m.body()
		return 0
	})
	m.openLibraries()
	return m
}

func (m *machine) addThread() {
	thread := lua.NewState(lua.Options{
		SkipOpenLibs:     true,
		CallStackSize:    maxCallDepth,
		RegistrySize:     256,
		RegistryGrowStep: maxStackSlots / 4,
		RegistryMaxSize:  maxStackSlots,
	})
	if len(m.threads) > 0 {
		thread.G = m.threads[0].G
	}
	thread.SetContext(&stepHook{context.Background(), &m.meter})
	m.threads = append(m.threads, thread)
}

func (m *machine) execute(ctx context.Context, t *ticket, s *Script, c Call) (reply protocol.Value, err error) {
	m.run = run{meter: meter{ctx: ctx, ticket: t, start: time.Now(), nextCheck: ticksPerCheck}, command: c.Command}
	m.random = newRand48(c.Seed)
	defer func() {
		if p := recover(); p != nil {
			if err = m.stopped; err == nil {
				err = panicError(p)
			}
		}
		if c.Handle != nil {
			c.Handle.Ran = time.Since(m.start)
		}
		m.run = run{}
		m.globals.RawSetString("KEYS", lua.LNil)
		m.globals.RawSetString("ARGV", lua.LNil)
	}()

	m.globals.RawSetString("KEYS", m.stringList(c.Keys))
	m.globals.RawSetString("ARGV", m.stringList(c.Args))
	var result lua.LValue
	if thrown, ok := m.protect(func() { result = m.call(&lua.LFunction{Env: m.env, Proto: s.proto}) }); !ok {
		return m.errorReply(thrown, s), nil
	}
	return m.toReply(result, 0), nil
}

func panicError(p any) error {
	return &StoppedError{Reason: Panicked, Cause: errors.New(string(replyLine(fmt.Sprint(p), maxErrorBytes)))}
}

// call calls a Lua value and returns its first result.
func (m *machine) call(function lua.LValue, args ...lua.LValue) lua.LValue {
	thread := m.thread
	thread.Push(function)
	for _, arg := range args {
		thread.Push(arg)
	}
	thread.Call(len(args), 1)
	result := thread.Get(-1)
	thread.Pop(1)
	return result
}

// protect calls body on the next thread and catches Lua errors. It does not catch the end of the run.
func (m *machine) protect(body func()) (thrown lua.LValue, ok bool) {
	if m.depth > maxPcallDepth {
		m.exceed(StackLimit)
	}
	if m.depth == m.deepest {
		m.alloc(threadSize)
		m.deepest++
	}
	if m.depth == len(m.threads) {
		m.addThread()
	}
	outer := m.thread
	m.thread, m.body = m.threads[m.depth], body
	m.depth++
	m.thread.Push(m.entry)
	err := m.thread.PCall(0, 0, nil)
	m.depth--
	m.thread = outer

	if err == nil {
		return nil, true
	}
	failure := err.(*lua.ApiError)
	if failure.Type == lua.ApiErrorPanic {
		m.stop(panicError(failure.Object))
	}
	if m.stopped != nil {
		m.stop(m.stopped)
	}
	return failure.Object, false
}

// throw raises a Lua error with any value. It does not return.
func (m *machine) throw(v lua.LValue) {
	m.thrown = v
	m.thread.Error(lua.LNil, 0)
}

// fail raises a Lua error that starts with the position of the calling code. It does not return.
func (m *machine) fail(format string, args ...any) {
	m.throw(m.withPosition(fmt.Sprintf(format, args...), 1))
}

// withPosition prefixes a message with the position of the function at a level of the call stack.
func (m *machine) withPosition(message string, level int) lua.LString {
	m.alloc(len(message) + 4*valueSize)
	if line := m.lineAt(level); line > 0 {
		message = fmt.Sprintf("%s:%d: ", chunkName, line) + message
	}
	return lua.LString(message)
}

// lineAt returns the current line at a level of the call stack, or less than 1 if no Lua code is there.
func (m *machine) lineAt(level int) int {
	info, ok := m.thread.GetStack(level)
	if !ok {
		return 0
	}
	if _, err := m.thread.GetInfo("l", info, nil); err != nil {
		return 0
	}
	return info.CurrentLine
}

// onError is called for every Lua error, before the stack is unwound. On top of the stack is either
// a message of the virtual machine, or the nil that throw has left there.
func (m *machine) onError(thread *lua.LState) {
	const errorSteps = 200
	m.step(errorSteps)
	if message, ok := thread.Get(-1).(lua.LString); ok {
		// Redis allows deeper stacks, so a script that overflows ours must not be left half done.
		if strings.HasSuffix(string(message), " overflow") {
			m.exceed(StackLimit)
		}
		m.alloc(len(message) + valueSize)
		m.thrown = message
	}
	if m.errorLine = m.lineAt(0); m.errorLine < 1 {
		m.errorLine = m.lineAt(1)
	}
	panic(unwind(m.thrown))
}
