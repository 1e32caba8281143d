package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// maxPackDepth is the depth from which cmsgpack packs a table as nil, which also ends a cycle.
const maxPackDepth = 16

// The type bytes of MessagePack that cmsgpack knows. A "fix" type has a length in its low bits. The wider
// variants of the other types follow the narrowest one.
const (
	packFixMap   = 0x80
	packFixArray = 0x90
	packFixStr   = 0xa0
	packNil      = 0xc0
	packFalse    = 0xc2
	packTrue     = 0xc3
	packFloat32  = 0xca
	packFloat64  = 0xcb
	packUint8    = 0xcc
	packInt8     = 0xd0
	packStr8     = 0xd9
	packArray16  = 0xdc
	packMap16    = 0xde

	minFixInt = -32 // integers from here to 127 are their own type byte
)

var msgpackLibrary = library{
	"pack": func(f frame) int {
		if f.argc() == 0 {
			f.badArgument(0, "MessagePack pack needs input.")
		}
		p := packer{f.machine, f.newBuffer()}
		for i := range f.argc() {
			p.value(f.arg(i+1), 0)
		}
		return f.ret(p.out.value())
	},
	"unpack":       func(f frame) int { return f.unpackValues(0, 0) },
	"unpack_one":   func(f frame) int { return f.unpackValues(1, f.optionalInt(2, 0)) },
	"unpack_limit": func(f frame) int { return f.unpackValues(f.int(2), f.optionalInt(3, 0)) },
}

// packer writes each value in its shortest form. A general library could not be metered.
type packer struct {
	*machine
	out *buffer
}

func (p packer) value(v lua.LValue, depth int) {
	p.step(2)
	switch v := v.(type) {
	case lua.LString:
		if len(v) < packNil-packFixStr {
			p.out.writeByte(packFixStr + byte(len(v)))
		} else {
			p.unsigned(packStr8, 1, uint64(len(v)))
		}
		p.out.write(string(v))
	case lua.LNumber:
		p.number(float64(v))
	case lua.LBool:
		if v {
			p.out.writeByte(packTrue)
		} else {
			p.out.writeByte(packFalse)
		}
	case *lua.LTable:
		p.table(v, depth)
	default:
		p.out.writeByte(packNil)
	}
}

// fixed writes a type byte and the low bytes of n.
func (p packer) fixed(kind byte, width int, n uint64) {
	p.out.writeByte(kind)
	for i := width - 1; i >= 0; i-- {
		p.out.writeByte(byte(n >> (8 * i)))
	}
}

// unsigned is fixed with the first variant of a type that is wide enough.
func (p packer) unsigned(kind byte, width int, n uint64) {
	for n>>(8*width) != 0 {
		kind, width = kind+1, 2*width
	}
	p.fixed(kind, width, n)
}

func (p packer) number(f float64) {
	switch n := toInt64(f); {
	case float64(n) != f && float64(float32(f)) == f:
		p.fixed(packFloat32, 4, uint64(math.Float32bits(float32(f))))
	case float64(n) != f:
		p.fixed(packFloat64, 8, math.Float64bits(f))
	case n > math.MaxInt8:
		p.unsigned(packUint8, 1, uint64(n))
	case n >= minFixInt:
		p.out.writeByte(byte(n))
	default:
		kind, width := byte(packInt8), 1
		for n>>(8*width-1) != -1 {
			kind, width = kind+1, 2*width
		}
		p.fixed(kind, width, uint64(n))
	}
}

// table writes an array if the keys are 1 to n, and a map otherwise.
func (p packer) table(t *lua.LTable, depth int) {
	if depth == maxPackDepth {
		p.out.writeByte(packNil)
		return
	}
	count, array := 0, true
	for range entries(t) {
		p.step(1)
		count++
		array = array && element(t, count) != lua.LNil
	}
	if array {
		p.length(packFixArray, packArray16, count)
		for i := range count {
			p.value(element(t, i+1), depth+1)
		}
		return
	}
	p.length(packFixMap, packMap16, count)
	for key, value := range entries(t) {
		p.value(key, depth+1)
		p.value(value, depth+1)
	}
}

func (p packer) length(fix, wide byte, n int) {
	if n < 16 {
		p.out.writeByte(fix + byte(n))
	} else {
		p.unsigned(wide, 2, uint64(n))
	}
}
