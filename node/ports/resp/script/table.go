package script

import (
	"iter"
	"math"

	lua "github.com/yuin/gopher-lua"
)

// maxElements bounds the array of a table. gopher-lua stores every smaller positive integer key in
// the array and fills the gaps, so that with its default bound t[50000000] = 1 would take gigabytes.
const maxElements = 1 << 18

func init() { lua.MaxArrayIndex = maxElements }

// storeSteps is the cost of storing one entry.
const storeSteps = 4

// newTable returns a table with room for n elements.
func (m *machine) newTable(n int) *lua.LTable {
	m.alloc(tableSize + n*valueSize)
	// With a capacity of zero, the first store would make room for 32 entries.
	return m.thread.CreateTable(max(n, 1), 1)
}

func (m *machine) checkWritable(t *lua.LTable) {
	if m.readOnly[t] {
		m.fail(readOnlyMessage)
	}
}

// rawSet stores a value without metamethods. Every entry that a script adds to a table comes here.
func (m *machine) rawSet(t *lua.LTable, key, value lua.LValue) {
	m.checkWritable(t)
	m.step(storeSteps)
	if n, ok := key.(lua.LNumber); ok && math.IsNaN(float64(n)) {
		m.fail("table index is NaN")
	} else if key == lua.LNil {
		m.fail("table index is nil")
	} else if s, ok := key.(lua.LString); ok {
		m.work(len(s) / 4) // hashing, now and whenever the table grows
	}
	if t.RawGet(key) == lua.LNil {
		if value == lua.LNil {
			return
		}
		m.alloc(growth(t, key))
		key = detach(key)
	}
	t.RawSet(key, detach(value))
}

// growth returns the memory that a new key adds to a table.
func growth(t *lua.LTable, key lua.LValue) int {
	if n, ok := key.(lua.LNumber); ok && 1 <= n && n <= maxElements && n == lua.LNumber(int(n)) {
		i := int(n)
		follows := i == 1 || t.RawGetInt(i-1) != lua.LNil
		switch {
		case i < maxElements && follows:
			return elementSize
		case i < maxElements:
			return elementSize * max(i-t.Len(), 1)
		case follows:
			return math.MaxInt // the length operator would miss this element
		}
	}
	return fieldSize
}

// detach copies a number out of the block of 32 in which the virtual machine has allocated it, so
// that it does not keep the whole block alive.
func detach(v lua.LValue) lua.LValue {
	if n, ok := v.(lua.LNumber); ok {
		return lua.LNumber(math.Float64frombits(math.Float64bits(float64(n))))
	}
	return v
}

// element returns t[i] without metamethods. Unlike RawGetInt, it also looks outside the array.
func element(t *lua.LTable, i int) lua.LValue {
	if 1 <= i && i < maxElements {
		return t.RawGetInt(i)
	}
	return t.RawGet(lua.LNumber(i))
}

// entries iterates over a table in the order of pairs.
func entries(t *lua.LTable) iter.Seq2[lua.LValue, lua.LValue] {
	return func(yield func(key, value lua.LValue) bool) {
		for k, v := t.Next(lua.LNil); k != lua.LNil && yield(k, v); {
			k, v = t.Next(k)
		}
	}
}
