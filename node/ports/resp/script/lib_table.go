package script

import (
	"sort"

	lua "github.com/yuin/gopher-lua"
)

var tableLibrary = library{
	"concat": tableConcat,
	"getn":   func(f frame) int { return f.retNumber(float64(f.table(1).Len())) },
	"insert": tableInsert,
	"maxn": func(f frame) int {
		var largest lua.LNumber
		for key := range entries(f.table(1)) {
			f.step(1)
			if n, ok := key.(lua.LNumber); ok {
				largest = max(largest, n)
			}
		}
		return f.ret(largest)
	},
	"remove": tableRemove,
	"sort":   tableSort,
}

func tableConcat(f frame) int {
	t, separator := f.table(1), ""
	if f.has(2) {
		separator = f.string(2)
	}
	b := f.newBuffer()
	for i, last := f.optionalInt(3, 1), f.optionalInt(4, t.Len()); i <= last; i++ {
		f.step(1)
		s, ok := f.toString(element(t, i))
		if !ok {
			f.fail("invalid value (%s) at index %d in table for 'concat'", element(t, i).Type(), i)
		}
		b.write(s)
		if i < last {
			b.write(separator)
		}
	}
	return f.ret(b.value())
}

func tableInsert(f frame) int {
	t := f.table(1)
	end := t.Len() + 1
	position := end
	if f.argc() == 3 {
		position = f.int(2)
	} else if f.argc() != 2 {
		f.fail("wrong number of arguments to 'insert'")
	}
	for i := end; i > position; i-- {
		f.step(2) // for reading the element
		f.rawSet(t, lua.LNumber(i), element(t, i-1))
	}
	f.rawSet(t, lua.LNumber(position), f.arg(f.argc()))
	return 0
}

func tableRemove(f frame) int {
	t := f.table(1)
	length := t.Len()
	position := f.optionalInt(2, length)
	if position < 1 || position > length {
		return 0
	}
	f.checkWritable(t)
	f.work(length - position)
	return f.ret(t.Remove(position))
}

func tableSort(f frame) int {
	t, less := f.table(1), f.arg(2)
	if f.has(2) && less.Type() != lua.LTFunction {
		f.wrongType(2, "function")
	}
	// The comparison may modify the table, so a copy is sorted.
	f.alloc(t.Len() * valueSize)
	values := make([]lua.LValue, t.Len())
	for i := range values {
		values[i] = element(t, i+1)
	}
	sort.Slice(values, func(i, j int) bool {
		f.step(1)
		if less == lua.LNil {
			return f.thread.LessThan(values[i], values[j])
		}
		return lua.LVAsBool(f.call(less, values[i], values[j]))
	})
	for i, v := range values {
		f.rawSet(t, lua.LNumber(i+1), v)
	}
	return 0
}
