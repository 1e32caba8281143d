package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// frame is a call of a library function. It converts arguments by the rules of Lua 5.1, and raises
// Lua's errors for the wrong ones. Arguments are numbered from 1.
type frame struct {
	*machine
	name      string
	noResults bool // the function returns nothing to the script
}

// bind turns a Go function into a Lua value.
func (m *machine) bind(name string, function func(frame) int) *lua.LFunction {
	return &lua.LFunction{IsG: true, GFunction: func(thread *lua.LState) int {
		m.step(1 + thread.GetTop()/4)
		return function(frame{machine: m, name: name})
	}}
}

func (f frame) argc() int            { return f.thread.GetTop() }
func (f frame) arg(i int) lua.LValue { return f.thread.Get(i) }
func (f frame) has(i int) bool       { return f.arg(i) != lua.LNil }

func (f frame) badArgument(i int, problem string) {
	f.fail("bad argument #%d to '%s' (%s)", i, f.name, problem)
}

func (f frame) wrongType(i int, want string) {
	got := "no value"
	if i <= f.argc() {
		got = f.arg(i).Type().String()
	}
	f.badArgument(i, want+" expected, got "+got)
}

func (f frame) any(i int) lua.LValue {
	if i > f.argc() {
		f.badArgument(i, "value expected")
	}
	return f.arg(i)
}

func (f frame) table(i int) *lua.LTable {
	t, ok := f.arg(i).(*lua.LTable)
	if !ok {
		f.wrongType(i, "table")
	}
	return t
}

func (f frame) string(i int) string {
	s, ok := f.toString(f.arg(i))
	if !ok {
		f.wrongType(i, "string")
	}
	return s
}

func (f frame) number(i int) float64 {
	n, ok := f.toNumber(f.arg(i))
	if !ok {
		f.wrongType(i, "number")
	}
	return n
}

// int clamps its result to 32 bits, so that arithmetic on it cannot overflow.
func (f frame) int(i int) int {
	return int(min(max(toInt64(f.number(i)), math.MinInt32), math.MaxInt32))
}

func (f frame) optionalInt(i, otherwise int) int {
	if !f.has(i) {
		return otherwise
	}
	return f.int(i)
}

// ret pushes results and returns their number.
func (f frame) ret(results ...lua.LValue) int {
	for _, v := range results {
		f.thread.Push(v)
	}
	return len(results)
}

func (f frame) retNumber(n float64) int { return f.ret(lua.LNumber(n)) }
func (f frame) retString(s string) int  { return f.ret(lua.LString(s)) }

// retRange returns the results value(first) to value(last).
func (f frame) retRange(first, last int, tooMany string, value func(i int) lua.LValue) int {
	n := max(last-first+1, 0)
	if n > maxResults {
		f.fail("%s", tooMany)
	}
	f.step(n)
	for i := range n {
		f.thread.Push(value(first + i))
	}
	return n
}
