package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// maxUnpackDepth bounds the nesting of the input.
const maxUnpackDepth = 1000

// unpackValues returns the next offset, which is -1 at the end, and up to limit values of the first argument.
// If limit and offset are both zero, it returns all values and no offset.
func (f frame) unpackValues(limit, offset int) int {
	text, all := f.string(1), limit == 0 && offset == 0
	switch {
	case offset < 0 || limit < 0:
		f.fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(text)) // Redis prints the length too
	case offset > len(text):
		f.fail("Start offset %d greater than input length %d.", offset, len(text))
	}
	u := unpacker{f.machine, text[offset:]}
	var values []lua.LValue
	for u.rest != "" && (all || len(values) < limit) {
		if len(values) == maxResults {
			f.fail("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
		}
		f.alloc(elementSize)
		values = append(values, u.value(0))
	}
	if all {
		return f.ret(values...)
	}
	next := len(text) - len(u.rest)
	if u.rest == "" {
		next = -1
	}
	return f.retNumber(float64(next)) + f.ret(values...)
}

// unpacker never allocates by a length in its input, and its strings share the input's memory.
type unpacker struct {
	*machine
	rest string
}

func (u *unpacker) take(n uint64) (taken string) {
	if n > uint64(len(u.rest)) {
		u.fail("Missing bytes in input.")
	}
	taken, u.rest = u.rest[:n], u.rest[n:]
	return taken
}

func (u *unpacker) unsigned(width uint64) (n uint64) {
	for _, b := range []byte(u.take(width)) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (u *unpacker) value(depth int) lua.LValue {
	if u.step(2); depth > maxUnpackDepth {
		u.exceed(StackLimit)
	}
	kind := u.unsigned(1)
	switch {
	case int8(kind) >= minFixInt:
		return lua.LNumber(int8(kind))
	case kind < packFixArray:
		return u.fields(kind-packFixMap, depth)
	case kind < packFixStr:
		return u.elements(kind-packFixArray, depth)
	case kind < packNil:
		return lua.LString(u.take(kind - packFixStr))
	}
	switch kind {
	case packNil:
		return lua.LNil
	case packFalse, packTrue:
		return lua.LBool(kind == packTrue)
	case packFloat32:
		return lua.LNumber(math.Float32frombits(uint32(u.unsigned(4))))
	case packFloat64:
		return lua.LNumber(math.Float64frombits(u.unsigned(8)))
	case packUint8, packUint8 + 1, packUint8 + 2, packUint8 + 3:
		return lua.LNumber(int64(u.unsigned(1 << (kind - packUint8)))) // it wraps around in Redis too
	case packInt8, packInt8 + 1, packInt8 + 2, packInt8 + 3:
		width := uint64(1) << (kind - packInt8)
		unused := 64 - 8*width
		return lua.LNumber(int64(u.unsigned(width)<<unused) >> unused)
	case packStr8, packStr8 + 1, packStr8 + 2:
		return lua.LString(u.take(u.unsigned(1 << (kind - packStr8))))
	case packArray16, packArray16 + 1:
		return u.elements(u.unsigned(2<<(kind-packArray16)), depth)
	case packMap16, packMap16 + 1:
		return u.fields(u.unsigned(2<<(kind-packMap16)), depth)
	}
	u.fail("Bad data format in input.") // including the binary and extension types
	return nil
}

func (u *unpacker) elements(n uint64, depth int) *lua.LTable {
	t := u.newTable(0)
	for i := range n {
		u.rawSet(t, lua.LNumber(i+1), u.value(depth+1))
	}
	return t
}

func (u *unpacker) fields(n uint64, depth int) *lua.LTable {
	t := u.newTable(0)
	for range n {
		u.rawSet(t, u.value(depth+1), u.value(depth+1))
	}
	return t
}
