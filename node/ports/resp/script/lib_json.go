package script

import (
	"fmt"
	"math"

	lua "github.com/yuin/gopher-lua"
)

// The defaults of cjson, which scripts cannot change here.
const (
	maxJSONDepth = 1000
	// An array is too sparse if it is longer than sparseSafe and more than sparseRatio times as long
	// as the number of its elements.
	sparseSafe  = 10
	sparseRatio = 2
)

var jsonLibrary = library{
	"encode": func(f frame) int {
		if f.argc() != 1 {
			f.badArgument(1, "expected 1 argument")
		}
		e := jsonEncoder{f.machine, f.newBuffer()}
		e.value(f.arg(1), 0)
		return f.ret(e.out.value())
	},
	"decode": func(f frame) int {
		if f.argc() != 1 {
			f.badArgument(1, "expected 1 argument")
		}
		return f.ret(f.decodeJSON(f.string(1)))
	},
}

var jsonEscapes = func() escapes {
	table := escapes{
		'"': `\"`, '\\': `\\`, '/': `\/`, '\b': `\b`, '\f': `\f`, '\n': `\n`, '\r': `\r`, '\t': `\t`, 0x7f: `\u007f`,
	}
	for c := range ' ' {
		if table[c] == "" {
			table[c] = fmt.Sprintf(`\u%04x`, c)
		}
	}
	return table
}()

type jsonEncoder struct {
	*machine
	out *buffer
}

func (e jsonEncoder) value(v lua.LValue, depth int) {
	e.step(2)
	switch v := v.(type) {
	case lua.LString:
		writeQuoted(e.out, string(v), &jsonEscapes)
	case lua.LNumber:
		e.number(v)
	case lua.LBool:
		e.out.write(v.String())
	case *lua.LNilType, *lua.LUserData:
		e.out.write("null")
	case *lua.LTable:
		if depth == maxJSONDepth {
			e.fail("Cannot serialise, excessive nesting (%d)", depth+1)
		}
		if length := e.arrayLength(v); length > 0 {
			e.array(v, length, depth+1)
		} else {
			e.object(v, depth+1)
		}
	default:
		e.fail("Cannot serialise %s: type not supported", v.Type())
	}
}

func (e jsonEncoder) number(n lua.LNumber) {
	if math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) {
		e.fail("Cannot serialise number: must not be NaN or Inf")
	}
	s, _ := e.toString(n)
	e.out.write(s)
}

// arrayLength returns the largest key of a table whose keys are all positive integers, or else zero.
func (e jsonEncoder) arrayLength(t *lua.LTable) int {
	var length, count float64
	for key := range entries(t) {
		e.step(1)
		n, ok := key.(lua.LNumber)
		if !ok || n < 1 || math.Floor(float64(n)) != float64(n) {
			return 0
		}
		length, count = max(length, float64(n)), count+1
	}
	if length > sparseSafe && length > sparseRatio*count {
		e.fail("Cannot serialise table: excessively sparse array")
	}
	return int(length)
}

func (e jsonEncoder) array(t *lua.LTable, length, depth int) {
	e.out.writeByte('[')
	for i := range length {
		if i > 0 {
			e.out.writeByte(',')
		}
		e.value(element(t, i+1), depth)
	}
	e.out.writeByte(']')
}

func (e jsonEncoder) object(t *lua.LTable, depth int) {
	e.out.writeByte('{')
	separator := ""
	for key, value := range entries(t) {
		name, ok := e.toString(key)
		if !ok {
			e.fail("Cannot serialise %s: table key must be a number or string", key.Type())
		}
		e.out.write(separator)
		separator = ","
		writeQuoted(e.out, name, &jsonEscapes)
		e.out.writeByte(':')
		e.value(value, depth)
	}
	e.out.writeByte('}')
}
