package script

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The functions that rewritten scripts call. Their names are not identifiers, so a script can neither
// refer to them nor hide them.
const (
	opClosure = "(closure)" // (f) charges for the new function f and returns it
	opConcat  = "(concat)"  // (a, b, ...) returns a .. b .. ...
	opDiscard = "(discard)" // (f) returns the function that a statement calls in place of f
	opFill    = "(fill)"    // (t, key, value, ...) stores the pairs and returns t
	opNumber  = "(number)"  // (v) returns v, as a number if it is a numeric string
	opSet     = "(set)"     // (t, key, value) performs t[key] = value
	opSpread  = "(spread)"  // (t, i, ...) stores the values from index i on and returns t
	opTable   = "(table)"   // (n) returns a table with room for n elements
	opValues  = "(values)"  // (...) returns its arguments
)

// discardSteps is what a call of opDiscard is charged. It is refunded, because the script does not cause it.
const discardSteps = 3

var operators = library{
	opClosure: func(f frame) int {
		f.alloc(functionSize + upvalueSize*len(f.arg(1).(*lua.LFunction).Upvalues))
		return 1
	},
	opConcat: concatenate,
	opDiscard: func(f frame) int {
		f.ticks -= discardSteps * ticksPerStep
		function, _ := f.arg(1).(*lua.LFunction)
		if variant := f.discarding[function]; variant != nil {
			return f.ret(variant)
		}
		return 1
	},
	opFill: func(f frame) int {
		t := f.table(1)
		for i := 2; i < f.argc(); i += 2 {
			f.rawSet(t, f.arg(i), f.arg(i+1))
		}
		return f.ret(t)
	},
	opNumber: func(f frame) int {
		if s, ok := f.arg(1).(lua.LString); ok {
			if n, ok := f.toNumber(s); ok {
				return f.retNumber(n)
			}
			f.fail("attempt to perform arithmetic on a string value")
		}
		return 1
	},
	opSet: func(f frame) int {
		f.set(f.arg(1), f.arg(2), f.arg(3))
		return 0
	},
	opSpread: func(f frame) int {
		t, first := f.table(1), f.int(2)
		for i := range f.argc() - 2 {
			f.rawSet(t, lua.LNumber(first+i), f.arg(3+i))
		}
		return f.ret(t)
	},
	opTable:  func(f frame) int { return f.ret(f.newTable(f.int(1))) },
	opValues: frame.argc,
}

// concatenate works from right to left, and joins each series of strings and numbers in one piece.
func concatenate(f frame) int {
	right := f.arg(f.argc())
	for i := f.argc() - 1; i > 0; {
		left := f.arg(i)
		if !lua.LVCanConvToString(left) || !lua.LVCanConvToString(right) {
			right = f.concatByMetamethod(left, right)
			i--
			continue
		}
		last, _ := f.toString(right)
		parts, size := append(make([]string, 0, 8), last), len(last)
		for ; i > 0; i-- {
			s, ok := f.toString(f.arg(i))
			if !ok {
				break
			}
			parts, size = append(parts, s), size+len(s)
		}
		slices.Reverse(parts)
		f.step(len(parts))
		right = f.join(parts, size)
	}
	return f.ret(right)
}

// longString is the size from which a concatenation may be extended in place.
const longString = 1 << 10

// join returns the concatenation of parts, which has size bytes. The meter never learns that a string has
// become garbage, so copying in a loop of s = s .. x would cost memory in the square of the length. Instead,
// a string that begins with the latest long result shares its buffer.
func (m *machine) join(parts []string, size int) lua.LString {
	if size < longString {
		m.alloc(size + valueSize)
		return lua.LString(strings.Join(parts, ""))
	}
	if m.joined != nil && parts[0] == string(m.joined.value()) {
		parts, size = parts[1:], size-len(parts[0])
	} else {
		m.alloc(3 * valueSize)
		m.joined = m.newBuffer()
	}
	m.alloc(valueSize)
	m.joined.reserve(size)
	for _, part := range parts {
		m.joined.write(part)
	}
	return m.joined.value()
}

func (m *machine) concatByMetamethod(left, right lua.LValue) lua.LValue {
	for _, operand := range []lua.LValue{left, right} {
		if handler := m.thread.GetMetaField(operand, "__concat"); handler != lua.LNil {
			return m.call(handler, left, right)
		}
	}
	if lua.LVCanConvToString(left) {
		left = right
	}
	m.fail("attempt to concatenate a %s value", left.Type())
	return nil
}

// set performs an assignment to a field, with metamethods.
func (m *machine) set(object, key, value lua.LValue) {
	for range lua.MaxTableGetLoop {
		handler := m.thread.GetMetaField(object, "__newindex")
		t, isTable := object.(*lua.LTable)
		switch {
		case isTable && (handler == lua.LNil || t.RawGet(key) != lua.LNil):
			m.rawSet(t, key, value)
			return
		case handler == lua.LNil:
			m.fail("attempt to index a %s value", object.Type())
		case handler.Type() == lua.LTFunction:
			m.call(handler, object, key, value)
			return
		}
		m.step(1)
		object = handler
	}
	m.fail("loop in settable")
}
