package script

import (
	"maps"
	"math"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

const readOnlyMessage = "Attempt to modify a readonly table"

// unsupported lists the globals that Redis has and Ringfort does not.
var unsupported = []string{
	"collectgarbage", "coroutine", "gcinfo", "getfenv", "load", "loadstring", "setfenv",
}

// library is a set of Go functions that scripts can call. Each returns the number of its results.
type library map[string]func(frame) int

// constants are the fields of a library that are not functions.
type constants map[string]lua.LValue

// openLibraries builds everything that outlives a run.
func (m *machine) openLibraries() {
	m.null = m.thread.NewUserData()
	stringTable := m.open(stringLibrary, nil)
	m.thread.SetMetatable(lua.LString(""), m.open(nil, constants{"__index": stringTable}))
	// The virtual machine's own message for this error would copy the key, however long it is.
	notIndexable := m.open(library{"__index": func(f frame) int {
		f.fail("attempt to index a %s value", f.arg(1).Type())
		return 0
	}}, nil)
	for _, v := range []lua.LValue{lua.LNil, lua.LFalse, lua.LNumber(0), m.entry, m.null} {
		m.thread.SetMetatable(v, notIndexable)
	}

	redis := m.open(redisLibrary, redisConstants)
	m.discarding = m.discardingVariants(redis)
	m.globals = m.open(baseLibrary, constants{
		"_VERSION": lua.LString(lua.LuaVersion),
		"bit":      m.open(bitLibrary, nil),
		"cjson":    m.open(jsonLibrary, constants{"null": m.null}),
		"cmsgpack": m.open(msgpackLibrary, nil),
		"math":     m.open(mathLibrary, constants{"pi": lua.LNumber(math.Pi), "huge": lua.LNumber(math.Inf(1))}),
		"redis":    redis,
		"string":   stringTable,
		"struct":   m.open(structLibrary, nil),
		"table":    m.open(tableLibrary, nil),
	})
	m.globals.RawSetString("_G", m.globals)
	m.globals.Metatable = m.open(library{"__index": undefinedGlobal}, nil)

	// Assignments to globals are not rewritten. They all reach __newindex, because the environment
	// itself has no field that a script can name.
	m.env = m.open(operators, nil)
	refuse := func(f frame) int { f.fail(readOnlyMessage); return 0 }
	m.env.Metatable = m.open(library{"__newindex": refuse}, constants{"__index": m.globals})
}

// open returns a read-only table. The fields are sorted so that pairs is deterministic.
func (m *machine) open(functions library, values constants) *lua.LTable {
	t := m.thread.CreateTable(0, len(functions)+len(values))
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		t.RawSetString(name, m.bind(name, functions[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		t.RawSetString(name, values[name])
	}
	m.readOnly[t] = true
	return t
}

func undefinedGlobal(f frame) int {
	name := f.string(2)
	if slices.Contains(unsupported, name) {
		f.refuse(string(f.withPosition("'"+name+"' is not supported by Ringfort", 1)))
	}
	f.fail("Script attempted to access nonexistent global variable '%.200s'", name)
	return 0
}
