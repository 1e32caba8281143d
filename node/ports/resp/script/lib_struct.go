package script

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// structLibrary converts between values and binary records. Its sizes and its default byte order are
// those of Redis on x86-64, whatever the node's processor.
var structLibrary = library{"pack": structPack, "unpack": structUnpack, "size": structSize}

const (
	maxIntegerBytes  = 32
	defaultAlignment = 8
)

// layout iterates over the options of a format, which is the first argument.
type layout struct {
	frame
	rest      string
	bigEndian bool
	alignment int

	option byte
	size   int // 0 if the option is not a field, or its size depends on the data
}

func newLayout(f frame) layout { return layout{frame: f, rest: f.string(1), alignment: 1} }

// next advances to the next option. A zero byte ends the format.
func (l *layout) next() bool {
	if l.rest == "" || l.rest[0] == 0 {
		return false
	}
	l.step(2)
	l.option, l.rest, l.size = l.rest[0], l.rest[1:], 0
	switch l.option {
	case 'b', 'B', 'x':
		l.size = 1
	case 'h', 'H':
		l.size = 2
	case 'f':
		l.size = 4
	case 'l', 'L', 'T', 'd':
		l.size = 8
	case 'c':
		l.size = l.suffix(1)
	case 'i', 'I':
		l.size = l.suffix(4)
		if l.size > maxIntegerBytes {
			l.fail("integral size %d is larger than limit of %d", l.size, maxIntegerBytes)
		}
	}
	return true
}

// suffix reads the optional number after an option.
func (l *layout) suffix(otherwise int) int {
	n, before := int64(0), len(l.rest)
	for ; isDigit(byteAt(l.rest, 0)); l.rest = l.rest[1:] {
		l.step(1)
		n = 10*n + int64(l.rest[0]-'0')
		if n > math.MaxInt32 {
			l.fail("integral size overflow")
		}
	}
	if len(l.rest) == before {
		return otherwise
	}
	return int(n)
}

// configure applies an option that is not a field.
func (l *layout) configure() {
	switch l.option {
	case ' ':
	case '<', '>':
		l.bigEndian = l.option == '>'
	case '!':
		l.alignment = l.suffix(defaultAlignment)
		if l.alignment == 0 || l.alignment&(l.alignment-1) != 0 {
			l.fail("alignment %d is not a power of 2", l.alignment)
		}
	default:
		l.badArgument(1, "invalid format option '"+string([]byte{l.option})+"'")
	}
}

// padding returns the bytes between an offset and the field. Like Redis, it also uses a mask for sizes that
// are not powers of two.
func (l *layout) padding(offset int) int {
	if l.size == 0 || l.option == 'c' {
		return 0
	}
	unit := min(l.size, l.alignment)
	return (unit - offset&(unit-1)) & (unit - 1)
}

// shift returns the position, in bits, of a number's ith stored byte.
func (l *layout) shift(i int) int {
	if l.bigEndian {
		return 8 * (l.size - 1 - i)
	}
	return 8 * i
}

func (l *layout) isNumber() bool { return strings.IndexByte("bBhHiIlLTfd", l.option) >= 0 }

func (l *layout) writeNumber(out *buffer, n float64) {
	var bits uint64
	switch {
	case l.option == 'f':
		bits = uint64(math.Float32bits(float32(n)))
	case l.option == 'd':
		bits = math.Float64bits(n)
	case n >= 1<<63:
		bits = uint64(toInt64(n-(1<<63))) ^ 1<<63
	default:
		bits = uint64(toInt64(n))
	}
	for i := range l.size {
		out.writeByte(byte(bits >> l.shift(i)))
	}
}

func (l *layout) readNumber(data string) lua.LNumber {
	var bits uint64
	for i := range l.size {
		bits |= uint64(data[i]) << l.shift(i)
	}
	switch l.option {
	case 'f':
		return lua.LNumber(math.Float32frombits(uint32(bits)))
	case 'd':
		return lua.LNumber(math.Float64frombits(bits))
	case 'b', 'h', 'i', 'l':
		unused := max(64-8*l.size, 0)
		return lua.LNumber(int64(bits<<unused) >> unused)
	}
	return lua.LNumber(bits)
}

func structPack(f frame) int {
	l, out, arg := newLayout(f), f.newBuffer(), 2
	f.thread.Push(lua.LNil) // Redis reports a missing argument as nil
	for l.next() {
		for range l.padding(out.text.Len()) {
			out.writeByte(0)
		}
		switch {
		case l.isNumber():
			l.writeNumber(out, f.number(arg))
			arg++
		case l.option == 'c', l.option == 's':
			s := f.string(arg)
			arg++
			if len(s) < l.size {
				f.badArgument(arg, "string too short") // Redis names the next argument too
			}
			if l.size > 0 {
				s = s[:l.size]
			}
			out.write(s)
			if l.option == 's' {
				out.writeByte(0)
			}
		case l.option == 'x':
			out.writeByte(0)
		default:
			l.configure()
		}
	}
	return f.ret(out.value())
}

// structUnpack returns the fields and the position after them. Its strings share the input's memory.
func structUnpack(f frame) int {
	l, data, offset, arguments := newLayout(f), f.string(2), f.optionalInt(3, 1)-1, f.argc()
	if offset == -1 {
		f.badArgument(3, "offset must be 1 or greater")
	}
	require := func(size int64) {
		if offset < 0 || size < 0 || size > int64(len(data)-offset) {
			f.badArgument(2, "data string too short")
		}
	}
	for ; l.next(); offset += l.size {
		offset += l.padding(offset)
		require(int64(l.size))
		if f.argc()+2 > maxResults {
			f.fail("stack overflow (too many results)")
		}
		switch {
		case l.isNumber():
			f.ret(l.readNumber(data[offset:]))
		case l.option == 'c':
			if l.size == 0 { // the previous result is the length, and the string replaces it
				length, ok := f.toNumber(f.arg(f.argc()))
				if !ok || f.argc() == arguments {
					f.fail("format 'c0' needs a previous size")
				}
				f.thread.Pop(1)
				require(toInt64(length))
				l.size = int(length)
			}
			f.retString(data[offset:][:l.size])
		case l.option == 's':
			s, _, terminated := strings.Cut(data[offset:], "\x00")
			f.work(len(s))
			if !terminated {
				f.fail("unfinished string in data")
			}
			f.retString(s)
			l.size = len(s) + 1
		case l.option != 'x':
			l.configure()
		}
	}
	f.retNumber(float64(offset + 1))
	return f.argc() - arguments
}

func structSize(f frame) int {
	l, size := newLayout(f), 0
	for l.next() {
		switch c := l.option; {
		case c == 's':
			f.badArgument(1, "option 's' has no fixed size")
		case c == 'c' && l.size == 0:
			f.badArgument(1, "option 'c0' has no fixed size")
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', isDigit(c): // Redis ignores unknown ones here
			size += l.padding(size) + l.size
		default:
			l.configure()
		}
	}
	return f.retNumber(float64(size))
}
