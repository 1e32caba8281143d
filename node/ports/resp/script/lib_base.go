package script

import (
	"fmt"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

var baseLibrary = library{
	"assert": func(f frame) int {
		if lua.LVAsBool(f.any(1)) {
			return f.argc()
		}
		message := "assertion failed!"
		if f.has(2) {
			message = f.string(2)
		}
		f.throw(f.withPosition(message, 1))
		return 0
	},
	"error": func(f frame) int {
		v, level := f.arg(1), f.optionalInt(2, 1)
		if message, ok := f.toString(v); ok && level > 0 {
			v = f.withPosition(message, level)
		}
		f.throw(v)
		return 0
	},
	"getmetatable": func(f frame) int {
		if t := f.any(1).Type(); t != lua.LTTable && t != lua.LTString {
			return f.ret(lua.LNil)
		}
		return f.ret(f.thread.GetMetatable(f.arg(1)))
	},
	"ipairs": func(f frame) int {
		return f.ret(f.newFunction(nextElement), f.table(1), lua.LNumber(0))
	},
	"next":  nextEntry,
	"pairs": func(f frame) int { return f.ret(f.globals.RawGetString("next"), f.table(1), lua.LNil) },
	"pcall": func(f frame) int {
		f.any(1)
		thrown, ok := protectedCall(f, f.argc())
		if ok {
			return f.argc()
		}
		// Redis gives scripts the text of an error reply, as it did before errors were tables.
		if t, ok := thrown.(*lua.LTable); ok && lua.LVCanConvToString(t.RawGetString("err")) {
			thrown = t.RawGetString("err")
		}
		return f.ret(lua.LFalse, thrown)
	},
	"rawequal": func(f frame) int { return f.ret(lua.LBool(f.any(1) == f.any(2))) },
	"rawget":   func(f frame) int { return f.ret(f.table(1).RawGet(f.any(2))) },
	"rawset": func(f frame) int {
		f.rawSet(f.table(1), f.any(2), f.any(3))
		return f.ret(f.arg(1))
	},
	"select": func(f frame) int {
		if f.arg(1) == lua.LString("#") {
			return f.retNumber(float64(f.argc() - 1))
		}
		i := f.int(1)
		if i < 0 {
			i += f.argc()
		}
		if i < 1 {
			f.badArgument(1, "index out of range")
		}
		return max(f.argc()-i, 0)
	},
	"setmetatable": func(f frame) int {
		t := f.table(1)
		if f.argc() < 2 || f.has(2) && f.arg(2).Type() != lua.LTTable {
			f.badArgument(2, "nil or table expected")
		}
		if f.thread.GetMetaField(t, "__metatable") != lua.LNil {
			f.fail("cannot change a protected metatable")
		}
		f.checkWritable(t)
		t.Metatable = f.arg(2)
		return f.ret(t)
	},
	"tonumber": func(f frame) int {
		if base := f.optionalInt(2, 10); base != 10 {
			return parseInteger(f, base)
		}
		if n, ok := f.toNumber(f.any(1)); ok {
			return f.retNumber(n)
		}
		return f.ret(lua.LNil)
	},
	"tostring": func(f frame) int {
		if handler := f.thread.GetMetaField(f.any(1), "__tostring"); handler != lua.LNil {
			return f.ret(f.call(handler, f.arg(1)))
		}
		return f.retString(f.describe(f.arg(1)))
	},
	"type": func(f frame) int { return f.retString(f.any(1).Type().String()) },
	"unpack": func(f frame) int {
		t := f.table(1)
		return f.retRange(f.optionalInt(2, 1), f.optionalInt(3, t.Len()), "too many results to unpack",
			func(i int) lua.LValue { return element(t, i) })
	},
	"xpcall": func(f frame) int {
		handler := f.any(2)
		thrown, ok := protectedCall(f, 1)
		if ok {
			return f.argc()
		}
		if _, ok := f.protect(func() { thrown = f.call(handler, thrown) }); !ok {
			thrown = lua.LString("error in error handling")
		}
		return f.ret(lua.LFalse, thrown)
	},
}

// newFunction returns an iterator that is created while a script runs.
func (f frame) newFunction(function func(frame) int) lua.LValue {
	f.alloc(2 * functionSize)
	return f.bind(f.name, function)
}

func nextElement(f frame) int {
	i := f.int(2) + 1
	if v := element(f.table(1), i); v != lua.LNil {
		return f.ret(lua.LNumber(i), v)
	}
	return 0
}

func nextEntry(f frame) int {
	if key, value := f.table(1).Next(f.arg(2)); key != lua.LNil {
		return f.ret(key, value)
	}
	return f.ret(lua.LNil)
}

// protectedCall calls the first of n arguments with the others. If the call succeeds, it replaces all
// the arguments with true and the results.
func protectedCall(f frame, n int) (thrown lua.LValue, ok bool) {
	outer := f.thread
	return f.protect(func() {
		inner := f.thread
		outer.SetTop(n)
		outer.XMoveTo(inner, n)
		inner.Call(n-1, lua.MultRet)
		f.step(1 + inner.GetTop())
		outer.Push(lua.LTrue)
		inner.XMoveTo(outer, inner.GetTop())
	})
}

func parseInteger(f frame, base int) int {
	s := f.string(1)
	if base < 2 || base > 36 {
		f.badArgument(2, "base out of range")
	}
	f.step(len(s))
	s = strings.ToLower(strings.Trim(s, whitespace))
	if base == 16 {
		s = strings.TrimPrefix(s, "0x")
	}
	if n, err := strconv.ParseUint(s, base, 64); err == nil {
		return f.retNumber(float64(n))
	}
	return f.ret(lua.LNil)
}

// describe converts any value to a string. It numbers objects instead of showing their addresses,
// which would differ between runs.
func (m *machine) describe(v lua.LValue) string {
	if s, ok := m.toString(v); ok {
		return s
	}
	if v.Type() == lua.LTNil || v.Type() == lua.LTBool {
		return v.String()
	}
	m.alloc(elementSize + 4*valueSize)
	if m.identities == nil {
		m.identities = map[lua.LValue]int{}
	}
	if m.identities[v] == 0 {
		m.identities[v] = len(m.identities) + 1
	}
	return fmt.Sprintf("%s: 0x%08x", v.Type(), m.identities[v])
}
